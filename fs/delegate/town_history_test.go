package delegate_test

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"dfs/fs/meta"
	"dfs/net/clock/clocktest"
	"dfs/net/testenv"
)

// call is an operation of a program with its answer.
type call struct {
	Do           verb
	Name, To     string
	Call, Return int64
	There        bool   // the name existed; for a create: it did not
	Ino          uint64 // of a stat or create
}

type verb string

const (
	statName   verb = "stat"
	createName verb = "create"
	unlinkName verb = "unlink"
	renameName verb = "rename"
)

var names = []string{"a", "b", "c"}

// drive is the inodes under the names.
type drive [3]uint64

// step returns the state after c, and whether c can have its answer in s.
func (s drive) step(c call) (drive, bool) {
	i := slices.Index(names, c.Name)
	there := s[i] != 0
	switch c.Do {
	case statName:
		return s, s[i] == c.Ino
	case createName:
		if c.There {
			s[i] = c.Ino
		}
		return s, there != c.There
	case renameName:
		if there {
			s[slices.Index(names, c.To)] = s[i]
			s[i] = 0
		}
	case unlinkName:
		s[i] = 0
	}
	return s, there == c.There
}

// explain looks for an order of all calls in which each one takes effect between its begin and its end, and every
// answer is right. If there is none, it returns where the longest order ends.
func explain(programs [][]call) (stuck string) {
	longest := 0
	type at struct {
		done  [4]int
		state drive
	}

	seen := map[at]bool{}
	for todo := []at{{}}; len(todo) > 0; {
		now := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		// The first end of a call that is not done.
		first := int64(math.MaxInt64)
		left := false
		for i, p := range programs {
			if now.done[i] < len(p) {
				first = min(first, p[now.done[i]].Return)
				left = true
			}
		}
		if !left {
			return ""
		}

		if n := now.done[0] + now.done[1] + now.done[2]; n > longest {
			longest = n
			stuck = fmt.Sprint("names: ", now.state)
			for i, p := range programs {
				d := now.done[i]
				stuck += fmt.Sprintf("\n%d: %+v | %+v", i, p[max(0, d-3):d], p[d:min(d+3, len(p))])
			}
		}

		for i, p := range programs {
			if now.done[i] == len(p) || p[now.done[i]].Call > first {
				continue
			}
			next := now
			var ok bool
			next.state, ok = now.state.step(p[now.done[i]])
			next.done[i]++
			if ok && !seen[next] {
				seen[next] = true
				todo = append(todo, next)
			}
		}
	}
	return stuck
}

// program makes operations in bursts, so that its mount acquires the directory.
func (p *resident) program(ctx context.Context, r *rand.Rand, dir meta.Ino, bursts int) (ops []call) {
	p.Add(dir)
	for range bursts {
		time.Sleep(time.Duration(r.Int64N(int64(3 * time.Second))))
		for range 4 + r.IntN(16) {
			o := call{Name: names[r.IntN(3)], Call: int64(p.town.now())}
			switch r.IntN(10) {
			case 0, 1, 2:
				o.Do = statName
			case 3, 4, 5, 6:
				o.Do = createName
			case 7, 8:
				o.Do = unlinkName
			case 9:
				o.Do = renameName
				for o.To = o.Name; o.To == o.Name; {
					o.To = names[r.IntN(3)]
				}
			}
			if err := p.do(ctx, dir, &o); err == nil {
				o.Return = int64(p.town.now())
			} else if o.Do == statName {
				continue
			} else if ctx.Err() == nil {
				p.town.t.Errorf("%s %s: %v", o.Do, o.Name, err)
			}
			ops = append(ops, o)
			time.Sleep(time.Duration(r.Int64N(int64(20 * time.Millisecond))))
		}
	}
	return ops
}

// seeds returns the number of histories.
func seeds() int { return testenv.ByTier(2, 8, 500) }

// Mounts take one directory from each other while programs work in it. No answer contradicts another.
func TestAcquiredDirectoriesAreLinearizable(t *testing.T) {
	acquires := 0
	for seed := range testenv.Seeds(t, seeds()) {
		clocktest.Run(t, func(t *testing.T) { acquires += playTown(t, seed) })
	}
	if acquires < 2*seeds() {
		t.Errorf("only %d acquisitions", acquires)
	}
}

func playTown(t *testing.T, seed uint64) int {
	w := newTown(t, seed, 2+int(seed%2))
	w.begin()
	d := old(t, w.mounts[0].log, 0)

	programs := make([][]call, len(w.mounts))
	var running sync.WaitGroup
	for i, p := range w.mounts {
		running.Go(func() { programs[i] = p.program(t.Context(), w.source(seed, i), d, 12) })
	}

	over := make(chan struct{})
	var looks sync.WaitGroup
	looks.Go(func() {
		for {
			select {
			case <-over:
				return
			case <-time.After(500 * time.Millisecond):
			}
			w.forgetLooks()
		}
	})

	running.Wait()
	close(over)
	looks.Wait()
	if stuck := explain(programs); stuck != "" {
		t.Errorf("seed %d: no order explains all answers: %s", seed, stuck)
	}
	return w.acquires
}
