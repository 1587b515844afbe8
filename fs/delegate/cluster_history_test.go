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
	Kind       callKind
	Name, To   string
	Start, End int64
	Found      bool   // the name existed; for a create: it did not
	Ino        uint64 // of a stat or create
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

// step returns the state after c, and whether c can have its answer in m.
func (m directoryModel) step(c historyCall) (directoryModel, bool) {
	i := slices.Index(candidateNames, c.Name)
	exists := m[i] != 0
	switch c.Kind {
	case statName:
		return m, m[i] == c.Ino
	case createName:
		if c.Found {
			m[i] = c.Ino
		}
		return m, exists != c.Found
	case renameName:
		if exists {
			m[slices.Index(candidateNames, c.To)] = m[i]
			m[i] = 0
		}
	case unlinkName:
		m[i] = 0
	}
	return m, exists == c.Found
}

// findLinearization looks for an order of all calls in which each one takes effect between its begin and its end, and
// every answer is right. If there is none, it returns where the longest order ends.
func findLinearization(programs [][]historyCall) (deadEnd string) {
	longest := 0
	type searchNode struct {
		done  [4]int
		state directoryModel
	}

	seen := map[searchNode]bool{}
	for todo := []searchNode{{}}; len(todo) > 0; {
		node := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		// Find the earliest end among the calls that are not done.
		earliestEnd := int64(math.MaxInt64)
		callsRemain := false
		for i, program := range programs {
			if node.done[i] < len(program) {
				earliestEnd = min(earliestEnd, program[node.done[i]].End)
				callsRemain = true
			}
		}
		if !callsRemain {
			return ""
		}

		if n := node.done[0] + node.done[1] + node.done[2]; n > longest {
			longest = n
			deadEnd = fmt.Sprint("names: ", node.state)
			for i, program := range programs {
				doneCount := node.done[i]
				deadEnd += fmt.Sprintf("\n%d: %+v | %+v", i, program[max(0, doneCount-3):doneCount],
					program[doneCount:min(doneCount+3, len(program))])
			}
		}

		for i, program := range programs {
			if node.done[i] == len(program) || program[node.done[i]].Start > earliestEnd {
				continue
			}
			next := node
			var ok bool
			next.state, ok = node.state.step(program[node.done[i]])
			next.done[i]++
			if ok && !seen[next] {
				seen[next] = true
				todo = append(todo, next)
			}
		}
	}
	return deadEnd
}

// runProgram makes operations in bursts, so that its mount acquires the directory.
func (m *simulatedMount) runProgram(
	ctx context.Context, random *rand.Rand, dir meta.Ino, bursts int,
) (calls []historyCall) {
	m.Add(dir)
	for range bursts {
		time.Sleep(time.Duration(random.Int64N(int64(3 * time.Second))))
		for range 4 + random.IntN(16) {
			call := historyCall{Name: candidateNames[random.IntN(3)], Start: int64(m.cluster.now())}
			switch random.IntN(10) {
			case 0, 1, 2:
				call.Kind = statName
			case 3, 4, 5, 6:
				call.Kind = createName
			case 7, 8:
				call.Kind = unlinkName
			case 9:
				call.Kind = renameName
				for call.To = call.Name; call.To == call.Name; {
					call.To = candidateNames[random.IntN(3)]
				}
			}
			if err := m.runCall(ctx, dir, &call); err == nil {
				call.End = int64(m.cluster.now())
			} else if call.Kind == statName {
				continue
			} else if ctx.Err() == nil {
				m.cluster.t.Errorf("%s %s: %v", call.Kind, call.Name, err)
			}
			calls = append(calls, call)
			time.Sleep(time.Duration(random.Int64N(int64(20 * time.Millisecond))))
		}
	}
	return calls
}

// seedCount returns the number of histories.
func seedCount() int { return testenv.ByTier(2, 8, 500) }

// runWithAndWithoutWriteBack runs test once for each setting.
func runWithAndWithoutWriteBack(t *testing.T, test func(t *testing.T, writeBack bool)) {
	t.Run("commit=auto", func(t *testing.T) { test(t, false) })
	t.Run("commit=writeback", func(t *testing.T) { test(t, true) })
}

// makeSharedDir makes the empty directory "old", which is not delegated.
func (c *simulatedCluster) makeSharedDir(writeBack bool) meta.Ino {
	log := c.mounts[0].log
	dir := makeExistingDir(c.t, log, 0)
	if writeBack {
		_, err := log.Apply(c.t.Context(), meta.SetWriteBack{Dir: dir, On: true})
		must(c.t, err)
	}
	return dir
}

// Mounts take one directory from each other while programs work in it. No answer contradicts another.
func TestAcquiredDirectoriesAreLinearizable(t *testing.T) {
	runWithAndWithoutWriteBack(t, func(t *testing.T, writeBack bool) {
		acquires := 0
		for seed := range testenv.Seeds(t, seedCount()) {
			clocktest.Run(t, func(t *testing.T) { acquires += checkLinearizable(t, seed, writeBack) })
		}
		if acquires < 2*seedCount() {
			t.Errorf("only %d acquisitions", acquires)
		}
	})
}

func checkLinearizable(t *testing.T, seed uint64, writeBack bool) int {
	sim := newSimulatedCluster(t, seed, 2+int(seed%2))
	sim.start()
	dir := sim.makeSharedDir(writeBack)

	programs := make([][]historyCall, len(sim.mounts))
	var programsRunning sync.WaitGroup
	for i, mount := range sim.mounts {
		programsRunning.Go(func() { programs[i] = mount.runProgram(t.Context(), sim.programRandom(seed, i), dir, 12) })
	}

	programsDone := make(chan struct{})
	var backoffClearer sync.WaitGroup
	backoffClearer.Go(func() {
		for {
			select {
			case <-programsDone:
				return
			case <-time.After(500 * time.Millisecond):
			}
			sim.clearBackoffs()
		}
	})

	programsRunning.Wait()
	close(programsDone)
	backoffClearer.Wait()
	if deadEnd := findLinearization(programs); deadEnd != "" {
		t.Errorf("seed %d: no order explains all answers: %s", seed, deadEnd)
	}
	return sim.acquires
}
