package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"time"
)

// cost is the time of a stage or a test.
type cost struct {
	name string
	time time.Duration
}

// costs records where the time of a run went.
type costs struct {
	began  time.Time
	busy   time.Duration // of the machine, at the beginning
	stages []cost        // processor time
	tests  []cost        // time on the clock
}

// spend adds processor time to a stage.
func (c *costs) spend(stage string, d time.Duration) {
	if i := slices.IndexFunc(c.stages, func(s cost) bool { return s.name == stage }); i >= 0 {
		c.stages[i].time += d
	} else {
		c.stages = append(c.stages, cost{stage, d})
	}
}

func (c *costs) print(out io.Writer) {
	list := func(title string, all []cost) {
		if len(all) > 0 {
			fmt.Fprintln(out, title)
		}
		for _, s := range all {
			fmt.Fprintf(out, "%7.0f s  %s\n", s.time.Seconds(), s.name)
		}
	}
	slices.SortFunc(c.tests, func(a, b cost) int { return cmp.Compare(b.time, a.time) })
	list("slowest tests:", c.tests[:min(len(c.tests), 10)])
	rest := machineBusy() - c.busy
	for _, s := range c.stages {
		rest -= s.time
	}
	if rest > 0 {
		c.spend("killed daemons, and all else on this machine", rest)
	}
	list(fmt.Sprintf("processor time in %s, with compiling:", time.Since(c.began).Round(time.Second)), c.stages)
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
	const tick = 10 * time.Millisecond
	var user, nice, system time.Duration
	text, _ := os.ReadFile("/proc/stat")
	if _, err := fmt.Sscanf(string(text), "cpu %d %d %d", &user, &nice, &system); err != nil {
		return 0
	}
	return (user + nice + system) * tick
}
