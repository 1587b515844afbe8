package waitfor

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"dfs/osmodel/internal/testseed"
	"dfs/osmodel/trace"
)

var seed = flag.Uint64("seed", testseed.First(), "first seed of the random tests")

// A wait that ends while its probe is on its way causes a phantom. Confirm recognizes it.
func TestPhantomDeadlocksAreNotConfirmed(t *testing.T) {
	sites := NewSites()
	sites.Wait("1", "2")
	sites.Wait("2", "3")
	sites.Chase("1")
	sites.Deliver() // 2 passes it on to 3
	sites.Stop("2") // 2 gets what it wanted from 3, and only now 3 begins to wait
	sites.Wait("3", "1")
	sites.Run()
	if !slices.Equal(sites.Declared(), []string{"1"}) {
		t.Fatalf("declared by %v: no phantom to test with", sites.Declared())
	}
	if cycle, confirmed := sites.Confirm("1"); confirmed {
		t.Errorf("confirmed %v", cycle)
	}

	sites.Wait("2", "3") // a new wait along the same edge is a different wait
	if _, confirmed := sites.Confirm("1"); confirmed {
		t.Error("confirmed by a wait that began later")
	}

	sites.Chase("1")
	sites.Run()
	if _, confirmed := sites.Confirm("1"); !confirmed {
		t.Error("a real deadlock is not confirmed")
	}
}

// tarjan is another algorithm for strongly connected components.
func tarjan(n int, successors [][]int) (group []int) {
	index, low, onStack := make([]int, n), make([]int, n), make([]bool, n)
	group = make([]int, n)
	var stack []int
	next := 1
	groups := 0

	var visit func(int)
	visit = func(v int) {
		index[v] = next
		low[v] = next
		onStack[v] = true
		next++
		stack = append(stack, v)

		for _, w := range successors[v] {
			if index[w] == 0 {
				visit(w)
				low[v] = min(low[v], low[w])
			} else if onStack[w] {
				low[v] = min(low[v], index[w])
			}
		}

		if low[v] == index[v] {
			for {
				w := stack[len(stack)-1]
				stack = stack[:len(stack)-1]
				onStack[w] = false
				group[w] = groups
				if w == v {
					break
				}
			}
			groups++
		}
	}

	for v := range n {
		if index[v] == 0 {
			visit(v)
		}
	}
	return group
}

func randomGraph(rng *rand.Rand) (processes []string, edges []Edge, successors [][]int) {
	n := 1 + rng.IntN(9)
	successors = make([][]int, n)
	for i := range n {
		processes = append(processes, fmt.Sprint(i))
	}
	for range rng.IntN(2 * n) {
		a, b := rng.IntN(n), rng.IntN(n)
		edges = append(edges, Edge{fmt.Sprint(a), fmt.Sprint(b), "r"})
		successors[a] = append(successors[a], b)
	}
	return processes, edges, successors
}

func TestAnalyseMatchesTarjansAlgorithm(t *testing.T) {
	for runSeed := *seed; runSeed < *seed+5000; runSeed++ {
		processes, edges, successors := randomGraph(rand.New(rand.NewPCG(runSeed, 1)))
		group := tarjan(len(processes), successors)
		size := map[int]int{}
		for _, g := range group {
			size[g]++
		}

		var want []string
		stuck := make([]bool, len(processes))
		for i := range processes {
			if size[group[i]] > 1 || slices.Contains(successors[i], i) {
				want = append(want, processes[i])
				stuck[i] = true
			}
		}

		var behind []string
		for range processes { // until nothing changes
			for i := range processes {
				for _, w := range successors[i] {
					stuck[i] = stuck[i] || stuck[w]
				}
			}
		}
		for i, id := range processes {
			if stuck[i] && !slices.Contains(want, id) {
				behind = append(behind, id)
			}
		}

		got := Analyse(processes, edges)
		if !slices.Equal(got.Deadlocked, want) || !slices.Equal(got.BlockedBehind, behind) {
			t.Fatalf("seed %d: %v: %+v, want %v and %v", runSeed, edges, got, want, behind)
		}

		for _, cycle := range got.Cycles {
			for i, id := range cycle {
				next := cycle[(i+1)%len(cycle)]
				if !slices.ContainsFunc(edges, func(e Edge) bool { return e.From == id && e.To == next }) {
					t.Fatalf("seed %d: %v is no cycle of %v", runSeed, cycle, edges)
				}
			}
		}
	}
}

// Edge chasing is right about every initiator: a deadlock is declared and confirmed if and only if it is on a cycle.
func TestEdgeChasingMatchesGlobalAnalysis(t *testing.T) {
	for runSeed := *seed; runSeed < *seed+2000; runSeed++ {
		processes, edges, _ := randomGraph(rand.New(rand.NewPCG(runSeed, 2)))
		sites := NewSites()
		for _, e := range edges {
			sites.Wait(e.From, e.To)
		}
		report := Analyse(processes, edges)

		for _, id := range processes {
			before := len(sites.Declared())
			sites.Chase(id)
			sent := sites.Run()
			_, confirmed := sites.Confirm(id)
			want := slices.Contains(report.Deadlocked, id)
			if (len(sites.Declared()) > before) != want || confirmed != want {
				t.Fatalf("seed %d: %s in %v: declared %v, confirmed %v, want %v", runSeed, id, edges, sites.Declared(),
					confirmed, want)
			}
			if len(sent) > len(edges) {
				t.Fatalf("seed %d: %d probes over %d edges", runSeed, len(sent), len(edges))
			}
		}
	}
}

func TestORModelDeadlocksOnlyOnKnots(t *testing.T) {
	processes := []string{"a", "b", "c", "d"}
	ring := []Edge{{"a", "b", ""}, {"b", "c", ""}, {"c", "a", ""}}
	if got := AnalyseAny(processes, ring); !slices.Equal(got, []string{"a", "b", "c"}) {
		t.Errorf("a knot: %v", got)
	}
	if got := AnalyseAny(processes, append(ring, Edge{"c", "d", ""})); len(got) != 0 {
		t.Errorf("a cycle with a way out: %v", got)
	}
}

// Under either rule all waits point the same way in age, so no random history closes a cycle.
func TestPreventionClosesNoCycle(t *testing.T) {
	for runSeed := *seed; runSeed < *seed+300; runSeed++ {
		rng := rand.New(rand.NewPCG(runSeed, 3))
		for _, rule := range []func(a, b Stamp) Verdict{WaitDie, WoundWait} {
			const n = 6
			stamps := make([]Stamp, n)
			holder := map[int]int{}
			waits := map[int]int{}
			for i := range stamps {
				stamps[i] = Stamp{rng.Uint64N(4), fmt.Sprint(i)}
			}

			rollback := func(p int) {
				for resource, h := range holder {
					if h == p {
						delete(holder, resource)
					}
				}
				delete(waits, p)
			}

			for range 100 {
				p, resource := rng.IntN(n), rng.IntN(5)
				if _, waiting := waits[p]; waiting {
					continue
				}
				h, held := holder[resource]
				switch {
				case !held:
					holder[resource] = p
				case h == p:
				default:
					switch rule(stamps[p], stamps[h]) {
					case Wait:
						waits[p] = resource
					case Die:
						rollback(p)
					case Wound:
						rollback(h)
						holder[resource] = p
					}
				}

				// When a resource has a new holder, the rule decides again on each request that waits for it.
				for waiter, resource := range waits {
					h, held := holder[resource]
					if !held {
						holder[resource] = waiter
						delete(waits, waiter)
					} else if verdict := rule(stamps[waiter], stamps[h]); verdict == Die {
						rollback(waiter)
					} else if verdict == Wound {
						rollback(h)
						holder[resource] = waiter
						delete(waits, waiter)
					}
				}

				var processes []string
				var edges []Edge
				for i := range n {
					processes = append(processes, fmt.Sprint(i))
					if resource, ok := waits[i]; ok {
						if h, held := holder[resource]; held {
							edges = append(edges, Edge{fmt.Sprint(i), fmt.Sprint(h), ""})
						}
					}
				}
				if deadlocked := Analyse(processes, edges).Deadlocked; len(deadlocked) > 0 {
					t.Fatalf("seed %d: %v are deadlocked: %v", runSeed, deadlocked, edges)
				}
			}
		}
	}

	old, young := Stamp{1, "a"}, Stamp{1, "b"}
	if WaitDie(old, young) != Wait || WaitDie(young, old) != Die || WoundWait(old, young) != Wound ||
		WoundWait(young, old) != Wait {
		t.Error("the verdicts")
	}
}

// In every graph, prevention leaves no deadlock, every wait points the way that the rule allows, and the oldest process
// is never rolled back.
func TestPreventEndsDeadlocksAndSparesOldestProcess(t *testing.T) {
	for runSeed := *seed; runSeed < *seed+2000; runSeed++ {
		rng := rand.New(rand.NewPCG(runSeed, 6))
		g := NewGraph()
		n := 1 + rng.IntN(8)
		for i := range n {
			if err := g.Holds(fmt.Sprint("P", rng.IntN(n)), fmt.Sprint("R", i)); err != nil {
				t.Fatal(err)
			}
		}

		for range rng.IntN(3 * n) {
			g.Wants(fmt.Sprint("P", rng.IntN(n)), fmt.Sprint("R", rng.IntN(n+2)))
		}

		processes := g.Processes()
		for _, rule := range []func(a, b Stamp) Verdict{WaitDie, WoundWait} {
			result := g.Prevent(rule)
			if deadlocked := Analyse(processes, result.Waiting).Deadlocked; deadlocked != nil {
				t.Fatalf("seed %d: %v are deadlocked: %+v", runSeed, deadlocked, result)
			}
			for _, e := range result.Waiting {
				a, b := Stamp{Time: uint64(slices.Index(processes, e.From))},
					Stamp{Time: uint64(slices.Index(processes, e.To))}
				if e.To == "" || rule(a, b) != Wait || slices.Contains(result.RolledBack, e.From) ||
					slices.Contains(result.RolledBack, e.To) {
					t.Fatalf("seed %d: %v waits in %+v", runSeed, e, result)
				}
			}
			if slices.Contains(result.RolledBack, processes[0]) ||
				len(slices.Compact(slices.Sorted(slices.Values(result.RolledBack)))) != len(result.RolledBack) {
				t.Fatalf("seed %d: rolled back %v", runSeed, result.RolledBack)
			}
		}
	}

	g := mustReadGraph(t, "A holds R\nB holds S\nA wants S\nB wants R")
	if result := g.Prevent(WaitDie); !slices.Equal(result.RolledBack, []string{"B"}) ||
		!slices.Equal(result.Meetings, []Meeting{{"A", "S", "B", Wait}, {"B", "R", "A", Die}, {"A", "S", "", ""}}) {
		t.Errorf("wait-die: %+v", result)
	}
	if result := g.Prevent(WoundWait); !slices.Equal(result.RolledBack, []string{"B"}) ||
		!slices.Equal(result.Meetings, []Meeting{{"A", "S", "B", Wound}, {"A", "S", "", ""}}) {
		t.Errorf("wound-wait: %+v", result)
	}
}

func TestVictimAndDeciderFollowTieBreakRules(t *testing.T) {
	members := []Member{{"a", 5, 1, 1}, {"b", 2, 1, 3}, {"c", 2, 9, 2}, {"d", 2, 9, 1}, {"e", 2, 9, 1}}
	for n, want := range map[int]string{0: "", 1: "a", 2: "b", 3: "c", 4: "d", 5: "e"} {
		if got := Victim(members[:n]); got != want {
			t.Errorf("of %d: %q, want %q", n, got, want)
		}
	}
	if Decider([]string{"P2", "P9", "P3"}) != "P9" || Decider(nil) != "" {
		t.Error("the decider")
	}
}

// Without its victims a graph has no cycle, and each victim was still on a cycle when it was chosen.
func TestVictimsBreakEveryCycle(t *testing.T) {
	if got := mustReadGraph(t, textbookGraph).Victims(); !slices.Equal(got, []string{"G"}) { // the youngest of D, E, G
		t.Errorf("%v", got)
	}

	for runSeed := *seed; runSeed < *seed+1000; runSeed++ {
		rng := rand.New(rand.NewPCG(runSeed, 5))
		g := NewGraph()
		n := 1 + rng.IntN(8)
		for i := range n {
			if err := g.Holds(fmt.Sprint("P", i), fmt.Sprint("R", i)); err != nil {
				t.Fatal(err)
			}
		}
		for range rng.IntN(2 * n) {
			g.Wants(fmt.Sprint("P", rng.IntN(n)), fmt.Sprint("R", rng.IntN(n)))
		}

		victims := g.Victims()
		edges := g.Edges()
		for _, v := range victims {
			if !slices.Contains(Analyse(g.Processes(), edges).Deadlocked, v) {
				t.Fatalf("seed %d: victim %s is on no cycle of %v", runSeed, v, edges)
			}
			edges = slices.DeleteFunc(edges, func(e Edge) bool { return e.From == v || e.To == v })
		}

		if deadlocked := Analyse(g.Processes(), edges).Deadlocked; deadlocked != nil {
			t.Fatalf("seed %d: %v are left without %v", runSeed, deadlocked, victims)
		}
		if (len(victims) == 0) != (len(g.Analyse().Deadlocked) == 0) {
			t.Fatalf("seed %d: victims %v", runSeed, victims)
		}
	}
}

func TestWouldDeadlock(t *testing.T) {
	g := mustReadGraph(t, "A holds R\nB holds S\nA wants S")
	if !g.WouldDeadlock("B", "R") || g.WouldDeadlock("C", "R") || g.WouldDeadlock("B", "free") ||
		!g.WouldDeadlock("B", "S") {
		t.Error("EDEADLK is given where it should not be, or not where it should")
	}
}

func TestReadTraceRejectsMalformedInput(t *testing.T) {
	for _, text := range []string{"", "A holds", "A has R", "A holds R S", "A holds R\nB holds R"} {
		_, err := ReadTrace(strings.NewReader(text))
		var traceErr *trace.Error
		if !errors.As(err, &traceErr) {
			t.Errorf("%q: %v", text, err)
		}
	}
	if g := mustReadGraph(t, "A holds R\nA holds R\nA wants S\nA wants S"); len(g.Edges()) != 0 {
		t.Error(g.Edges())
	}
}

func TestWriteDOTMarksDeadlocksAndEscapesNames(t *testing.T) {
	var b bytes.Buffer
	if err := mustReadGraph(t, "A holds R\nB holds S\nA wants S\nB wants R\nC wants \"R\"").WriteDOT(&b); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`"p:A" [label="A", color=red];`, `"r:R" -> "p:A";`, `"p:A" -> "r:S" [style=dashed];`,
		`"p:C" -> "r:\"R\""`} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("%s is missing in\n%s", want, &b)
		}
	}
}

func FuzzReadTrace(f *testing.F) {
	f.Add(textbookGraph)
	f.Add("Process,Holds,Wants\nA,R,S T\nB,S,-")
	f.Fuzz(func(t *testing.T, text string) {
		g, err := ReadTrace(strings.NewReader(text))
		if err != nil {
			return
		}
		r := g.Analyse()
		if len(r.Deadlocked)+len(r.BlockedBehind) > len(g.Processes()) ||
			(len(r.Deadlocked) == 0) != (len(r.Cycles) == 0) {
			t.Fatalf("%+v", r)
		}
		if err := g.WriteDOT(&bytes.Buffer{}); err != nil {
			t.Fatal(err)
		}
		if _, err := g.SVG("fuzz").WriteTo(&bytes.Buffer{}); err != nil {
			t.Fatal(err)
		}
	})
}

func ExampleGraph_Analyse() {
	g, err := ReadTrace(strings.NewReader(textbookGraph))
	if err != nil {
		fmt.Println(err)
		return
	}
	r := g.Analyse()
	fmt.Println("deadlocked", r.Deadlocked, "behind them", r.BlockedBehind)
	// Output:
	// deadlocked [D E G] behind them [B]
}
