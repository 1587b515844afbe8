//go:build linux

package home

import (
	"bytes"
	"cmp"
	"context"
	"time"

	"dfs/blockstore/disk"
	"dfs/cmd/dfsd/node"
	"dfs/net/clock"
)

// cutPowerOfOneMachine cuts the power of one machine. The others have the bytes that it has not synced, but not its
// journal.
func cutPowerOfOneMachine(s *scenario) {
	m := s.randomMember()
	m.SurvivalChance = s.rng.survivalChance()
	s.runUnderLoad(func() {
		s.trouble.begin()
		s.pickVictim([]*Machine{m})
		s.CutPower(m)
		start := s.markOff(m, m.Start)
		time.Sleep(s.randomAbsence())
		start()
	})
	s.allowLossOfEarlyChanges(m)
}

// cutAllPowerAfterClose cuts all power after a sync and a close. The closed file is whole, unless it was closed just
// then in a new directory or a write-back tree.
func cutAllPowerAfterClose(s *scenario) {
	m := s.randomMember()
	dir := s.newName("/unsaved")
	data := s.rng.bytes(50 * kiB)
	dirCreator := s.randomMember()
	path := dir + "/file"
	s.Must(dirCreator.Use(func(d Mount) error { return cmp.Or(d.Mkdir(dir), d.SyncDir(dir)) }))

	create := func(e folderEditor) error { return e.createWith(e.rng.bytes(50 * kiB)) }
	for range 3 {
		s.Must(s.newGuest().editFolder(m, s.fullestFolder(), true, pick(s.rng, create, folderEditor.randomChange)))
	}

	s.Must(m.Use(func(d Mount) error { return d.Create(path, func(f File) error { return f.WriteAt(data, 0) }) }))
	mustBeWhole := dirCreator != m && !s.writeBack
	if !mustBeWhole && s.rng.oneIn(2) {
		time.Sleep(5 * time.Second) // "about a second", on a thin link that may be busy
		mustBeWhole = true
	}

	s.cutAllPower()
	for _, m := range s.members {
		s.Await(m.Name+" serves", m.Ready)
	}

	s.Await(path+" can be read", func() error {
		seen, err := readDirFiles(s.fastestServer(), dir)
		if err == nil && !bytes.HasPrefix(data, seen["file"].data) {
			s.Failf("%s has bytes that were never written", path)
		}
		if err == nil && mustBeWhole && len(seen["file"].data) < len(data) {
			s.Failf("the closed file %s has only %d of its %d bytes", path, len(seen["file"].data), len(data))
		}
		return err
	})
	s.discardDir(dir)
}

// survivalChance draws the chance of unsynced sectors and names.
func (rng randomSource) survivalChance() float64 { return pick(rng, 0, 0, 0.5, 0.9) }

// cutPowerDuring lets a machine lose power at some call to its disks while an event goes on. It starts again by itself.
func (s *scenario) cutPowerDuring(m *Machine, test func(*scenario)) {
	calls := s.rng.IntN(pick(s.rng, 20, 60, 150))
	m.SurvivalChance = s.rng.survivalChance()
	s.trouble.begin()
	disarm := m.CutPowerAt(func(c disk.Syscall) bool {
		if c.Op != disk.OpRead {
			calls--
		}
		return calls < 0
	}, s.rng.upTo(6*time.Second))
	test(s)
	if disarm() {
		s.allowLossOfEarlyChanges(m)
	}
}

// withPowerCut adds a power cut to an event, which must repeat the commands that fail.
func withPowerCut(test func(*scenario)) func(*scenario) {
	return func(s *scenario) { s.cutPowerDuring(s.randomMember(), test) }
}

func cutPowerDuringDiskRemoval(s *scenario) {
	m := pick(s.rng, s.membersWithSpareDisk()...)
	s.cutPowerDuring(m, func(*scenario) { m.RemoveDisk() })
}

// cutPowerDuringLeave cuts the power of a remaining server while another machine leaves.
func cutPowerDuringLeave(s *scenario) {
	m := s.randomMember()
	s.Logf("%s leaves", m)
	s.members = s.membersExcept(m)
	s.cutPowerDuring(pick(s.rng, s.servers()...), func(*scenario) {
		s.Await(m.Name+" has left", func() error {
			if clock.IsClosed(m.stopped) {
				return nil
			}
			return m.Ctl(func(ctx context.Context, n *node.Node) error { return n.Leave(ctx) })
		})
		m.Stop()
	})
}

// cutAllPowerUnderLoad cuts all power while programs write.
func cutAllPowerUnderLoad(s *scenario) {
	s.runUnderLoad(func() {
		s.trouble.begin()
		s.pickVictim(s.members)
		s.cutAllPower()
	})
	s.allowLossOfEarlyChanges(s.members...)
}

func (s *scenario) cutAllPower() {
	for _, m := range s.members {
		m.SurvivalChance = s.rng.survivalChance()
	}
	s.CutPower(s.members...)
	s.startAll()
}

// hasOnlyOneOrTwoServers reports whether every writer has a copy of its own. Otherwise a power cut beside another
// outage can take all copies of a closed file from a writer that goes on, and reading the file then fails.
func hasOnlyOneOrTwoServers(s *scenario) bool {
	return len(s.members) <= 2 && len(s.servers()) == len(s.members)
}

func cutPowerDuringOutage(s *scenario) {
	outages := []func(*scenario){
		withOutage(crashMachine), withOutage(stopMachine), withOutage(suspendMachine),
		crashAllMachines, slowAllDisks, hangRandomDisk, fillDisksExternally,
	}
	if hasSeveralMachines(s) {
		outages = append(outages, withOutage(partitionMachine), overlapTwoOutages)
	}
	s.cutPowerDuring(s.randomMember(), pick(s.rng, outages...))
}
