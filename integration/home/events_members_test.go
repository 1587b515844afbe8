//go:build linux

package home

import (
	"context"
	"fmt"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
)

func join(s *story) { s.busy(s.add) }

// leave lets a machine leave, which may have the only good copy of some extents.
func leave(s *story) {
	m := s.anyone()
	s.members = s.allBut(m)
	s.rotSome(pick(s.dice, s.servers()...))
	s.busy(func() { s.letLeave(m) })
	s.healRot()
}

// moveOut lets one of two servers leave with the only good copy of a file that nobody reads. No repair reads it either,
// because no further copy can be made.
func moveOut(s *story) {
	m := pick(s.dice, s.servers()...)
	data := s.dice.bytes(50 * kiB)
	var path string
	s.Must(s.guest().session(m, s.album, true, func(e editor) error {
		path = e.newFile(data)
		return e.drive.SaveFile(path, data)
	}))
	s.members = s.allBut(m)
	s.fastest().Rot(extentsOf(m, path)[0].ID)
	s.letLeave(m)
}

func (s *story) letLeave(m *Machine) {
	s.Logf("%s leaves", m)
	s.members = s.allBut(m)
	s.Must(m.Ctl(func(ctx context.Context, n *node.Node) error { return n.Leave(ctx) }))
	m.Stop()
}

func death(s *story) { s.destroy(s.anyone()) }

// destroy ends a machine with its disks.
func (s *story) destroy(m *Machine) {
	alone := s.votesAlone(m)
	s.busy(func() {
		s.weather.trouble()
		s.victim([]*Machine{m}).Crash()
	})
	s.Logf("%s will not come back", m)
	s.members = s.allBut(m)
	s.doubtEarly(m)
	if alone {
		s.doubtUnsynced()
		s.recoverFrom(s.members)
	}
	s.removePeer(admin.RemoveAsk{Peer: m.Name})
}

// olderCopy starts a machine from a backup. The only voter then begins another history, which all must notice.
func olderCopy(s *story) {
	m := s.anyone()
	s.Logf("%s is backed up", m)
	backup := m.Backup()
	others := s.allBut(m)
	ordinaryDay(s)
	s.settle()

	alone := s.votesAlone(m)
	if alone {
		for _, other := range others {
			other.Stop()
		}
	}

	m.Stop()
	s.Logf("%s is restored from its backup", m)
	m.Restore(backup)
	m.Start()
	if !alone {
		return
	}

	s.Await(m.Name+" serves alone", m.Ready)
	for range pick(s.dice, 1, 100) { // its history becomes the shorter or the longer one
		s.Must(m.Use(func(d Mount) error { return d.SaveFile(s.newName("/other"), s.dice.bytes(kiB)) }))
	}
	for _, other := range others {
		other.Start()
	}

	time.Sleep(noticedWithin)
	if text := fmt.Sprint(m.Healthy()); !strings.Contains(text, "different histor") {
		s.Failf("the status of %s does not name the different histories: %s", m, text)
	}
	s.recoverFrom(others)
}
