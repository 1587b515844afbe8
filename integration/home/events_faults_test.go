//go:build linux

package home

import "time"

// randomDisk returns a disk of some machine.
func (s *scenario) randomDisk() Disk {
	m := s.randomMember()
	if m.Disk > 0 && s.rng.oneIn(2) {
		return m.FurtherDisk()
	}
	return m.SystemDisk()
}

// disksAreSlow is no trouble: programs only wait.
func disksAreSlow(s *scenario) {
	for _, m := range s.members {
		defer m.SystemDisk().Slow(s.rng.upTo(100 * time.Millisecond))()
		defer m.FurtherDisk().Slow(s.rng.upTo(500 * time.Millisecond))()
	}
	runNormalLoad(s)
}

func diskHangs(s *scenario) {
	s.runUnderLoad(func() {
		s.trouble.begin()
		defer s.randomDisk().Hang()()
		time.Sleep(pick(s.rng, s.rng.upTo(3*time.Second), 15*time.Second, 70*time.Second))
	})
}

// syncFails ends with a restart, because a daemon does not write to such a disk again.
func syncFails(s *scenario) {
	d := s.randomDisk()
	s.runUnderLoad(func() {
		s.trouble.begin()
		end := d.FailSync(1 + s.rng.IntN(8))
		time.Sleep(10 * time.Second)
		end()
		d.m.Stop()
		d.m.Start()
	})
}
