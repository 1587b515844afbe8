package proc

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"dfs/osmodel/internal/testseed"
)

var seed = flag.Uint64("seed", testseed.First(), "first seed of the random tests")

// newTestTable is a table with one node and its init.
func newTestTable(t *testing.T) (*Table, PID) {
	t.Helper()
	table := NewTable(Options{})
	init, err := table.AddNode("a")
	if err != nil {
		t.Fatal(err)
	}
	return table, init
}

func mustFork(t *testing.T, table *Table, parent PID, name string) PID {
	t.Helper()
	id, err := table.Fork(parent, "", name)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

func stateOf(t *testing.T, table *Table, id PID) State {
	t.Helper()
	p, err := table.Find(id)
	if err != nil {
		t.Fatal(err)
	}
	return p.State
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func checkError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestMoveAllowsOnlyListedTransitions(t *testing.T) {
	states := []State{New, Ready, Running, Waiting, Zombie, Terminated}
	for _, from := range states[:4] {
		for _, to := range states {
			table, init := newTestTable(t)
			id := mustFork(t, table, init, "p")
			table.procs[id].State = from
			allowed := slices.Contains(allowedMoves[from], to)
			if err := table.Move(id, to); (err == nil) != allowed {
				t.Errorf("%s -> %s: %v", from, to, err)
			}
		}
	}
}

func TestZombieStaysUntilParentWaits(t *testing.T) {
	table, init := newTestTable(t)
	parent := mustFork(t, table, init, "sh")
	child := mustFork(t, table, parent, "ls")
	_, _, err := table.Wait(parent, 0)
	checkError(t, err, ErrNoChild)

	must(t, table.Exit(child, 7))
	if s := stateOf(t, table, child); s != Zombie {
		t.Errorf("%s before the wait", s)
	}
	checkError(t, table.Exit(child, 8), ErrEnded)
	checkError(t, table.Move(child, Ready), ErrEnded)

	id, status, err := table.Wait(parent, 0)
	if id != child || status != 7 || err != nil {
		t.Errorf("%d %d %v", id, status, err)
	}
	if s := stateOf(t, table, child); s != Terminated {
		t.Errorf("%s after the wait", s)
	}
	_, _, err = table.Wait(parent, child)
	checkError(t, err, ErrNotChild)
}

func TestOrphansAreAdoptedAndReaped(t *testing.T) {
	table, init := newTestTable(t)
	parent := mustFork(t, table, init, "sh")
	alive, zombie := mustFork(t, table, parent, "alive"), mustFork(t, table, parent, "zombie")

	must(t, table.Exit(zombie, 1))
	must(t, table.Exit(parent, 0))
	if s := stateOf(t, table, parent); s != Terminated {
		t.Errorf("a child of init is %s", s)
	}
	if s := stateOf(t, table, zombie); s != Terminated {
		t.Errorf("the adopted zombie is %s", s)
	}

	p, err := table.Find(alive)
	if err != nil || p.Parent != init || p.State != New {
		t.Errorf("%+v, %v", p, err)
	}
	must(t, table.Exit(alive, 0))
	if s := stateOf(t, table, alive); s != Terminated {
		t.Errorf("init did not reap: %s", s)
	}
}

func TestTerminateCascades(t *testing.T) {
	table, init := newTestTable(t)
	top := mustFork(t, table, init, "top")
	a, b := mustFork(t, table, top, "a"), mustFork(t, table, top, "b")
	c := mustFork(t, table, a, "c")
	other := mustFork(t, table, init, "other")

	ended, err := table.Terminate(top)
	if err != nil || !slices.Equal(ended, []PID{c, a, b, top}) {
		t.Errorf("%v, %v", ended, err)
	}
	for _, id := range ended {
		if s := stateOf(t, table, id); s != Terminated {
			t.Errorf("%d is %s", id, s)
		}
	}
	if s := stateOf(t, table, other); s != New {
		t.Errorf("the other one is %s", s)
	}

	_, err = table.Terminate(init)
	checkError(t, err, ErrInit)
}

func TestSignalsStopContinueAndEndProcesses(t *testing.T) {
	table, init := newTestTable(t)
	parent := mustFork(t, table, init, "sh")
	pid := mustFork(t, table, parent, "p")
	must(t, table.Move(pid, Ready))
	must(t, table.Move(pid, Running))

	must(t, table.Signal(pid, Stop))
	if s := stateOf(t, table, pid); s != Ready {
		t.Errorf("a stopped process is %s", s)
	}
	checkError(t, table.Move(pid, Running), ErrStopped)
	must(t, table.Signal(pid, Term)) // waits for CONT
	if s := stateOf(t, table, pid); s != Ready {
		t.Errorf("TERM ended a stopped process: %s", s)
	}

	must(t, table.Signal(pid, Cont))
	if s := stateOf(t, table, pid); s != Zombie {
		t.Errorf("%s after CONT", s)
	}
	if _, status, err := table.Wait(parent, pid); status != StatusTerm || err != nil {
		t.Errorf("%d, %v", status, err)
	}

	pid = mustFork(t, table, parent, "catcher")
	must(t, table.Catch(pid, true))
	must(t, table.Signal(pid, Term))
	must(t, table.Signal(pid, Term))
	if s, ok := table.Take(pid); s != Term || !ok {
		t.Errorf("%q %v", s, ok)
	}
	if s, ok := table.Take(pid); ok {
		t.Errorf("a second %q", s)
	}

	must(t, table.Signal(pid, Stop))
	must(t, table.Signal(pid, Kill))
	if _, status, err := table.Wait(parent, pid); status != StatusKill || err != nil {
		t.Errorf("%d, %v", status, err)
	}
	checkError(t, table.Signal(pid, Kill), ErrEnded)
	checkError(t, table.Signal(init, Kill), ErrInit)
	checkError(t, table.Signal(parent, "USR1"), ErrSignal)
	checkError(t, table.Signal(999, Kill), ErrNoProcess)
}

func TestSignalGroupReachesOnlyItsMembers(t *testing.T) {
	table, init := newTestTable(t)
	leader := mustFork(t, table, init, "job")
	a, b := mustFork(t, table, leader, "a"), mustFork(t, table, leader, "b")
	if got := table.Group(leader); !slices.Equal(got, []PID{leader, a, b}) {
		t.Errorf("children are not in their parent's group: %v", got)
	}

	must(t, table.SetGroup(b, b))
	signalled, err := table.SignalGroup(leader, Kill)
	if err != nil || !slices.Equal(signalled, []PID{leader, a}) {
		t.Errorf("%v, %v", signalled, err)
	}
	if s := stateOf(t, table, b); s != New {
		t.Errorf("b left the group and is %s", s)
	}

	_, err = table.SignalGroup(leader, Kill)
	checkError(t, err, ErrNoProcess)
	checkError(t, table.SetGroup(b, 999), ErrNoProcess)
}

func TestRemoveNodeKillsOnlyItsProcesses(t *testing.T) {
	table, init := newTestTable(t)
	bInit, err := table.AddNode("b")
	must(t, err)
	parent := mustFork(t, table, init, "here")
	remoteChild, err := table.Fork(parent, "b", "there") // it runs on b, and its parent on a
	must(t, err)
	grandchild, err := table.Fork(remoteChild, "a", "back")
	must(t, err)

	killed, err := table.RemoveNode("b")
	if err != nil || !slices.Equal(killed, []PID{bInit, remoteChild}) {
		t.Errorf("%v, %v", killed, err)
	}
	if id, status, err := table.Wait(parent, 0); id != remoteChild || status != StatusKill || err != nil {
		t.Errorf("%d %d %v", id, status, err)
	}
	if p, err := table.Find(grandchild); err != nil || p.Parent != init || !p.Alive() {
		t.Errorf("%+v %v", p, err)
	}

	_, err = table.Fork(parent, "b", "late")
	checkError(t, err, ErrNode)
}

func TestTableIsLimited(t *testing.T) {
	table := NewTable(Options{Max: 3, Keep: 2})
	init, err := table.AddNode("a")
	must(t, err)
	for range 10 {
		id := mustFork(t, table, init, "p")
		must(t, table.Exit(id, 0))
	}
	if n := len(table.List()); n != 3 { // init and two that are remembered
		t.Errorf("%d entries", n)
	}

	mustFork(t, table, init, "p")
	mustFork(t, table, init, "q")
	_, err = table.Fork(init, "", "r")
	checkError(t, err, ErrFull)
}

// checkConsistency returns an error if the table is inconsistent.
func (t *Table) checkConsistency() error {
	live := 0
	for id, p := range t.procs {
		if p.State != Terminated {
			live++
		}
		if t.isInit(p) != (p.Parent == 0) && p.State != Terminated {
			return fmt.Errorf("%+v has no parent", p)
		}
		if p.State == Terminated || t.isInit(p) {
			continue
		}
		parent := t.procs[p.Parent]
		if parent == nil || !parent.Alive() || !slices.Contains(parent.Children, id) {
			return fmt.Errorf("%+v and its parent %+v", p, parent)
		}
		if p.State == Zombie && (t.isInit(parent) || len(p.Children) > 0) {
			return fmt.Errorf("zombie %+v of %+v", p, parent)
		}
		for _, c := range p.Children {
			if t.procs[c].Parent != id {
				return fmt.Errorf("%d lists %d, whose parent is %d", id, c, t.procs[c].Parent)
			}
		}
	}
	if live != t.liveCount {
		return fmt.Errorf("%d live, counted %d", live, t.liveCount)
	}
	return nil
}

func TestRandomHistoriesKeepTheTreeConsistent(t *testing.T) {
	for runSeed := *seed; runSeed < *seed+300; runSeed++ {
		rng := rand.New(rand.NewPCG(runSeed, 1))
		table := NewTable(Options{Max: 60, Keep: 20})
		nodes := []string{"a", "b", "c"}
		for _, n := range nodes {
			if _, err := table.AddNode(n); err != nil {
				t.Fatal(err)
			}
		}

		for range 300 {
			ids := table.sortedPIDs()
			id := ids[rng.IntN(len(ids))]
			node := nodes[rng.IntN(len(nodes))]
			switch rng.IntN(12) {
			case 0, 1, 2, 3:
				_, _ = table.Fork(id, node, "p")
			case 4:
				_ = table.Exit(id, rng.IntN(3))
			case 5:
				_, _, _ = table.Wait(id, 0)
			case 6:
				_, _ = table.Terminate(id)
			case 7:
				_ = table.Signal(id, []Signal{Stop, Cont, Term, Kill}[rng.IntN(4)])
			case 8:
				_, _ = table.SignalGroup(id, []Signal{Stop, Cont, Term, Kill}[rng.IntN(4)])
			case 9:
				_ = table.SetGroup(id, ids[rng.IntN(len(ids))])
			case 10:
				_ = table.Move(id, []State{Ready, Running, Waiting}[rng.IntN(3)])
			case 11:
				if rng.IntN(4) == 0 {
					_, _ = table.RemoveNode(node)
				} else {
					_, _ = table.AddNode(node)
				}
			}

			if err := table.checkConsistency(); err != nil {
				t.Fatalf("seed %d: %v", runSeed, err)
			}
			if len(table.sortedPIDs()) == 0 {
				break
			}
		}
	}
}

func ExampleTable_WriteTree() {
	table := NewTable(Options{})
	init, _ := table.AddNode("host-a")
	sh, _ := table.Fork(init, "", "sh")
	build, _ := table.Fork(sh, "", "make")
	_, _ = table.Fork(build, "", "cc")
	ls, _ := table.Fork(sh, "", "ls")
	_ = table.Exit(ls, 0)
	_ = table.WriteTree(os.Stdout)
	_ = table.Exit(sh, 0)
	_ = table.WriteTree(os.Stdout)
	// Output:
	// 1 init (host-a) RUNNING
	// └─ 2 sh NEW
	//    ├─ 3 make NEW
	//    │  └─ 4 cc NEW
	//    └─ 5 ls ZOMBIE
	// 1 init (host-a) RUNNING
	// └─ 3 make NEW
	//    └─ 4 cc NEW
}
