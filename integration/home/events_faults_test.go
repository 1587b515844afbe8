//go:build linux

package home

import "time"

// anyDisk returns a disk of some machine.
func (s *story) anyDisk() Disk {
	m := s.anyone()
	if m.Disk > 0 && s.dice.oneIn(2) {
		return m.FurtherDisk()
	}
	return m.SystemDisk()
}

// disksAreSlow is no trouble: programs only wait.
func disksAreSlow(s *story) {
	for _, m := range s.members {
		defer m.SystemDisk().Slow(s.dice.upTo(100 * time.Millisecond))()
		defer m.FurtherDisk().Slow(s.dice.upTo(500 * time.Millisecond))()
	}
	ordinaryDay(s)
}

func diskHangs(s *story) {
	s.busy(func() {
		s.weather.trouble()
		defer s.anyDisk().Hang()()
		time.Sleep(pick(s.dice, s.dice.upTo(3*time.Second), 15*time.Second, 70*time.Second))
	})
}

// syncFails ends with a restart, because a daemon does not write to such a disk again.
func syncFails(s *story) {
	d := s.anyDisk()
	s.busy(func() {
		s.weather.trouble()
		end := d.FailSync(1 + s.dice.IntN(8))
		time.Sleep(10 * time.Second)
		end()
		d.m.Stop()
		d.m.Start()
	})
}
