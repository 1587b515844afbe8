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

// plugIsPulled cuts the power of one machine. The others have the bytes that it has not synced, but not its journal.
func plugIsPulled(s *story) {
	m := s.anyone()
	m.Luck = s.dice.luck()
	s.busy(func() {
		s.weather.trouble()
		s.victim([]*Machine{m})
		s.CutPower(m)
		start := s.isOff(m, m.Start)
		time.Sleep(s.absence())
		start()
	})
	s.doubtEarly(m)
}

// blackout cuts all power after a sync and a close. The closed file is whole, unless it was closed just then in a
// new directory.
func blackout(s *story) {
	m := s.anyone()
	dir := s.newName("/unsaved")
	data := s.dice.bytes(50 * kiB)
	maker := s.anyone()
	path := dir + "/file"
	s.Must(maker.Use(func(d Mount) error { return cmp.Or(d.Mkdir(dir), d.SyncDir(dir)) }))

	create := func(e editor) error { return e.createWith(e.dice.bytes(50 * kiB)) }
	for range 3 {
		s.Must(s.guest().session(m, s.fullestFolder(), true, pick(s.dice, create, editor.change)))
	}

	s.Must(m.Use(func(d Mount) error { return d.Create(path, func(f File) error { return f.WriteAt(data, 0) }) }))
	safe := maker != m
	if !safe && s.dice.oneIn(2) {
		time.Sleep(5 * time.Second) // "about a second", on a thin link that may be busy
		safe = true
	}

	s.cutAllPower()
	for _, m := range s.members {
		s.Await(m.Name+" serves", m.Ready)
	}

	s.Await(path+" can be read", func() error {
		seen, err := read(s.fastest(), dir)
		if err == nil && !bytes.HasPrefix(data, seen["file"].data) {
			s.Failf("%s has bytes that were never written", path)
		}
		if err == nil && safe && len(seen["file"].data) < len(data) {
			s.Failf("the closed file %s has only %d of its %d bytes", path, len(seen["file"].data), len(data))
		}
		return err
	})
	s.discard(dir)
}

// luck draws the chance of unsynced sectors and names.
func (d dice) luck() float64 { return pick(d, 0, 0, 0.5, 0.9) }

// cutDuring lets a machine lose power at some call to its disks while an event goes on. It starts again by itself.
func (s *story) cutDuring(m *Machine, play func(*story)) {
	calls := s.dice.IntN(pick(s.dice, 20, 60, 150))
	m.Luck = s.dice.luck()
	s.weather.trouble()
	disarm := m.CutPowerAt(func(c disk.Syscall) bool {
		if c.Op != disk.OpRead {
			calls--
		}
		return calls < 0
	}, s.dice.upTo(6*time.Second))
	play(s)
	if disarm() {
		s.doubtEarly(m)
	}
}

// powerFailsDuring adds a power cut to an event, which must repeat the commands that fail.
func powerFailsDuring(play func(*story)) func(*story) {
	return func(s *story) { s.cutDuring(s.anyone(), play) }
}

func powerFailsDuringRemoval(s *story) {
	m := pick(s.dice, s.withSpareDisks()...)
	s.cutDuring(m, func(*story) { m.RemoveDisk() })
}

// powerFailsDuringLeave hits a server that stays.
func powerFailsDuringLeave(s *story) {
	m := s.anyone()
	s.Logf("%s leaves", m)
	s.members = s.allBut(m)
	s.cutDuring(pick(s.dice, s.servers()...), func(*story) {
		s.Await(m.Name+" has left", func() error {
			if clock.IsClosed(m.stopped) {
				return nil
			}
			return m.Ctl(func(ctx context.Context, n *node.Node) error { return n.Leave(ctx) })
		})
		m.Stop()
	})
}

// blackoutDuringWork cuts all power while programs write.
func blackoutDuringWork(s *story) {
	s.busy(func() {
		s.weather.trouble()
		s.victim(s.members)
		s.cutAllPower()
	})
	s.doubtEarly(s.members...)
}

func (s *story) cutAllPower() {
	for _, m := range s.members {
		m.Luck = s.dice.luck()
	}
	s.CutPower(s.members...)
	s.startAll()
}

// upToTwoServers reports whether every writer has a copy of its own. Otherwise a power cut beside another outage can
// take all copies of a closed file from a writer that goes on, and reading the file then fails.
func upToTwoServers(s *story) bool { return len(s.members) <= 2 && len(s.servers()) == len(s.members) }

func powerFailsDuringTrouble(s *story) {
	troubles := []func(*story){outage(crash), outage(stop), outage(sleep), allCrash, disksAreSlow, diskHangs, download}
	if twoMachines(s) {
		troubles = append(troubles, outage(partition), twoOutages)
	}
	s.cutDuring(s.anyone(), pick(s.dice, troubles...))
}
