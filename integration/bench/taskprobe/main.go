// Command taskprobe measures how fast a cluster runs programs. bench.sh calls it.
//
//	taskprobe DATA [PID...]    asks the sidecar of that data directory; the processes are those of all peers
//	taskprobe -rates DATA      measures only the rates of functions in both languages
//
// It prints lines of the form "name value unit". The first figures are the times from submitting a task to having its
// result, one task after the other: for a function in a warm Starlark worker, for a new sandboxed python3, and for a
// command in a sandbox. The others are of many tasks at once: their number per second, and the processor time of each
// over all peers.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"dfs/integration/bench/spent"
	"dfs/sched/control"
)

const (
	warmUp   = 20
	starlark = 300 // number of tasks, one after the other
	python   = 100
	command  = 100
	many     = 2_000 // number of functions at once
	pythons  = 300   // the same with python3
	commands = 300   // number of commands at once
	readers  = 16    // that wait for the results of many tasks
	timeout  = 5 * time.Minute
)

func exitOnError(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "taskprobe:", err)
		os.Exit(1)
	}
}

func squareTask(runtime string, x int) control.TaskAsk {
	return control.TaskAsk{
		Name:     "square",
		Program:  []byte("def main(x):\n    return x * x\n"),
		Function: "main",
		Args:     json.RawMessage(fmt.Sprintf("[%d]", x)),
		Runtime:  runtime,
		Owner:    "bench",
		Cached:   new(bool), // no cached results
	}
}

// trueTask is the command true, which GNU parallel runs for the same measurement.
func trueTask(int) control.TaskAsk {
	return control.TaskAsk{Command: []string{"true"}, Owner: "bench", Cached: new(bool)}
}

// awaitResult waits for a task and checks that it has succeeded, with x * x if it is a function.
func awaitResult(ctx context.Context, c *control.Client, id string, x int) {
	var t control.TaskInfo
	exitOnError(c.Ask(ctx, "task/wait", control.TaskName{ID: id}, &t))
	if t.State != "done" || (t.Function != "" && string(t.Result) != fmt.Sprint(x*x)) {
		exitOnError(fmt.Errorf("task %s is %s with %s: %s", id, t.State, t.Result, t.Error))
	}
}

// measureLatency runs n tasks one after the other, and prints percentiles of their time.
func measureLatency(ctx context.Context, c *control.Client, name string, task func(int) control.TaskAsk, n int) {
	var took []time.Duration
	for i := range warmUp + n {
		began := time.Now()
		var s control.Submitted
		exitOnError(c.Ask(ctx, "task/submit", task(i), &s))
		awaitResult(ctx, c, s.IDs[0], i)
		if i >= warmUp {
			took = append(took, time.Since(began))
		}
	}
	slices.Sort(took)
	fmt.Printf("%s_p50 %.2f ms\n%s_p99 %.2f ms\n", name, milliseconds(took[n/2]), name, milliseconds(took[n*99/100]))
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// measureRate submits n tasks in one request, and prints their rate and the processor time of each.
func measureRate(
	ctx context.Context, c *control.Client, name string, task func(int) control.TaskAsk, n int, pids []string,
) {
	var b control.Batch
	for i := range n {
		b.Tasks = append(b.Tasks, control.BatchTask{TaskAsk: task(i)})
	}

	began := time.Now()
	before := spent.WithDescendants(pids)
	var s control.Submitted
	exitOnError(c.Ask(ctx, "task/batch", b, &s))
	var all sync.WaitGroup
	for first := range readers {
		all.Go(func() {
			for i := first; i < n; i += readers {
				awaitResult(ctx, c, s.IDs[i], i)
			}
		})
	}
	all.Wait()

	fmt.Printf("%srate %.0f tasks/s\n", name, float64(n)/time.Since(began).Seconds())
	if len(pids) > 0 {
		fmt.Printf("%scpu %.2f ms\n", name, milliseconds(spent.WithDescendants(pids)-before)/float64(n))
	}
}

func main() {
	onlyRates := flag.Bool("rates", false, "measure only the rates of functions")
	flag.Parse()
	if flag.NArg() == 0 {
		exitOnError(fmt.Errorf("want a data directory"))
	}

	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	c := control.NewClient(flag.Arg(0))
	pids := flag.Args()[1:]
	function := func(x int) control.TaskAsk { return squareTask("starlark", x) }
	inPython := func(x int) control.TaskAsk { return squareTask("native", x) } // a name that all releases know
	if *onlyRates {
		measureRate(ctx, c, "starlark_", function, many, pids)
		measureRate(ctx, c, "python3_", inPython, pythons, pids)
		return
	}

	measureLatency(ctx, c, "starlark", function, starlark)
	measureLatency(ctx, c, "python3", inPython, python)
	measureLatency(ctx, c, "command", trueTask, command)
	measureRate(ctx, c, "", function, many, pids)
	measureRate(ctx, c, "python3_", inPython, pythons, pids)
	measureRate(ctx, c, "command_", trueTask, commands, pids)
}
