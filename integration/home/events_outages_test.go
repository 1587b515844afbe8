//go:build linux

package home

import (
	"cmp"
	"slices"
	"time"

	"dfs/net/testenv"
)

// An outageFunc takes one of some machines away, or a part of it, until end is called.
type outageFunc func(s *scenario, among []*Machine) (victim *Machine, end func())

// pickVictim chooses a machine and a moment: often in the middle of its changes, or just after them.
func (s *scenario) pickVictim(candidates []*Machine) *Machine {
	m := pick(s.rng, candidates...)
	preferEditor := s.rng.oneIn(2)
	pause := s.rng.upTo(pick(s.rng, 3*time.Millisecond, 30*time.Millisecond, 300*time.Millisecond))
	select {
	case editingMachine := <-s.editing:
		if preferEditor && slices.Contains(candidates, editingMachine) {
			m = editingMachine
		}
	case <-time.After(3 * time.Second):
	}
	time.Sleep(pause)
	return m
}

func crashMachine(s *scenario, candidates []*Machine) (*Machine, func()) {
	m := s.pickVictim(candidates)
	m.Crash()
	return m, s.markOff(m, m.Start)
}

func stopMachine(s *scenario, candidates []*Machine) (*Machine, func()) {
	m := s.pickVictim(candidates)
	m.Stop()
	return m, s.markOff(m, m.Start)
}

func suspendMachine(s *scenario, candidates []*Machine) (*Machine, func()) {
	m := s.pickVictim(candidates)
	return m, s.suspend(m)
}

// markOff notes that a machine is off until the result is called.
func (s *scenario) markOff(m *Machine, start func()) func() {
	s.offTimes.Store(m, time.Now())
	return func() { s.offTimes.Delete(m); start() }
}

func partitionMachine(s *scenario, candidates []*Machine) (*Machine, func()) {
	isolated := []*Machine{s.pickVictim(candidates)}
	if len(candidates) > 3 {
		isolated = append(isolated, pick(s.rng, candidates...))
	}

	moveToSide := func(side int) {
		for _, m := range isolated {
			m.SetSide(side)
		}
	}
	moveToSide(1)
	return isolated[0], func() { moveToSide(0) }
}

func unplugDisk(s *scenario, _ []*Machine) (*Machine, func()) {
	m := pick(s.rng, s.membersWithExtraDisk()...)
	return m, m.UnplugDisk()
}

// randomAbsence draws a time on either side of the limits for leases, for waiting programs, for locks and, seldom
// because it is costly, for the grace before a repair.
func (s *scenario) randomAbsence() time.Duration {
	if s.rng.oneIn(8*len(s.members)) && testenv.All() {
		return 11 * time.Minute
	}
	return pick(s.rng, s.rng.upTo(2*time.Second), 6*time.Second, 20*time.Second, noticedWithin)
}

// withOutage lets an outage last for a while.
func withOutage(beginOutage outageFunc) func(*scenario) {
	return func(s *scenario) {
		s.runUnderLoad(func() {
			s.trouble.begin()
			m, endOutage := beginOutage(s, s.members)
			absence := s.randomAbsence()
			time.Sleep(absence)
			if m.Stores() && absence >= noticedWithin {
				s.checkStatusWarns(s.membersWhere(func(o *Machine) bool {
					return o != m && (m.side == 0 || o.side == 0)
				}))
			}
			endOutage()
			time.Sleep(3 * time.Second)
		})
	}
}

// saveWhileServerIsOff saves a tiny file and a larger one, while the server without the vote is off.
func saveWhileServerIsOff(s *scenario) {
	s.trouble.begin()
	stopped, restart := stopMachine(s, slices.DeleteFunc(s.servers(), s.isOnlyVoter))
	time.Sleep(time.Second + s.randomAbsence())
	s.Must(s.newGuest().editFolder(pick(s.rng, s.membersExcept(stopped)...), s.album, true, func(e folderEditor) error {
		return cmp.Or(e.createWith([]byte("buy milk")), e.createWith(e.rng.bytes(50*kiB)))
	}))
	restart()
}

// overlapTwoOutages lets two outages overlap. Files may be out of reach then, but none is lost.
func overlapTwoOutages(s *scenario) {
	s.runUnderLoad(func() {
		s.trouble.begin()
		m, endFirst := pick(s.rng, crashMachine, stopMachine, suspendMachine, partitionMachine)(s, s.members)

		time.Sleep(s.randomAbsence())
		_, endSecond := pick(s.rng, crashMachine, stopMachine, suspendMachine)(s, s.membersExcept(m))
		time.Sleep(s.rng.upTo(5 * time.Second))
		endFirst()
		time.Sleep(s.randomAbsence())
		endSecond()
	})
}

func crashAllMachines(s *scenario) {
	s.runUnderLoad(func() {
		s.trouble.begin()
		for _, i := range s.rng.Perm(len(s.members)) {
			s.members[i].Crash()
		}
		s.startAll()
	})
}

// chmodBeforeReplay lets a daemon crash with a chmod in its journal. Its replay must not undo a later one.
func chmodBeforeReplay(s *scenario) {
	m := pick(s.rng, s.membersWhere(func(m *Machine) bool { return !s.isOnlyVoter(m) })...)
	other := slices.MinFunc(s.membersExcept(m), func(a, b *Machine) int { return cmp.Compare(a.Skew, b.Skew) })
	f := s.users[0].newFolder()
	data := s.rng.bytes(kiB)
	path := f.pathOf("secret")

	s.Must(m.Use(func(d Mount) error { return cmp.Or(d.Mkdir(f.path), d.SaveFile(path, data), d.Chmod(path, 0o640)) }))
	m.Crash()
	s.Await(other.Name+" has changed the mode", func() error {
		return other.Use(func(d Mount) error { return d.Chmod(path, 0o600) })
	})

	f.files = dirContents{"secret": {id: path, data: data, mode: 0o600, createdAt: time.Now()}}
	m.Start()
}

// crashAfterClose kills a daemon whose journal alone has some changes.
func crashAfterClose(s *scenario) {
	m := s.randomMember()
	f := s.users[0].newFolder()
	s.Must(s.newGuest().editFolder(m, f, false, func(e folderEditor) error {
		data := e.rng.bytes(5 * kiB)
		return cmp.Or(e.create(""), e.randomChange(), e.randomChange(),
			e.drive.Create(e.addFileToModel(data), func(f File) error { return f.WriteAt(data, 0) }))
	}))

	s.trouble.begin()
	m.Crash()
	m.Start()
}
