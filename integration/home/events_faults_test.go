//go:build linux

package home

import "time"

// randomDisk returns a disk of some machine.
func (s *scenario) randomDisk() Disk {
	m := s.randomMember()
	if m.Disk > 0 && s.rng.oneIn(2) {
		return m.ExtraDisk()
	}
	return m.SystemDisk()
}

// slowAllDisks delays all disks. Programs may wait longer, but must get no errors.
func slowAllDisks(s *scenario) {
	for _, m := range s.members {
		defer m.SystemDisk().SlowDown(s.rng.upTo(100 * time.Millisecond))()
		defer m.ExtraDisk().SlowDown(s.rng.upTo(500 * time.Millisecond))()
	}
	runNormalLoad(s)
}

func hangRandomDisk(s *scenario) {
	s.runUnderLoad(func() {
		s.trouble.begin()
		defer s.randomDisk().Hang()()
		time.Sleep(pick(s.rng, s.rng.upTo(3*time.Second), 15*time.Second, 70*time.Second))
	})
}

// failDiskSync ends with a restart, because a daemon does not write to such a disk again.
func failDiskSync(s *scenario) {
	d := s.randomDisk()
	s.runUnderLoad(func() {
		s.trouble.begin()
		stopFailing := d.FailSync(1 + s.rng.IntN(8))
		time.Sleep(10 * time.Second)
		stopFailing()
		d.machine.Stop()
		d.machine.Start()
	})
}
