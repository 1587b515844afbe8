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
func (s *story) suspend(m *Machine) (wake func()) {
	return m.Sleep(!s.dice.oneIn(3), pick(s.dice, 0, s.dice.upTo(4*time.Second)))
}

// lidCloses suspends a program that holds the counter's lock, has unflushed bytes in a draft, and has a page open that
// another machine rewrites. Afterwards it must not read the old page, nor count with a lost lock, nor lose the draft.
func lidCloses(s *story) {
	m := s.anyone()
	p := s.guest()
	other := pick(s.dice, s.allBut(m)...)
	dir := s.newName("/desk")
	alone := s.votesAlone(m)
	text := s.dice.bytes(5 * kiB)
	s.Must(other.Use(func(d Mount) error { return cmp.Or(d.Mkdir(dir), d.SaveFile(dir+"/page", text)) }))

	checkPage := func(page File) error {
		seen, err := page.ReadAll()
		if err == nil && !bytes.Equal(seen, text) {
			s.Failf("a stale read: %s has the earlier %s/page", m, dir)
		}
		return err
	}

	nap := func() {
		s.weather.trouble()
		defer s.suspend(m)()
		time.Sleep(s.absence())
		if alone {
			return
		}
		text = s.dice.bytes(pick(s.dice, 5*kiB, 6*kiB))
		s.Await(other.Name+" has rewritten the page", func() error {
			return other.Use(func(d Mount) error {
				return d.Edit(dir+"/page", func(f File) error { return cmp.Or(f.WriteAt(text, 0), f.Sync()) })
			})
		})
		s.Await(other.Name+" has counted", func() error { return p.count(other, nil) })
	}

	s.Must(p.session(m, s.album, true, func(e editor) error {
		data := e.content()
		return e.drive.Open(dir+"/page", func(page File) error {
			return e.drive.Create(e.newFile(data), func(draft File) error {
				err := p.countAfter(m, func() {
					s.Must(cmp.Or(checkPage(page), draft.WriteAt(data, 0)))
					nap()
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
	s.discard(dir)
}

// nobodyIsHome leaves the machines idle until their mounts rest, or in long runs sometimes until their hourly work.
func nobodyIsHome(s *story) {
	time.Sleep(coherence.IdleAfter + 30*time.Second)
	if s.dice.oneIn(6) && testenv.Soak() {
		for range 12 {
			s.Logf("still nobody") // or a slow processor would look like a stuck clock
			time.Sleep(5 * time.Minute)
		}
	}
	pick(s.dice, ordinaryDay, outage(sleep))(s)
}
