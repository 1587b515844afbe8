package runner

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"
)

func TestProgramsRunAtLowPriority(t *testing.T) {
	autogroupBefore, err := os.ReadFile("/proc/self/autogroup")
	script := `test $(nice) -ge 10`
	if err == nil && len(autogroupBefore) > 0 && os.Getuid() == 0 { // other users are limited to ten changes a second
		script += ` && while grep -qv 'nice 10' /proc/self/autogroup; do sleep 0.1; done`
	}

	outcome := runJob(t, startWholeSandboxRunner(t),
		Job{Command: []string{"sh", "-c", script}, Limits: Limits{Time: time.Minute}})
	if outcome.Cause != Exited || outcome.ExitCode != 0 {
		t.Errorf("%+v", outcome)
	}
	if after, _ := os.ReadFile("/proc/self/autogroup"); string(after) != string(autogroupBefore) {
		t.Errorf("the runner's own session has changed from %q to %q", autogroupBefore, after)
	}
}

func TestMemoryInUseCountsTemporaryFiles(t *testing.T) {
	const script = `head -c 40M /dev/zero >/tmp/f; sleep 999`
	p := startJob(t, startWholeSandboxRunner(t), Job{Command: []string{"sh", "-c", script}})
	waitUntil(t, "the temporary file counts", func() bool { return p.MemoryInUse() >= 40<<20 })
	p.Kill()
	p.Wait()
}

func TestProgramGetsMaxOOMScoreButNotItsParent(t *testing.T) {
	ownScore, err := os.ReadFile("/proc/self/oom_score_adj")
	if err != nil {
		t.Fatal(err)
	}

	withAndWithoutNamespaces(t, func(t *testing.T, r *Runner) {
		// Process 1 takes its own score back after the program has started.
		const script = `cat /proc/self/oom_score_adj
			until [ "$(cat /proc/$PPID/oom_score_adj)" = $0 ]; do sleep 0.01; done`
		got, outcome := runForOutput(t, r, Job{
			Command: []string{"sh", "-c", script, strings.TrimSpace(string(ownScore))},
			Trusted: true,
		})
		if got != "1000\n" || outcome.Cause != Exited {
			t.Errorf("%q %+v", got, outcome)
		}
	})
}

func TestInterpreterWorkerGetsMaxOOMScore(t *testing.T) {
	r := startRunner(t, Options{Warm: -1})
	runJob(t, r, Job{Runtime: Starlark, Code: Code{Program: []byte("x = 1")}})

	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()
	score, err := os.ReadFile(fmt.Sprintf("/proc/%d/oom_score_adj", r.pool.idleWorkers[0].cmd.Process.Pid))
	if string(score) != "1000\n" {
		t.Errorf("%q %v", score, err)
	}
}

func TestProgramSeesRequestedCPUCount(t *testing.T) {
	numCPU := runtime.NumCPU()
	withAndWithoutNamespaces(t, func(t *testing.T, r *Runner) {
		for requested, want := range map[int]int{0: numCPU, 1: 1, numCPU + 1: numCPU} {
			got, outcome := runForOutput(t, r, Job{Command: []string{"nproc"}, CPUs: requested, Trusted: true})
			if got != fmt.Sprintln(want) {
				t.Errorf("with %d CPUs it sees %q, want %d: %+v", requested, got, want, outcome)
			}
		}
	})
}

// Under round robin, the tasks that run together change with every turn.
func TestThawedTaskLeavesTheCPUOfARunningOne(t *testing.T) {
	if runtime.NumCPU() < 2 {
		t.Skip("needs two CPUs")
	}
	withAndWithoutNamespaces(t, func(t *testing.T, r *Runner) {
		// start returns a task, and a function that asks the task for its CPUs.
		start := func() (*Process, func() string) {
			stdin, input := io.Pipe()
			output, stdout := io.Pipe()
			t.Cleanup(func() { input.Close() })
			script := "while read line; do grep Cpus_allowed_list /proc/self/status; done"
			job := Job{Command: []string{"sh", "-c", script}, CPUs: 1, Trusted: true, Stdin: stdin, Stdout: stdout}
			lines := bufio.NewReader(output)
			return startJob(t, r, job), func() string {
				fmt.Fprintln(input)
				line, _ := lines.ReadString('\n')
				return line
			}
		}

		// With more tasks than CPUs, two of them begin on the same one.
		type task struct {
			*Process
			cpus func() string
		}
		var first, second task
		for byCPU := map[string]task{}; first.Process == nil; {
			second.Process, second.cpus = start()
			cpus := second.cpus()
			first = byCPU[cpus]
			byCPU[cpus] = second
			if err := second.Freeze(); err != nil {
				t.Fatal(err)
			}
		}

		if err := errors.Join(first.Thaw(), second.Thaw()); err != nil {
			t.Fatal(err)
		}

		if a, b := first.cpus(), second.cpus(); a == b || strings.ContainsAny(a+b, ",-") {
			t.Errorf("they run on %q and %q, want a CPU for each", a, b)
		}
	})
}
