//go:build linux

package home

import (
	"cmp"
	"slices"
	"time"

	"dfs/net/testenv"
)

// A mishap takes one of some machines away, or a part of it, until end is called.
type mishap func(s *story, among []*Machine) (victim *Machine, end func())

// victim chooses a machine and a moment: often in the middle of its changes, or just after them.
func (s *story) victim(among []*Machine) *Machine {
	m := pick(s.dice, among...)
	editor := s.dice.oneIn(2)
	pause := s.dice.upTo(pick(s.dice, 3*time.Millisecond, 30*time.Millisecond, 300*time.Millisecond))
	select {
	case on := <-s.editing:
		if editor && slices.Contains(among, on) {
			m = on
		}
	case <-time.After(3 * time.Second):
	}
	time.Sleep(pause)
	return m
}

func crash(s *story, among []*Machine) (*Machine, func()) {
	m := s.victim(among)
	m.Crash()
	return m, s.isOff(m, m.Start)
}

func stop(s *story, among []*Machine) (*Machine, func()) {
	m := s.victim(among)
	m.Stop()
	return m, s.isOff(m, m.Start)
}

func sleep(s *story, among []*Machine) (*Machine, func()) {
	m := s.victim(among)
	return m, s.suspend(m)
}

// isOff notes that a machine is off until the result is called.
func (s *story) isOff(m *Machine, start func()) func() {
	s.off.Store(m, time.Now())
	return func() { s.off.Delete(m); start() }
}

func partition(s *story, among []*Machine) (*Machine, func()) {
	apart := []*Machine{s.victim(among)}
	if len(among) > 3 {
		apart = append(apart, pick(s.dice, among...))
	}
	move := func(side int) {
		for _, m := range apart {
			m.Move(side)
		}
	}
	move(1)
	return apart[0], func() { move(0) }
}

func unplugDisk(s *story, _ []*Machine) (*Machine, func()) {
	m := pick(s.dice, s.withDisks()...)
	return m, m.UnplugDisk()
}

// absence draws a time on either side of the limits for leases, for waiting programs, for locks and, seldom because it
// is costly, for the grace before a repair.
func (s *story) absence() time.Duration {
	if s.dice.oneIn(8*len(s.members)) && testenv.All() {
		return 11 * time.Minute
	}
	return pick(s.dice, s.dice.upTo(2*time.Second), 6*time.Second, 20*time.Second, noticedWithin)
}

// outage lets a mishap last for a while.
func outage(begin mishap) func(*story) {
	return func(s *story) {
		s.busy(func() {
			s.weather.trouble()
			m, end := begin(s, s.members)
			away := s.absence()
			time.Sleep(away)
			if m.Stores() && away >= noticedWithin {
				s.checkStatusWarns(s.those(func(o *Machine) bool { return o != m && (m.side == 0 || o.side == 0) }))
			}
			end()
			time.Sleep(3 * time.Second)
		})
	}
}

// noteOnOneServer saves a tiny file and a larger one, while the server without the vote is off.
func noteOnOneServer(s *story) {
	s.weather.trouble()
	off, end := stop(s, slices.DeleteFunc(s.servers(), s.votesAlone))
	time.Sleep(time.Second + s.absence())
	s.Must(s.guest().session(pick(s.dice, s.allBut(off)...), s.album, true, func(e editor) error {
		return cmp.Or(e.createWith([]byte("buy milk")), e.createWith(e.dice.bytes(50*kiB)))
	}))
	end()
}

// twoOutages lets two mishaps overlap. Files may be out of reach then, but none is lost.
func twoOutages(s *story) {
	s.busy(func() {
		s.weather.trouble()
		m, endFirst := pick(s.dice, crash, stop, sleep, partition)(s, s.members)
		time.Sleep(s.absence())
		_, endSecond := pick(s.dice, crash, stop, sleep)(s, s.allBut(m))
		time.Sleep(s.dice.upTo(5 * time.Second))
		endFirst()
		time.Sleep(s.absence())
		endSecond()
	})
}

func allCrash(s *story) {
	s.busy(func() {
		s.weather.trouble()
		for _, i := range s.dice.Perm(len(s.members)) {
			s.members[i].Crash()
		}
		s.startAll()
	})
}

// chmodBeforeReplay lets a daemon crash with a chmod in its journal. Its replay must not undo a later one.
func chmodBeforeReplay(s *story) {
	m := pick(s.dice, s.those(func(m *Machine) bool { return !s.votesAlone(m) })...)
	other := slices.MinFunc(s.allBut(m), func(a, b *Machine) int { return cmp.Compare(a.Skew, b.Skew) })
	f := s.people[0].newFolder()
	data := s.dice.bytes(kiB)
	path := f.at("secret")

	s.Must(m.Use(func(d Mount) error { return cmp.Or(d.Mkdir(f.path), d.SaveFile(path, data), d.Chmod(path, 0o640)) }))
	m.Crash()
	s.Await(other.Name+" has changed the mode", func() error {
		return other.Use(func(d Mount) error { return d.Chmod(path, 0o600) })
	})

	f.files = files{"secret": {id: path, data: data, mode: 0o600, born: time.Now()}}
	m.Start()
}

// crashAfterClose kills a daemon whose journal alone has some changes.
func crashAfterClose(s *story) {
	m := s.anyone()
	f := s.people[0].newFolder()
	s.Must(s.guest().session(m, f, false, func(e editor) error {
		data := e.dice.bytes(5 * kiB)
		return cmp.Or(e.create(""), e.change(), e.change(),
			e.drive.Create(e.newFile(data), func(f File) error { return f.WriteAt(data, 0) }))
	}))
	s.weather.trouble()
	m.Crash()
	m.Start()
}
