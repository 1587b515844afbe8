package simcmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"dfs/cmd/internal/cli/human"
	"dfs/osmodel/cpu"
	"dfs/osmodel/cpu/discipline"
	"dfs/osmodel/draw"
)

// schedFlagDisciplines lists the disciplines that have a flag. For others the flag is a usage error.
var schedFlagDisciplines = map[string][]discipline.Name{
	"quantum": {discipline.RR, discipline.Priority, discipline.MLFQ, discipline.Lottery, discipline.Stride,
		discipline.CFS, discipline.EEVDF},
	"priority-quantum": {discipline.Priority},
	"lower-first":      {discipline.Priority},
	"preemptive":       {discipline.Priority},
	"aging":            {discipline.Priority},
	"levels":           {discipline.MLFQ},
	"allotment":        {discipline.MLFQ},
	"boost":            {discipline.MLFQ},
	"latency":          {discipline.CFS},
	"granularity":      {discipline.CFS},
	"predict":          {discipline.SJF, discipline.SRTF},
}

func schedSimulator() simulator {
	return simulator{
		kind:  "sched",
		short: "schedule processes on one CPU",
		long: `Simulate the scheduling of processes on one CPU.

Each line of the trace is:
  ID ARRIVAL BURST [PRIORITY]

Times are in ticks and may be fractional, as in 0.4. A BURST with I/O is CPU,I/O,CPU, as in 3,10,2. The highest
PRIORITY runs first, or the lowest with --lower-first. For lottery and stride, PRIORITY is the number of tickets, and
for cfs and eevdf the nice value. A header such as "PID,BT,AT" may name the columns; without an ARRIVAL column, all
processes arrive at 0. Times may have a unit, as in --quantum 4ms, if all have the same.

Ties go to the earlier arrival, then to the earlier line. A process that arrives at the moment of a preemption enters
the ready queue before the preempted one. The priority discipline preempts only with --preemptive, and ages only with
--aging.

With --compare, equal priorities take turns only if you set --priority-quantum, or --quantum together with
--discipline priority.`,
		addFlags: func(f *pflag.FlagSet) {
			human.Discipline.Flag(f, "discipline", "fcfs", "fcfs|sjf|srtf|priority|rr|mlfq|lottery|stride|cfs|eevdf")
			f.Float64("quantum", 1, "time slice in ticks; priority: round robin among equals; cfs: a fixed slice")
			f.Float64("priority-quantum", 0, "priority: the same as --quantum, but for no other discipline")
			f.Bool("lower-first", false, "priority: the lower number runs first")
			f.Bool("preemptive", false, "priority: a higher-priority arrival preempts the running process")
			f.Float64("aging", 0, "priority: raise a process by one step after every N ticks of waiting")
			f.Int("levels", 3, "mlfq: number of queues")
			f.Float64("allotment", 0, "mlfq: ticks on a level before a process moves down (default the quantum)")
			f.Float64("boost", 0, "mlfq: move all processes to the top level every N ticks (default never)")
			f.Float64("latency", 48, "cfs: ticks in which every process runs once")
			f.Float64("granularity", 6, "cfs: the shortest slice")
			f.Bool("predict", false, "sjf, srtf: predict bursts by exponential averaging instead of knowing them")
			f.Float64("switch-cost", 0, "ticks per context switch")
			f.Bool("compare", false, "run every discipline and compare the results")
			acceptTimeUnits(f)
			human.CountBy(strings.TrimSpace).ApplyTo(f, timeFlags...)
		},
		traceFlags: traceFlagRules{
			settings: []string{"discipline", "quantum", "priority-quantum", "lower-first", "preemptive", "aging",
				"levels", "allotment", "boost", "latency", "granularity", "predict", "switch-cost", "compare", "seed"},
			algorithm: "discipline",
			applies: func(setting, name string) bool {
				if setting == "seed" {
					return discipline.Name(name) == discipline.Lottery
				}
				return ownedBy(schedFlagDisciplines)(setting, name)
			},
			ofProblem: []string{"switch-cost", "compare"},
		},
		solve: solveSched,
	}
}

// schedResult is the result of sim sched.
type schedResult struct {
	Schema      int                 `json:"schema"`
	Discipline  string              `json:"discipline"`
	Processes   []schedProcessTimes `json:"processes"`
	Mean        schedMeanTimes      `json:"mean"`
	Gantt       []ganttSlice        `json:"gantt"`
	Makespan    json.Number         `json:"makespan"`
	Switches    int                 `json:"switches"`
	Throughput  float64             `json:"throughput"`
	Utilisation float64             `json:"utilisation"`
}

type schedProcessTimes struct {
	ID         string      `json:"id"`
	Waiting    json.Number `json:"waiting"`
	Turnaround json.Number `json:"turnaround"`
	Response   json.Number `json:"response"`
	Completion json.Number `json:"completion"`
}

type schedMeanTimes struct {
	Waiting    float64 `json:"waiting"`
	Turnaround float64 `json:"turnaround"`
	Response   float64 `json:"response"`
}

type ganttSlice struct {
	ID    string      `json:"id"`
	Start json.Number `json:"start"`
	End   json.Number `json:"end"`
	CPU   int         `json:"cpu,omitempty"` // from 0 on
}

func newSchedResult(n discipline.Name, r cpu.Result) schedResult {
	time := func(ticks int64) json.Number { return json.Number(r.Decimals.Text(ticks)) }
	d := schedResult{
		Schema:      1,
		Discipline:  string(n),
		Mean:        schedMeanTimes(r.Mean),
		Makespan:    time(r.Makespan),
		Switches:    r.Switches,
		Throughput:  r.Throughput,
		Utilisation: r.Utilisation,
		Gantt:       []ganttSlice{},
	}
	for _, p := range r.Processes {
		d.Processes = append(d.Processes,
			schedProcessTimes{p.ID, time(p.Waiting), time(p.Turnaround), time(p.Response), time(p.Completion)})
	}
	for _, s := range r.Gantt {
		if s.Kind == cpu.Run {
			d.Gantt = append(d.Gantt, ganttSlice{s.ID, time(s.Start), time(s.End), s.CPU})
		}
	}
	return d
}

// parseSchedOptions reads the flags.
func parseSchedOptions(flags *pflag.FlagSet, d cpu.Decimals) (opts cpu.Options, err error) {
	name, _ := flags.GetString("discipline")
	opts.Name = discipline.Name(name)
	opts.Decimals = d
	if !slices.Contains(discipline.Names, opts.Name) {
		return opts, fmt.Errorf("unknown discipline %q, want one of %v", name, discipline.Names)
	}

	compare, _ := flags.GetBool("compare")
	flags.Visit(func(flag *pflag.Flag) {
		if owners, ok := schedFlagDisciplines[flag.Name]; ok && !compare && !slices.Contains(owners, opts.Name) {
			err = cmp.Or(err, fmt.Errorf("--%s does not apply to %s", flag.Name, opts.Name))
		}
	})
	if flags.Changed("seed") && (flags.Changed("trace") || flags.Changed("exercise")) &&
		opts.Name != discipline.Lottery &&
		!compare {
		err = cmp.Or(err, fmt.Errorf("--seed applies to a given problem only with lottery, not with %s", opts.Name))
	}

	if (opts.Name != discipline.Priority && opts.Name != discipline.CFS) || flags.Changed("quantum") {
		opts.Quantum = flagTicks(flags, "quantum", d)
	}
	if opts.Name == discipline.Priority && flags.Changed("priority-quantum") && !compare {
		opts.Quantum = flagTicks(flags, "priority-quantum", d)
	}
	opts.LowerFirst, _ = flags.GetBool("lower-first")
	opts.Preemptive, _ = flags.GetBool("preemptive")
	opts.Aging = flagTicks(flags, "aging", d)
	opts.Levels, _ = flags.GetInt("levels")
	if opts.Levels < 1 {
		err = cmp.Or(err, fmt.Errorf("--levels %d: at least 1", opts.Levels))
	}

	opts.Allotment = flagTicks(flags, "allotment", d)
	opts.Boost = flagTicks(flags, "boost", d)
	opts.Latency = flagTicks(flags, "latency", d)
	opts.Granularity = flagTicks(flags, "granularity", d)
	opts.Predict, _ = flags.GetBool("predict")
	opts.SwitchCost = flagTicks(flags, "switch-cost", d)
	opts.Seed, _ = flags.GetUint64("seed")
	opts.Trace, _ = flags.GetBool("step")
	if opts.Trace && compare {
		err = cmp.Or(err, fmt.Errorf("--step cannot be combined with --compare"))
	}
	return opts, err
}

func solveSched(flags *pflag.FlagSet, text string) (*simulationOutput, error) {
	if err := checkTimeUnits(flags, text); err != nil {
		return nil, err
	}

	minDecimals, err := flagDecimals(flags)
	if err != nil {
		return nil, err
	}
	p, err := cpu.ReadProblem(strings.NewReader(text), minDecimals)
	if err != nil {
		return nil, err
	}

	opts, err := parseSchedOptions(flags, p.Decimals)
	if err != nil {
		return nil, err
	}

	var s *simulationOutput
	if compare, _ := flags.GetBool("compare"); compare {
		s, err = compareSched(p.Processes, opts, flags)
	} else {
		s, err = solveOneDiscipline(p.Processes, opts)
	}
	if err != nil {
		return nil, err
	}
	s.notes = append(p.Notes, lookalikeNotes("processes", p.Processes, func(p cpu.Process) string { return p.ID })...)
	s.inputTable = func() *problemInputTable { return schedInputTable(p) }
	return s, nil
}

// solveOneDiscipline runs one discipline.
func solveOneDiscipline(processes []cpu.Process, opts cpu.Options) (*simulationOutput, error) {
	r, err := cpu.Simulate(processes, opts)
	if err != nil {
		return nil, err
	}

	title := schedTitle(opts)
	var waits []string
	for _, p := range r.Processes {
		waits = append(waits, opts.Decimals.Text(p.Waiting))
	}

	return &simulationOutput{
		jsonDoc:     newSchedResult(opts.Name, r),
		writeText:   func(w io.Writer) { writeSchedResult(w, title, r) },
		writeChart:  func(w io.Writer) { _ = r.WriteGantt(w, chartWidth) },
		drawPicture: func() *draw.Picture { return r.SVG(title) },
		stepCount:   len(r.Steps),
		writeStep:   func(w io.Writer, i int) { writeSchedStep(w, r, i) },
		addScenes:   func(anim *solutionAnimation) { addSchedScenes(anim, processes, opts, r) },
		question: fmt.Sprintf("Discipline %s. How long does each process wait, in the order of the trace "+
			"(or: what is the mean)?\n"+
			"Answer with numbers, separated by commas.", title),
		expectedAnswer: strings.Join(waits, ",") + ", mean " + strconv.FormatFloat(r.Mean.Waiting, 'g', 6, 64),
		checkAnswer: func(answer string) bool {
			if slices.EqualFunc(splitAnswer(answer), waits, sameNumber) {
				return true
			}
			if len(waits) != 2 { // with two processes, "5,7" is a list
				answer = strings.Replace(answer, ",", ".", 1)
			}
			return statesNumber(answer, r.Mean.Waiting)
		},
	}, nil
}

// sameNumber reports whether two words are the same number, such as 7 and 7.0.
func sameNumber(a, b string) bool {
	x, errA := strconv.ParseFloat(a, 64)
	y, errB := strconv.ParseFloat(b, 64)
	return errA == nil && errB == nil && x == y
}

// schedTitle names the discipline with everything that decides the schedule, so that a quiz can be answered.
func schedTitle(opts cpu.Options) string {
	title := string(opts.Name)
	appendTime := func(what string, n int64) {
		if n > 0 {
			title += fmt.Sprintf(", %s %s", what, opts.Decimals.Text(n))
		}
	}

	if slices.Contains(schedFlagDisciplines["quantum"], opts.Name) {
		appendTime("quantum", opts.Quantum)
	}
	switch opts.Name {
	case discipline.Priority:
		title += map[bool]string{false: ", higher number first", true: ", lower number first"}[opts.LowerFirst]
		if opts.Preemptive {
			title += ", preemptive"
		}
		appendTime("aging every", opts.Aging)
	case discipline.MLFQ:
		title += fmt.Sprintf(", levels %d", opts.Levels)
		appendTime("allotment", cmp.Or(opts.Allotment, opts.Quantum))
		appendTime("boost every", opts.Boost)
	case discipline.CFS:
		if opts.Quantum == 0 {
			appendTime("latency", opts.Latency)
			appendTime("granularity", opts.Granularity)
		}
	case discipline.Lottery:
		title += fmt.Sprintf(", seed %d", opts.Seed)
	}

	if opts.Predict {
		title += ", bursts predicted"
	}
	appendTime("switch cost", opts.SwitchCost)
	return title
}

func writeSchedResult(w io.Writer, title string, r cpu.Result) {
	fmt.Fprintf(w, "%s: mean waiting %.4g, turnaround %.4g, response %.4g\n", title, r.Mean.Waiting, r.Mean.Turnaround,
		r.Mean.Response)
	fmt.Fprintln(w, "ID\tWAITING\tTURNAROUND\tRESPONSE\tCOMPLETION")
	time := r.Decimals.Text
	for _, p := range r.Processes {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", p.ID, time(p.Waiting), time(p.Turnaround), time(p.Response),
			time(p.Completion))
	}
	fmt.Fprintf(w, "throughput %.4g a tick, CPU busy %.1f%%, %d switches in %s ticks\n", r.Throughput,
		100*r.Utilisation, r.Switches, time(r.Makespan))
}

func writeSchedStep(w io.Writer, r cpu.Result, i int) {
	s := r.Steps[i]
	fmt.Fprintf(w, "t = %s: %s\n", r.Decimals.Text(s.Time), s.Event)
	fmt.Fprintf(w, "CPU:   %s\nready: %s\n", cmp.Or(s.Running, "-"), cmp.Or(strings.Join(s.Ready, " "), "-"))

	part := cpu.Result{Decimals: r.Decimals}
	for _, g := range r.Gantt {
		if g.Start >= s.Time {
			break
		}
		g.End = min(g.End, s.Time)
		part.Gantt = append(part.Gantt, g)
	}
	if len(part.Gantt) > 0 {
		part.Makespan = s.Time - part.Gantt[0].Start
		// the chart grows from step to step
		_ = part.WriteGantt(w, int(chartWidth*float64(part.Makespan)/float64(r.Makespan)))
	}
}

// SchedulerComparison is the JSON document of a comparison of disciplines.
type SchedulerComparison struct {
	Schema      int           `json:"schema"`
	CPUs        int           `json:"cpus"`
	Disciplines []schedResult `json:"disciplines"`
}

// NewSchedulerComparison returns the document of c. It fails if no discipline could run the processes.
func NewSchedulerComparison(c cpu.Comparison, opts cpu.Options) (SchedulerComparison, error) {
	doc := SchedulerComparison{Schema: 1, CPUs: max(opts.CPUs, 1)}
	if len(c.Entries) == 0 {
		return doc, fmt.Errorf("no discipline can run this: %w", errors.Join(c.Skipped...))
	}
	for _, e := range c.Entries {
		doc.Disciplines = append(doc.Disciplines, newSchedResult(e.Name, e.Result))
	}
	return doc, nil
}

// DrawComparison returns the picture of c.
func DrawComparison(c cpu.Comparison, opts cpu.Options) *draw.Picture {
	return c.SVG(fmt.Sprintf("every discipline, quantum %s where there is one",
		opts.Decimals.Text(max(opts.Quantum, 1))))
}

// compareSched runs every discipline for which the priorities of the trace are valid. Each gets the result that it has
// alone, so priority and cfs have a quantum only if one was given for them.
func compareSched(processes []cpu.Process, opts cpu.Options, flags *pflag.FlagSet) (*simulationOutput, error) {
	opts.Quantum = flagTicks(flags, "quantum", opts.Decimals)
	priorityQuantum := flagTicks(flags, "priority-quantum", opts.Decimals)
	c := cpu.CompareWith(processes, func(n discipline.Name) cpu.Options {
		own := opts
		switch {
		case n == discipline.Priority:
			own.Quantum = priorityQuantum
		case n == discipline.CFS && !flags.Changed("quantum"):
			own.Quantum = 0
		}
		return own
	})
	doc, err := NewSchedulerComparison(c, opts)
	if err != nil {
		return nil, err
	}

	names, waiting := c.Best()
	var best []string
	for _, n := range names {
		best = append(best, string(n))
	}
	workload := ""
	if opts.CPUs > 0 {
		workload = fmt.Sprintf("%d processes on %d CPUs, ", len(processes), opts.CPUs)
	}

	return &simulationOutput{
		jsonDoc: doc,
		writeText: func(w io.Writer) {
			fmt.Fprintf(w, "least mean waiting: %.4g, by %s\n", waiting, strings.Join(best, ", "))
			_ = c.WriteTable(w)
			fmt.Fprintf(w, "%squantum %s where there is one\n", workload, opts.Decimals.Text(opts.Quantum))
			if priorityQuantum > 0 {
				fmt.Fprintf(w, "equal priorities take turns, with quantum %s\n", opts.Decimals.Text(priorityQuantum))
			}
			for _, err := range c.Skipped {
				fmt.Fprintf(w, "not run: %v\n", err)
			}
		},
		writeChart: func(w io.Writer) {
			for _, e := range c.Entries {
				fmt.Fprintln(w, e.Name)
				_ = e.Result.WriteGantt(w, chartWidth)
			}
		},
		drawPicture:    func() *draw.Picture { return DrawComparison(c, opts) },
		question:       "Which discipline has the least mean waiting time?",
		expectedAnswer: strings.Join(best, " or "),
		checkAnswer: func(answer string) bool {
			given := splitAnswer(strings.ToLower(answer))
			return len(given) > 0 && !slices.ContainsFunc(given, func(n string) bool {
				return !slices.Contains(best, n)
			})
		},
	}, nil
}
