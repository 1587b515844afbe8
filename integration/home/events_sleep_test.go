//go:build linux

package home

import (
	"bytes"
	"cmp"
	"time"

	"dfs/fs/coherence"
	"dfs/net/testenv"
)

// suspend lets a machine sleep. Some machines do not announce that, and Wi-Fi takes a while to come back.
func (s *scenario) suspend(m *Machine) (wake func()) {
	return m.Sleep(!s.rng.oneIn(3), pick(s.rng, 0, s.rng.upTo(4*time.Second)))
}

// suspendWithOpenFiles suspends a program that holds the counter's lock, has unflushed bytes in a draft, and has a page
// open that another machine rewrites. Afterwards it must not read the old page, nor count with a lost lock, nor lose
// the draft.
func suspendWithOpenFiles(s *scenario) {
	m := s.randomMember()
	u := s.newGuest()
	other := pick(s.rng, s.membersExcept(m)...)
	dir := s.newName("/desk")
	onlyVoter := s.isOnlyVoter(m)
	text := s.rng.bytes(5 * kiB)
	s.Must(other.Use(func(d Mount) error { return cmp.Or(d.Mkdir(dir), d.SaveFile(dir+"/page", text)) }))

	checkPage := func(page File) error {
		seen, err := page.ReadAll()
		if err == nil && !bytes.Equal(seen, text) {
			s.Failf("a stale read: %s has the earlier %s/page", m, dir)
		}
		return err
	}

	suspendAndRewrite := func() {
		s.trouble.begin()
		defer s.suspend(m)()
		time.Sleep(s.randomAbsence())
		if onlyVoter {
			return
		}
		text = s.rng.bytes(pick(s.rng, 5*kiB, 6*kiB))
		s.Await(other.Name+" has rewritten the page", func() error {
			return other.Use(func(d Mount) error {
				return d.Edit(dir+"/page", func(f File) error { return cmp.Or(f.WriteAt(text, 0), f.Sync()) })
			})
		})
		s.Await(other.Name+" has counted", func() error { return u.incrementCounter(other, nil) })
	}

	s.Must(u.editFolder(m, s.album, true, func(e folderEditor) error {
		data := e.randomContent()
		return e.drive.Open(dir+"/page", func(page File) error {
			return e.drive.Create(e.addFileToModel(data), func(draft File) error {
				err := u.incrementCounterAfter(m, func() {
					s.Must(cmp.Or(checkPage(page), draft.WriteAt(data, 0)))
					suspendAndRewrite()
					e.log("the first read: %v", checkPage(page))
				})
				e.log("the count: %v", err)
				s.Await("the open page can be read", func() error { return checkPage(page) })
				s.Await(m.Name+" is healthy", m.Healthy)
				e.log("the first sync: %v", draft.Sync()) // it reports a flush that the sleep has interrupted
				return draft.Sync()
			})
		})
	}))

	s.awaitHealth()
	s.discardDir(dir)
}

// leaveMachinesIdle leaves the machines idle until their mounts rest, or in long runs sometimes until their hourly
// work.
func leaveMachinesIdle(s *scenario) {
	time.Sleep(coherence.IdleAfter + 30*time.Second)
	if s.rng.oneIn(6) && testenv.Soak() {
		for range 12 {
			s.Logf("still nobody") // or a slow processor would look like a stuck clock
			time.Sleep(5 * time.Minute)
		}
	}
	pick(s.rng, runNormalLoad, withOutage(suspendMachine))(s)
}
