package planecmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/dfsctl/simcmd"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
	"dfs/osmodel/cpu"
	"dfs/osmodel/cpu/discipline"
	"dfs/sched/control"
	"dfs/sched/plane"
)

func schedCompareCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "compare",
		Short: "replay past tasks under every discipline",
		Long: `Replay finished tasks under every scheduling discipline, and show how long they would have waited.

The simulation uses their real submission and run times, and as many CPUs as the cluster runs tasks at once. A tick is
a millisecond, and idle periods are left out. "dfsctl sim sched --compare" does the same for a trace.`,
		Args: cobra.NoArgs,
	}

	filter := control.TaskFilter{}
	svg := addHistoryFlags(c, &filter, plane.TasksRemembered)
	cpus := c.Flags().Int("cpus", 0, "CPUs that share the tasks (default: as many as the peers have slots)")
	quantum := human.Duration.Flag(c.Flags(), "quantum", "",
		"length of a time slice (default: the cluster's; longer if there were too many slices)")
	gantt := c.Flags().Bool("gantt", true,
		"draw a Gantt chart, or for many tasks the number waiting")

	c.RunE = func(c *cobra.Command, _ []string) error {
		q, err := parseOptionalDuration(*quantum)
		if err != nil {
			return err
		}
		if c.Flags().Changed("cpus") && (*cpus < 1 || *cpus > cpu.MaxCPUs) {
			return fault.New(cli.SubcommandPath(c), fault.Invalid, "--cpus %d: 1 to %d", *cpus, cpu.MaxCPUs)
		}

		tasks, err := fetchStartedTasks(c, filter)
		if err != nil {
			return err
		}

		processes := workloadOf(tasks)
		opts, err := clusterSimOptions(c, filter.Peer)
		if err != nil {
			return err
		}
		opts.CPUs = cmp.Or(*cpus, opts.CPUs)
		opts = withQuantum(opts, cmp.Or(q.Milliseconds(), opts.Quantum), processes)

		results := compareTasks(processes, opts)
		doc, err := simcmd.NewSchedulerComparison(results, opts)
		if err != nil {
			return fault.WrapKind(cli.SubcommandPath(c), fault.Invalid, err)
		}

		if *svg != "" {
			if err := simcmd.WritePicture(c, *svg, simcmd.DrawComparison(results, opts)); err != nil {
				return err
			}
		}
		err = cli.PrintResult(c, doc, func(w io.Writer) { writeDisciplines(w, results, opts) })
		if err == nil && *gantt && !cli.WantsJSON(c) {
			writeComparisonChart(c.OutOrStdout(), results, opts.CPUs, terminalWidth(c))
		}
		return err
	}
	return c
}

// compareTasks runs every discipline on processes with the priorities of tasks.
func compareTasks(processes []cpu.Process, opts cpu.Options) cpu.Comparison {
	opts.Quantum = max(opts.Quantum, 1)
	processesFor := func(n discipline.Name) []cpu.Process { return withScaledPriorities(processes, n) }
	return cpu.CompareEach(processesFor, opts)
}

// withScaledPriorities translates the priorities of tasks into tickets or nice values for the disciplines that need
// them. Tasks of higher priority get a larger share of the CPU.
func withScaledPriorities(processes []cpu.Process, n discipline.Name) []cpu.Process {
	const ticketsMax, niceMax = 10_000, 19
	var lowest, highest int64
	for _, p := range processes {
		lowest = min(lowest, int64(p.Priority))
		highest = max(highest, int64(p.Priority))
	}

	processes = slices.Clone(processes)
	for i := range processes {
		v := int64(processes[i].Priority)
		switch n {
		case discipline.Lottery, discipline.Stride:
			// at least one, unless they are scaled
			v = (v + 1 - lowest) * ticketsMax / max(ticketsMax, highest+1-lowest)
		case discipline.CFS, discipline.EEVDF:
			v = -v * niceMax / max(niceMax, highest, -lowest)
		}
		processes[i].Priority = int(v)
	}
	return processes
}

// slicesMax is the approximate limit of simulated time slices.
const slicesMax = 20_000

// workloadOf returns processes to simulate for tasks, in milliseconds. It leaves out times in which even a single CPU
// would be idle, because it is idle then under every discipline.
func workloadOf(tasks []control.TaskInfo) (processes []cpu.Process) {
	slices.SortStableFunc(tasks, func(a, b control.TaskInfo) int { return a.Submitted.Compare(b.Submitted) })
	firstSubmit := tasks[0].Submitted
	var idle, busyUntil int64
	for _, t := range tasks {
		p := cpu.Process{
			ID:       t.ID,
			Arrival:  t.Submitted.Sub(firstSubmit).Milliseconds() - idle,
			Bursts:   []int64{max(1, int64(t.Execution*1000))},
			Priority: int(t.Priority),
		}
		if p.Arrival > busyUntil {
			idle += p.Arrival - busyUntil
			p.Arrival = busyUntil
		}
		busyUntil = max(busyUntil, p.Arrival) + p.Bursts[0]
		processes = append(processes, p)
	}
	return processes
}

// withQuantum sets the quantum. It is longer than the given one if there would be more than slicesMax turns.
func withQuantum(opts cpu.Options, quantum int64, processes []cpu.Process) cpu.Options {
	var work int64
	for _, p := range processes {
		work += p.Bursts[0]
	}
	opts.Quantum = max(quantum, work/slicesMax)
	opts.Latency = 8 * opts.Quantum
	opts.Granularity = opts.Quantum
	return opts
}

// clusterSimOptions returns the quantum and aging of the cluster, and the number of tasks that the cluster or one peer
// runs at once.
func clusterSimOptions(c *cobra.Command, peer string) (opts cpu.Options, err error) {
	d, err := callPlane[control.Discipline](c, "sched/get", struct{}{})
	if err != nil {
		return opts, err
	}
	q, err := callPlane[control.RunQueue](c, "sched/queue", struct{}{})
	for _, p := range q.Peers {
		if peer == "" || peer == p.Peer {
			opts.CPUs += int(p.Slots)
		}
	}
	opts.CPUs = min(max(opts.CPUs, 1), cpu.MaxCPUs)
	opts.Quantum = d.Quantum.Milliseconds()
	opts.Aging = d.Aging.Milliseconds()
	return opts, err
}

// writeDisciplines writes a line for each discipline.
func writeDisciplines(w io.Writer, c cpu.Comparison, opts cpu.Options) {
	ms := func(ticks float64) string { return formatBrief(time.Duration(ticks * float64(time.Millisecond))) }
	names, least := c.Best()
	best := "all alike"
	if len(names) < len(c.Entries) {
		best = "by " + strings.Trim(fmt.Sprint(names), "[]")
	}
	fmt.Fprintf(w, "least mean waiting: %s, %s\n", ms(least), best)

	fmt.Fprintln(w, "DISCIPLINE\tWAITING\tLONGEST\tTURNAROUND\tRESPONSE\tSWITCHES")
	for _, e := range c.Entries {
		longest := int64(0)
		for _, p := range e.Result.Processes {
			longest = max(longest, p.Waiting)
		}
		m := e.Result.Mean
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%d\n", e.Name, ms(m.Waiting), ms(float64(longest)), ms(m.Turnaround),
			ms(m.Response), e.Result.Switches)
	}

	fmt.Fprintf(w, "%d tasks on %d CPUs, quantum %s where there is one\n", len(c.Entries[0].Result.Processes),
		max(opts.CPUs, 1), ms(float64(opts.Quantum)))
	for _, err := range c.Skipped {
		fmt.Fprintf(w, "not run: %v\n", err)
	}
}

// writeComparisonChart draws which task has which CPU, if these are few, and otherwise how many tasks wait.
func writeComparisonChart(w io.Writer, c cpu.Comparison, cpus, width int) {
	const nameWidth = 10 // characters before each row
	processes := c.Entries[0].Result.Processes
	if len(processes) > len(taskMarks) || cpus*len(c.Entries) > comparisonRowsMax {
		writeWaitingChart(w, c, width-nameWidth)
		return
	}
	_ = c.WriteRows(w, width-nameWidth, func(i int) byte { return taskMarks[i] })
	var legend []string
	for i, p := range processes {
		legend = append(legend, fmt.Sprintf("%c %s", taskMarks[i], cli.Printable(p.ID)))
	}
	writeWrapped(w, legend, width)
}

const comparisonRowsMax = 40

// writeWaitingChart draws a sparkline of the waiting tasks for each discipline.
func writeWaitingChart(w io.Writer, c cpu.Comparison, width int) {
	var end int64
	for _, e := range c.Entries {
		end = max(end, e.Result.Makespan)
	}

	curves := make([]sparkline, len(c.Entries))
	peak := 0.0
	for i, e := range c.Entries {
		curves[i] = newSparkline(width, end)
		firstStart := e.Result.Gantt[0].Start
		for _, p := range e.Result.Processes {
			curves[i].add(p.Completion-p.Turnaround-firstStart, p.Completion-firstStart, 1)
		}

		// A task waits from its arrival to its completion, except while it runs.
		for _, s := range e.Result.Gantt {
			if s.Kind == cpu.Run {
				curves[i].add(s.Start-firstStart, s.End-firstStart, -1)
			}
		}
		peak = max(peak, curves[i].peak())
	}

	for i, e := range c.Entries {
		fmt.Fprintf(w, "%-8s  %s\n", e.Name, curves[i].render(peak))
	}
	writeScale(w, "waiting tasks", peak, width, end)
}
