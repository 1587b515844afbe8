package simcmd

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"dfs/osmodel/cpu"
	"dfs/osmodel/cpu/discipline"
)

func schedInputTable(problem cpu.Problem) *problemInputTable {
	s := &problemInputTable{Columns: []problemInputColumn{
		{Name: "process", Unique: true},
		{Name: "arrival"},
		{Name: "burst"},
		{Name: "priority"},
	}}
	cell := func(times ...int64) string {
		var words []string
		for _, t := range times {
			word := problem.Decimals.Text(t)
			if _, places, _ := strings.Cut(word, "."); len(places) == 3 { // 1.125 could be read as 1125
				word += "0"
			}
			words = append(words, word)
		}
		return strings.Join(words, ",")
	}
	for _, p := range problem.Processes {
		s.Rows = append(s.Rows, []string{p.ID, cell(p.Arrival), cell(p.Bursts...), strconv.Itoa(p.Priority)})
	}
	return s
}

// addSchedScenes draws each decision of the scheduler. r is the result of the same processes and options.
func addSchedScenes(anim *solutionAnimation, processes []cpu.Process, opts cpu.Options, r cpu.Result) {
	if anim.exceedsItemLimit(len(processes), "processes") {
		return
	}
	index := map[string]int{}
	for i, p := range processes {
		index[p.ID] = i
		anim.colouredLabel(p.ID)
	}

	var lastTime int64
	_, _ = cpu.Watch(processes, opts, func(m cpu.Moment) bool { // it had no error for r
		anim.Places[m.Time] = opts.Decimals.Text(m.Time)
		s := animationScene{
			Text:   fmt.Sprintf("t = %s: %s", anim.Places[m.Time], m.Event),
			Time:   &m.Time,
			Queues: schedQueues(anim, processes, index, opts, m),
			Grid:   schedGrid(anim, r, m),
		}
		subject := strings.TrimPrefix(m.Event, "the slice of ")
		for i, p := range processes { // the longest name wins: "A 2" before "A"
			if strings.HasPrefix(subject, p.ID+" ") && (s.Row == 0 || len(p.ID) > len(processes[s.Row-1].ID)) {
				s.Row = i + 1
			}
		}
		lastTime = m.Time
		return anim.add(s)
	})

	anim.Chart = schedChart(anim, processes, r, lastTime)
	for _, l := range anim.Chart {
		anim.labelEnds(l, opts.Decimals.Text)
	}
}

// showsStanding reports whether the standing of a process tells more than the rest of its burst.
func showsStanding(opts cpu.Options) bool {
	return opts.Predict || (opts.Name != discipline.SJF && opts.Name != discipline.SRTF)
}

func formatStanding(s discipline.Standing, d cpu.Decimals) string {
	if s.Measure == "burst" || s.Measure == "vruntime" {
		s.Value /= d.Unit()
	}
	return strconv.FormatFloat(math.Round(100*s.Value)/100, 'f', -1, 64)
}

// schedQueues returns the CPU, the ready queue or one for each level, and the processes that wait for I/O.
func schedQueues(
	anim *solutionAnimation, processes []cpu.Process, index map[string]int, opts cpu.Options, m cpu.Moment,
) []sceneQueue {
	item := func(id string) sceneLabel {
		label := anim.colouredLabel(id)
		p := m.Processes[index[id]]
		label.Note = opts.Decimals.Text(p.Left) + " left"
		if p.Measure != "" && p.Measure != "level" && showsStanding(opts) {
			label.Note = p.Measure + " " + formatStanding(p.Standing, opts.Decimals)
		}
		return label
	}

	onCPU := anim.newQueue("running")
	if m.Running != "" {
		onCPU.Items = []sceneLabel{item(m.Running)}
	}

	ready := []sceneQueue{anim.newQueue("ready")}
	if opts.Name == discipline.MLFQ {
		ready = nil
		for level := range min(opts.Levels, 8) {
			ready = append(ready, anim.newQueue(fmt.Sprintf("level %d", level)))
		}
	}

	for _, id := range m.Ready {
		level := 0
		if opts.Name == discipline.MLFQ {
			level = int(m.Processes[index[id]].Value)
		}
		for len(ready) <= level {
			ready = append(ready, anim.newQueue(fmt.Sprintf("level %d", len(ready))))
		}
		ready[level].Items = append(ready[level].Items, item(id))
	}

	queues := append([]sceneQueue{onCPU}, ready...)
	if slices.ContainsFunc(processes, func(p cpu.Process) bool { return len(p.Bursts) > 1 }) {
		ioQueue := anim.newQueue("I/O")
		for i, p := range m.Processes {
			if p.State == cpu.InIO {
				ioQueue.Items = append(ioQueue.Items, anim.colouredLabel(processes[i].ID))
			}
		}
		queues = append(queues, ioQueue)
	}
	return queues
}

// schedGrid lists the processes. The times of a process appear when it is done.
func schedGrid(anim *solutionAnimation, r cpu.Result, m cpu.Moment) *sceneGrid {
	g := &sceneGrid{Heads: []string{"process", "state", "left", "completion", "turnaround", "waiting", "response"}}
	for i, p := range m.Processes {
		t := r.Processes[i]
		state := sceneLabel{
			Text: string(p.State),
			Tone: map[cpu.State]colourTone{
				cpu.Coming:  toneFaint,
				cpu.Running: toneChanged,
				cpu.InIO:    toneWarn,
				cpu.Done:    toneGood,
			}[p.State],
		}
		if p.Measure == "level" {
			state.Note = "level " + formatStanding(p.Standing, r.Decimals)
		}
		row := []sceneLabel{anim.colouredLabel(t.ID), state, {Text: r.Decimals.Text(p.Left)}}
		for _, n := range []int64{t.Completion, t.Turnaround, t.Waiting, t.Response} {
			row = append(row, sceneLabel{})
			if p.State == cpu.Done {
				row[len(row)-1].Text = r.Decimals.Text(n)
			}
		}
		g.Rows = append(g.Rows, row)
	}
	return g
}

var pauseLabels = map[cpu.Kind]sceneLabel{
	cpu.Idle:   {Text: "idle", Tone: toneFaint},
	cpu.Switch: {Text: "switch", Tone: toneWarn},
}

// schedChart returns the Gantt chart until the time end, and a lane for the I/O of each process that has any.
func schedChart(anim *solutionAnimation, processes []cpu.Process, r cpu.Result, end int64) []sceneLane {
	segments := func(spans []cpu.Span, onlyID string) (list []chartLaneSegment) {
		for _, s := range spans {
			if s.Start >= end || (onlyID != "" && s.ID != onlyID) {
				continue
			}
			m := pauseLabels[s.Kind]
			if s.ID != "" {
				m = anim.colouredLabel(s.ID)
			}
			list = append(list, chartLaneSegment{m, s.Start, min(s.End, end)})
		}
		return list
	}

	chart := []sceneLane{{"CPU", append([]chartLaneSegment{}, segments(r.Gantt, "")...)}}
	for _, p := range processes {
		if ioSegments := segments(r.Away, p.ID); ioSegments != nil {
			chart = append(chart, sceneLane{"I/O of " + p.ID, ioSegments})
		}
	}
	return chart
}
