package main

import (
	"fmt"
	"os"
	"strings"
	"time"

	"dfs/integration/bench/spent"
)

// repeatFor calls step for the given time, and returns the number of calls.
func repeatFor(span time.Duration, step func(int)) (done int) {
	for start := time.Now(); time.Since(start) < span; done++ {
		step(done)
	}
	return done
}

// processorTime returns the time of the processes that a variable lists, with their descendants.
func processorTime(variable string) time.Duration {
	return spent.WithDescendants(strings.Fields(os.Getenv(variable)))
}

// awaitQuiet returns when the servers have done the work that calls have left behind. Some of that work begins only
// after a pause, so the first step does not count as quiet.
func awaitQuiet() {
	const step, stepsMax = 500 * time.Millisecond, 20
	time.Sleep(step)
	for range stepsMax {
		before := processorTime("PIDS")
		time.Sleep(step)
		if processorTime("PIDS")-before < step/5 {
			return
		}
	}
}

// measureWork prints the rate of the calls that work makes. It also prints the processor time for each call, until the
// servers are quiet: that of PIDS, and that of FOLLOWER.
func measureWork(name string, work func() (calls int)) {
	all := processorTime("PIDS")
	follower := processorTime("FOLLOWER")
	start := time.Now()
	calls := float64(work())
	fmt.Printf("%s %.1f op/s\n", name, calls/time.Since(start).Seconds())

	awaitQuiet()
	printSince := func(variable, suffix string, before time.Duration) {
		if os.Getenv(variable) != "" {
			fmt.Printf("%s_%s %.1f us\n", name, suffix, float64((processorTime(variable)-before).Microseconds())/calls)
		}
	}
	printSince("PIDS", "cpu", all)
	printSince("FOLLOWER", "follower_cpu", follower)
}
