//go:build linux

package fuse

import (
	"math/rand/v2"
	"testing"
	"time"
)

// crew plays the workers and the timer of a loop.
type crew struct {
	*readers
	idle, busy int  // workers that read; workers that answer
	timer      bool // a check is due
}

func newCrew(processors int) *crew { return &crew{readers: newReaders(processors), idle: 1} }

func (c *crew) start(another, check bool) {
	if another {
		c.idle++
	}
	c.timer = c.timer || check
}

func (c *crew) request(from origin) {
	c.idle, c.busy = c.idle-1, c.busy+1
	c.start(c.received(from))
}

func (c *crew) reply(took time.Duration) step {
	c.busy--
	next := c.answered(took)
	if next != stepEnd {
		c.idle++
	}
	return next
}

func (c *crew) tick() {
	if c.timer {
		c.timer = false
		c.start(c.check())
	}
}

// quick plays n quick requests of one thread, and returns the step after the last.
func (c *crew) quick(n int) (next step) {
	for range n {
		c.request(origin{thread: 7})
		next = c.reply(0)
	}
	return next
}

func TestWhatEndsSerialMode(t *testing.T) {
	for name, c := range map[string]struct {
		from   origin
		took   time.Duration
		serial bool
	}{
		"the same thread": {origin{thread: 7}, quickAnswer, true},
		"the kernel":      {origin{}, 0, true},
		"another thread":  {origin{thread: 8}, 0, false},
		"a bulk transfer": {origin{thread: 7, bulk: true}, 0, false},
		"a slow answer":   {origin{thread: 7}, quickAnswer + 1, false},
	} {
		w := newCrew(4)
		if next := w.quick(2 * serialAfter); next != stepPoll || w.idle != 1 {
			t.Fatalf("after quick requests: step %d, %d workers", next, w.idle)
		}
		w.request(c.from)
		w.reply(c.took)
		w.request(origin{thread: 7})
		if serial := w.idle == 0; serial != c.serial {
			t.Errorf("after %s: %d workers read beside the one that answers", name, w.idle)
		}
	}
}

func TestVainPollsBecomeRare(t *testing.T) {
	polls := func(w *crew, found bool) (n int) {
		for range 1000 {
			if w.quick(1) == stepPoll {
				w.polled(found)
				n++
			}
		}
		return n
	}
	w := newCrew(2)
	if n := polls(w, false); n > 25 {
		t.Errorf("%d polls in vain", n)
	}
	if n := polls(w, true); n < 1000-pauseMax {
		t.Errorf("%d polls after they began to succeed", n)
	}
	if n := polls(newCrew(1), true); n > 0 {
		t.Errorf("%d polls on one processor", n)
	}
}

// Whatever has happened, a worker reads after at most two checks. An idle mount needs no timer.
func TestSomebodyAlwaysReads(t *testing.T) {
	for seed := range uint64(500) {
		rng := rand.New(rand.NewPCG(seed, 0))
		w, rare := newCrew(1+rng.IntN(20)), 2+rng.IntN(60)
		for range rng.IntN(300) {
			switch odd := rng.IntN(rare) == 0; {
			case rng.IntN(10) == 0:
				w.tick()
			case w.idle > 0 && (w.busy == 0 || rng.IntN(3) == 0):
				w.request(origin{thread: 7, bulk: odd})
			case odd:
				w.reply(time.Second)
			default:
				w.reply(0)
			}
			if w.idle > w.most || w.idle+w.busy == 0 {
				t.Fatalf("seed %d: %d workers read and %d answer", seed, w.idle, w.busy)
			}
		}
		w.tick()
		w.tick()
		if w.idle == 0 || w.timer {
			t.Fatalf("seed %d: after two checks %d workers read; timer: %v", seed, w.idle, w.timer)
		}
		for w.busy > 0 {
			w.reply(0)
		}
		for ; w.idle > 0; w.idle-- {
			if last := w.failed(); last != (w.idle == 1) {
				t.Fatalf("seed %d: with %d workers, failed reports %v", seed, w.idle, last)
			}
		}
	}
}
