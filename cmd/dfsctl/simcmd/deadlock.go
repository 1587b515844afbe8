package simcmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"dfs/cmd/internal/cli/human"
	"dfs/osmodel/banker"
	"dfs/osmodel/draw"
	"dfs/osmodel/trace"
	"dfs/osmodel/waitfor"
)

func deadlockSimulator() simulator {
	return simulator{
		kind:  "deadlock",
		short: "find deadlocked processes, and those that only wait",
		long: `Find the cycles in a wait-for graph.

Each line of the trace is one of:
  PROCESS holds RESOURCE
  PROCESS wants RESOURCE

By default, each resource has one instance. A process waits for the holders of all resources that it wants, and never
for a free resource. A process that waits for a deadlocked one without being on a cycle is blocked behind it.

"RESOURCE has N" gives a resource several instances. holds and wants may then end with a count, and the matrix method
applies: a process that holds something and cannot finish is deadlocked. The trace may also be a table with the
columns Allocation, Request and Available.

--chase P lets P detect its own deadlock by edge chasing. --prevent shows how a rule treats each request; processes
named earlier in the trace are older.`,
		addFlags: func(f *pflag.FlagSet) {
			f.Bool("dot", false, "print the graph in Graphviz format")
			f.String("chase", "", "process that probes for its own deadlock (Chandy-Misra-Haas)")
			human.Choice("wait-die", "wound-wait").Flag(f, "prevent", "",
				"wait-die|wound-wait: show what this rule does with each request")
		},
		traceFlags: traceFlagRules{settings: []string{"chase", "prevent"}},
		solve:      solveDeadlock,
	}
}

type deadlockResult struct {
	Schema        int                       `json:"schema"`
	Deadlocked    []string                  `json:"deadlocked"`
	BlockedBehind []string                  `json:"blocked_behind"`
	Cycles        [][]string                `json:"cycles"`
	Waits         []waitEdge                `json:"waits"`
	Victims       []string                  `json:"victims"` // processes to end
	Chase         *edgeChasingResult        `json:"chase,omitempty"`
	Prevention    *deadlockPreventionResult `json:"prevention,omitempty"`
}

// deadlockPreventionResult is the result of --prevent.
type deadlockPreventionResult struct {
	Rule       string                 `json:"rule"`
	Meetings   []waitDieWoundDecision `json:"meetings"`
	RolledBack []string               `json:"rolled_back"`
}

type waitDieWoundDecision struct {
	Process  string  `json:"process"`
	Resource string  `json:"resource"`
	Holder   *string `json:"holder"`  // null if the resource was free
	Outcome  string  `json:"outcome"` // takes, wait, die, wound
}

// edgeChasingResult is the result of --chase.
type edgeChasingResult struct {
	Initiator string             `json:"initiator"`
	Probes    []edgeChasingProbe `json:"probes"` // in the order of delivery
	Declared  bool               `json:"declared"`
}

type edgeChasingProbe struct {
	Initiator string `json:"initiator"`
	From      string `json:"from"`
	To        string `json:"to"`
}

type waitEdge struct {
	From     string `json:"from"`
	To       string `json:"to"`
	Resource string `json:"resource"`
}

func newDeadlockResult(g *waitfor.Graph) deadlockResult {
	r := g.Analyse()
	d := deadlockResult{
		Schema:        1,
		Deadlocked:    nonNil(r.Deadlocked),
		BlockedBehind: nonNil(r.BlockedBehind),
		Cycles:        r.Cycles,
		Waits:         []waitEdge{},
		Victims:       nonNil(g.Victims()),
	}
	if d.Cycles == nil {
		d.Cycles = [][]string{}
	}
	for _, e := range g.Edges() {
		d.Waits = append(d.Waits, waitEdge{e.From, e.To, e.Over})
	}
	return d
}

func solveDeadlock(flags *pflag.FlagSet, text string) (*simulationOutput, error) {
	facts, err := banker.TableFacts(text)
	if err != nil {
		return nil, err
	}
	if facts != nil {
		var plain strings.Builder
		for _, l := range facts {
			fmt.Fprintln(&plain, l)
		}
		return solveInstances(flags, plain.String())
	}

	lines, err := waitfor.Lines(strings.NewReader(text))
	if err != nil {
		return nil, err
	}

	// A count or a line with "has" means resources with several instances, which need the matrix method.
	if slices.ContainsFunc(lines, func(l trace.Line) bool {
		return len(l.Words) == 4 || (len(l.Words) > 1 && l.Words[1] == "has")
	}) {
		return solveInstances(flags, text)
	}

	g, err := waitfor.ReadTrace(strings.NewReader(text))
	if err != nil {
		return nil, err
	}

	doc := newDeadlockResult(g)
	if flags.Changed("chase") {
		initiator, _ := flags.GetString("chase")
		doc.Chase, err = runChase(g, initiator)
		if err != nil {
			return nil, err
		}
	}

	show := writeDeadlockResult
	if flags.Changed("prevent") {
		rule, _ := flags.GetString("prevent")
		doc.Prevention, err = runPrevention(g, rule)
		if err != nil {
			return nil, err
		}
	}

	dot, _ := flags.GetBool("dot")
	if dot {
		show = func(w io.Writer, _ deadlockResult) { _ = g.WriteDOT(w) }
	}

	return &simulationOutput{
		notes:       factNotes(lines),
		jsonDoc:     doc,
		writeText:   func(w io.Writer) { show(w, doc) },
		textOnly:    dot,
		writeChart:  func(w io.Writer) { writeWaitEdges(w, doc) },
		drawPicture: func() *draw.Picture { return g.SVG("wait-for graph") },
		inputTable:  func() *problemInputTable { return deadlockInputTable(lines) },
		addScenes:   func(anim *solutionAnimation) { addDeadlockScenes(anim, lines, g, doc) },
		stepCount:   len(lines),
		writeStep: func(w io.Writer, i int) {
			var part strings.Builder
			for _, l := range lines[:i+1] {
				fmt.Fprintln(&part, l)
			}
			fmt.Fprintln(w, lines[i])
			if g, err := waitfor.ReadTrace(strings.NewReader(part.String())); err == nil {
				writeWaitEdges(w, newDeadlockResult(g))
				writeDeadlockResult(w, newDeadlockResult(g))
			}
		},
		question:       deadlockQuestion,
		expectedAnswer: cmp.Or(strings.Join(doc.Deadlocked, ","), "none"),
		checkAnswer:    expectNames(doc.Deadlocked),
	}, nil
}

const deadlockQuestion = "Which processes are deadlocked? Answer with their names, separated by commas, or with: none"

// expectNames returns a check for answers with exactly these names in any order, or "none" if there are none.
func expectNames(want []string) func(string) bool {
	return func(answer string) bool {
		got := splitAnswer(answer)
		if len(got) == 1 && strings.EqualFold(got[0], "none") && len(want) == 0 {
			return true
		}
		slices.Sort(got)
		return len(got) > 0 && slices.Equal(slices.Compact(got), slices.Sorted(slices.Values(want)))
	}
}

// runChase lets a process send probes along the waits of g until all are delivered.
func runChase(g *waitfor.Graph, initiator string) (*edgeChasingResult, error) {
	if !slices.Contains(g.Processes(), initiator) {
		return nil, fmt.Errorf("--chase %s: no such process in the trace", initiator)
	}

	sites := waitfor.NewSites()
	for _, e := range g.Edges() {
		sites.Wait(e.From, e.To)
	}
	sites.Chase(initiator)

	d := &edgeChasingResult{Initiator: initiator, Probes: []edgeChasingProbe{}}
	for _, p := range sites.Run() {
		d.Probes = append(d.Probes, edgeChasingProbe{p.Initiator, p.From, p.To})
	}
	d.Declared = slices.Contains(sites.Declared(), initiator)
	return d, nil
}

// preventionRules are the values of --prevent.
var preventionRules = map[string]func(a, b waitfor.Stamp) waitfor.Verdict{
	"wait-die":   waitfor.WaitDie,
	"wound-wait": waitfor.WoundWait,
}

// runPrevention carries out the requests of g under a rule.
func runPrevention(g *waitfor.Graph, rule string) (*deadlockPreventionResult, error) {
	if preventionRules[rule] == nil {
		return nil, fmt.Errorf("--prevent %s: wait-die or wound-wait", rule)
	}

	p := g.Prevent(preventionRules[rule])
	d := &deadlockPreventionResult{Rule: rule, Meetings: []waitDieWoundDecision{}, RolledBack: nonNil(p.RolledBack)}
	for _, m := range p.Meetings {
		decision := waitDieWoundDecision{
			Process:  m.Process,
			Resource: m.Resource,
			Outcome:  cmp.Or(string(m.Verdict), "takes"),
		}
		if m.Holder != "" {
			decision.Holder = &m.Holder
		}
		d.Meetings = append(d.Meetings, decision)
	}
	return d, nil
}

func writeWaitEdges(w io.Writer, d deadlockResult) {
	for _, e := range d.Waits {
		mark := ""
		if slices.Contains(d.Deadlocked, e.From) && slices.Contains(d.Deadlocked, e.To) {
			mark = " *"
		}
		fmt.Fprintf(w, "%s --%s--> %s%s\n", e.From, e.Resource, e.To, mark)
	}
}

func writeDeadlockResult(w io.Writer, d deadlockResult) {
	defer func() {
		writeChaseResult(w, d.Chase)
		writePreventionResult(w, d.Prevention)
	}()
	if len(d.Deadlocked) == 0 {
		fmt.Fprintln(w, "no deadlock")
		return
	}
	fmt.Fprintf(w, "deadlocked: %s\n", strings.Join(d.Deadlocked, ", "))
	for _, c := range d.Cycles {
		fmt.Fprintf(w, "cycle: %s -> %s\n", strings.Join(c, " -> "), c[0])
	}
	if len(d.BlockedBehind) > 0 {
		fmt.Fprintf(w, "blocked behind them: %s\n", strings.Join(d.BlockedBehind, ", "))
	}
	fmt.Fprintf(w, "to break it, end %s\n", strings.Join(d.Victims, ", "))
}

func writeChaseResult(w io.Writer, d *edgeChasingResult) {
	if d == nil {
		return
	}
	for _, p := range d.Probes {
		fmt.Fprintf(w, "probe (%s, %s, %s)\n", p.Initiator, p.From, p.To)
	}
	if d.Declared {
		fmt.Fprintf(w, "a probe came back: %s is deadlocked\n", d.Initiator)
	} else {
		fmt.Fprintf(w, "no probe came back: %s is on no cycle\n", d.Initiator)
	}
}

func writePreventionResult(w io.Writer, d *deadlockPreventionResult) {
	if d == nil {
		return
	}
	fmt.Fprintf(w, "%s:\n", d.Rule)
	for _, m := range d.Meetings {
		fmt.Fprintln(w, m)
	}
	if len(d.RolledBack) == 0 {
		fmt.Fprintln(w, "nobody is rolled back")
	}
}

func (d waitDieWoundDecision) String() string {
	switch waitfor.Verdict(d.Outcome) {
	case waitfor.Wait:
		return fmt.Sprintf("%s waits for %s, which %s holds", d.Process, d.Resource, *d.Holder)
	case waitfor.Die:
		return fmt.Sprintf("%s wants %s, which the older %s holds: %[1]s is rolled back", d.Process, d.Resource,
			*d.Holder)
	case waitfor.Wound:
		return fmt.Sprintf("%s wants %s, which the younger %s holds: %[3]s is rolled back", d.Process, d.Resource,
			*d.Holder)
	}
	return fmt.Sprintf("%s takes %s", d.Process, d.Resource)
}
