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
	s.busy(func() {
		s.Logf("%s leaves", m)
		s.Must(m.Ctl(func(ctx context.Context, n *node.Node) error { return n.Leave(ctx) }))
		m.Stop()
	})
	s.healRot()
}

// death destroys a machine with its disks.
func death(s *story) {
	m := s.anyone()
	alone := s.votesAlone(m)
	s.busy(func() {
		s.weather.trouble()
		s.victim([]*Machine{m}).Crash()
	})
	s.Logf("%s will not come back", m)
	s.members = s.allBut(m)
	for _, f := range s.folders() {
		f.unsure = len(f.earlier) > 0
	}
	if alone {
		s.recoverFrom(s.members)
	}
	s.Await(m.Name+" is removed", func() error {
		return s.fastest().Ctl(func(ctx context.Context, n *node.Node) error {
			_, err := n.RemovePeer(ctx, admin.RemoveAsk{Peer: m.Name})
			return err
		})
	})
}

// olderCopy starts a machine from a backup. The only voter then begins another history, which all must notice.
func olderCopy(s *story) {
	m := s.anyone()
	s.Logf("%s is backed up", m)
	backup, others := m.Backup(), s.allBut(m)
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
	if m.Start(); !alone {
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
