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

// historyCall is an operation of a program with its answer.
type historyCall struct {
	Do           callKind
	Name, To     string
	Call, Return int64
	There        bool   // the name existed; for a create: it did not
	Ino          uint64 // of a stat or create
}

type callKind string

const (
	statName   callKind = "stat"
	createName callKind = "create"
	unlinkName callKind = "unlink"
	renameName callKind = "rename"
)

var candidateNames = []string{"a", "b", "c"}

// directoryModel has the inode of each of the candidateNames.
type directoryModel [3]uint64

// step returns the state after c, and whether c can have its answer in s.
func (s directoryModel) step(c historyCall) (directoryModel, bool) {
	i := slices.Index(candidateNames, c.Name)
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
			s[slices.Index(candidateNames, c.To)] = s[i]
			s[i] = 0
		}
	case unlinkName:
		s[i] = 0
	}
	return s, there == c.There
}

// findLinearization looks for an order of all calls in which each one takes effect between its begin and its end, and
// every answer is right. If there is none, it returns where the longest order ends.
func findLinearization(programs [][]historyCall) (stuck string) {
	longest := 0
	type at struct {
		done  [4]int
		state directoryModel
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

// runProgram makes operations in bursts, so that its mount acquires the directory.
func (p *simulatedMount) runProgram(ctx context.Context, r *rand.Rand, dir meta.Ino, bursts int) (ops []historyCall) {
	p.Add(dir)
	for range bursts {
		time.Sleep(time.Duration(r.Int64N(int64(3 * time.Second))))
		for range 4 + r.IntN(16) {
			o := historyCall{Name: candidateNames[r.IntN(3)], Call: int64(p.cluster.now())}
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
					o.To = candidateNames[r.IntN(3)]
				}
			}
			if err := p.runCall(ctx, dir, &o); err == nil {
				o.Return = int64(p.cluster.now())
			} else if o.Do == statName {
				continue
			} else if ctx.Err() == nil {
				p.cluster.t.Errorf("%s %s: %v", o.Do, o.Name, err)
			}
			ops = append(ops, o)
			time.Sleep(time.Duration(r.Int64N(int64(20 * time.Millisecond))))
		}
	}
	return ops
}

// seedCount returns the number of histories.
func seedCount() int { return testenv.ByTier(2, 8, 500) }

// Mounts take one directory from each other while programs work in it. No answer contradicts another.
func TestAcquiredDirectoriesAreLinearizable(t *testing.T) {
	acquires := 0
	for seed := range testenv.Seeds(t, seedCount()) {
		clocktest.Run(t, func(t *testing.T) { acquires += checkLinearizable(t, seed) })
	}
	if acquires < 2*seedCount() {
		t.Errorf("only %d acquisitions", acquires)
	}
}

func checkLinearizable(t *testing.T, seed uint64) int {
	sim := newSimulatedCluster(t, seed, 2+int(seed%2))
	sim.start()
	d := makeExistingDir(t, sim.mounts[0].log, 0)

	programs := make([][]historyCall, len(sim.mounts))
	var running sync.WaitGroup
	for i, p := range sim.mounts {
		running.Go(func() { programs[i] = p.runProgram(t.Context(), sim.programRandom(seed, i), d, 12) })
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
			sim.clearBackoffs()
		}
	})

	running.Wait()
	close(over)
	looks.Wait()
	if stuck := findLinearization(programs); stuck != "" {
		t.Errorf("seed %d: no order explains all answers: %s", seed, stuck)
	}
	return sim.acquires
}
