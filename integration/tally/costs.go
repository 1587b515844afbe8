package main

import (
	"cmp"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"time"

	"github.com/prometheus/procfs"
)

// namedDuration is the time of a stage or a test.
type namedDuration struct {
	name string
	time time.Duration
}

// timeReport records where the time of a run went.
type timeReport struct {
	began  time.Time
	busy   time.Duration   // of the machine, at the beginning
	stages []namedDuration // processor time
	tests  []namedDuration // time on the clock
}

// addStageTime adds processor time to a stage.
func (r *timeReport) addStageTime(stage string, d time.Duration) {
	if i := slices.IndexFunc(r.stages, func(s namedDuration) bool { return s.name == stage }); i >= 0 {
		r.stages[i].time += d
	} else {
		r.stages = append(r.stages, namedDuration{stage, d})
	}
}

func (r *timeReport) print(out io.Writer) {
	list := func(title string, all []namedDuration) {
		if len(all) > 0 {
			fmt.Fprintln(out, title)
		}
		for _, s := range all {
			fmt.Fprintf(out, "%7.0f s  %s\n", s.time.Seconds(), s.name)
		}
	}
	slices.SortFunc(r.tests, func(a, b namedDuration) int { return cmp.Compare(b.time, a.time) })
	list("slowest tests:", r.tests[:min(len(r.tests), 10)])
	rest := machineBusy() - r.busy
	for _, s := range r.stages {
		rest -= s.time
	}
	if rest > 0 {
		r.addStageTime("killed daemons, and all else on this machine", rest)
	}
	list(fmt.Sprintf("processor time in %s, with compiling:", time.Since(r.began).Round(time.Second)), r.stages)
}

// processorTime returns the time of an ended command, and of those descendants whose parents waited for them.
func processorTime(cmd *exec.Cmd) time.Duration {
	if cmd.ProcessState == nil {
		return 0
	}
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
}

// machineBusy returns the processor time of all processes since the boot, or 0 if the system does not tell.
func machineBusy() time.Duration {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return 0
	}
	stat, _ := proc.Stat() // zero after an error
	return time.Duration((stat.CPUTotal.User + stat.CPUTotal.Nice + stat.CPUTotal.System) * float64(time.Second))
}
