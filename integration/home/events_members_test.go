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

func joinMachine(s *scenario) { s.runUnderLoad(s.addRandomMachine) }

// leaveMachine lets a machine leave, which may have the only good copy of some extents.
func leaveMachine(s *scenario) {
	m := s.randomMember()
	s.members = s.membersExcept(m)
	s.corruptSomeExtents(pick(s.rng, s.servers()...))
	s.runUnderLoad(func() { s.leaveCluster(m) })
	s.awaitCorruptionHealed()
}

// leaveWithOnlyGoodCopy lets one of two servers leave with the only good copy of a file that nobody reads. No repair
// reads it either, because no further copy can be made.
func leaveWithOnlyGoodCopy(s *scenario) {
	m := pick(s.rng, s.servers()...)
	data := s.rng.bytes(50 * kiB)

	var path string
	s.Must(s.newGuest().editFolder(m, s.album, true, func(e folderEditor) error {
		path = e.addFileToModel(data)
		return e.drive.SaveFile(path, data)
	}))

	s.members = s.membersExcept(m)
	s.fastestServer().CorruptExtent(extentsOf(m, path)[0].ID)
	s.leaveCluster(m)
}

func (s *scenario) leaveCluster(m *Machine) {
	s.Logf("%s leaves", m)
	s.members = s.membersExcept(m)
	s.Must(m.Ctl(func(ctx context.Context, n *node.Node) error { return n.Leave(ctx) }))
	m.Stop()
}

func destroyRandomMachine(s *scenario) { s.destroy(s.randomMember()) }

// destroy ends a machine with its disks.
func (s *scenario) destroy(m *Machine) {
	onlyVoter := s.isOnlyVoter(m)
	s.runUnderLoad(func() {
		s.trouble.begin()
		s.pickVictim([]*Machine{m}).Crash()
	})

	s.Logf("%s will not come back", m)
	s.members = s.membersExcept(m)
	s.allowLossOfEarlyChanges(m)

	if onlyVoter {
		s.allowLossOfUnsyncedChanges()
		s.recoverFrom(s.members)
	}
	s.removePeer(admin.RemoveAsk{Peer: m.Name})
}

// restartFromBackup starts a machine from a backup. The only voter then begins another history, which all must notice.
func restartFromBackup(s *scenario) {
	m := s.randomMember()
	s.Logf("%s is backed up", m)
	backup := m.Backup()
	others := s.membersExcept(m)
	runNormalLoad(s)
	s.settleAndCheck()

	onlyVoter := s.isOnlyVoter(m)
	if onlyVoter {
		for _, other := range others {
			other.Stop()
		}
	}

	m.Stop()
	s.Logf("%s is restored from its backup", m)
	m.Restore(backup)
	m.Start()
	if !onlyVoter {
		return
	}

	s.Await(m.Name+" serves alone", m.Ready)
	for range pick(s.rng, 1, 100) { // its history becomes the shorter or the longer one
		s.Must(m.Use(func(d Mount) error { return d.SaveFile(s.newName("/other"), s.rng.bytes(kiB)) }))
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
