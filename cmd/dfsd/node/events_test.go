package node

import (
	"path/filepath"
	"strings"
	"testing"

	"dfs/net/testenv"
)

// told returns how often this peer lists a shared event of a kind.
func (l *live) told(kind, text string) (n int) {
	doc, err := l.Events(l.t.Context(), 0)
	must(l.t, err)
	for _, e := range doc.Events {
		if e.Kind == kind && strings.Contains(e.Text, text) && e.Number > 0 {
			n++
		}
	}
	return n
}

func TestEventsReachAllPeersAndSurviveRestarts(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	onFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := up(t, filepath.Join(dir, "a"), impatient)
		b := up(t, filepath.Join(dir, "b"), a.token(), impatient)
		c := up(t, filepath.Join(dir, "c"), a.token(), impatient)
		a.until("all is well", a.healthy)
		for _, name := range []string{"f", "g", "h", "i", "j", "k"} {
			c.write(name, content(7))
		}

		b.events.Add("disk", "its disk is nearly full")
		for _, x := range []*live{a, b, c} {
			x.until("it is told of b's disk", func() bool { return x.told("disk", "nearly full") == 1 })
		}

		a.until("all is well", a.healthy)
		earlier := a.told("peer away", "c has been away") // on a busy machine c may have been silent for a second
		c.stop()
		for _, x := range []*live{a, b} {
			x.until("it is told of c", func() bool { return x.told("peer away", "c has been away") == earlier+1 })
			x.until("it is told of the end of the repair",
				func() bool { return x.told("repair done", "copies again") > 0 })
		}

		b.stop()
		b = up(t, b.data, impatient)
		b.until("it still knows", func() bool {
			return b.told("disk", "nearly full") == 1 &&
				b.told("peer away", "c has been away") == earlier+1
		})
	})
}

func TestAFloodOfEventsIsOneForAll(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		a := up(t, filepath.Join(t.TempDir(), "a"))
		for range 500 {
			a.events.Add("replica rotten", "1 blocks")
		}
		a.events.Add("peer away", "b")
		a.events.Add("peer away", "c")
		a.events.Add("last", "")

		a.until("the last one is told", func() bool { return a.told("last", "") == 1 })
		if n := a.told("replica rotten", ""); n != 1 {
			t.Errorf("%d are told", n)
		}
		if n := a.told("peer away", ""); n != 2 {
			t.Errorf("%d of two deaths at once are told", n)
		}
	})
}
