package runner

import (
	"bytes"
	_ "embed"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/net/clock"
)

// processesOfTask returns the processes of an attempt, seen from outside.
func processesOfTask(id string) []string {
	var pids []string
	files, _ := filepath.Glob("/proc/[0-9]*/environ")
	for _, file := range files {
		if env, _ := os.ReadFile(file); bytes.Contains(env, []byte("DFS_TASK="+id+"\x00")) {
			pids = append(pids, filepath.Dir(file))
		}
	}
	return pids
}

func TestKillLeavesNoProcess(t *testing.T) {
	r := startSandboxRunner(t)
	for name, script := range map[string]string{
		"sleep":       "echo; sleep 3600",
		"tight loop":  "echo; while :; do :; done",
		"deaf":        "trap '' TERM INT HUP; echo; while :; do sleep 3600; done",
		"daemons":     "for i in 1 2 3 4; do setsid sh -c 'setsid sleep 3600 & sleep 3600' & done; echo; wait",
		"fork bomb":   "f() { f | f & }; f & echo; exec sleep 3600", // a shell that cannot fork would exit
		"blocked I/O": "echo; mkfifo /tmp/p; cat /tmp/p",
		"stopped":     "echo; kill -STOP $$",
	} {
		t.Run(name, func(t *testing.T) {
			var output syncBuffer
			p := startJob(t, r,
				Job{Command: []string{"sh", "-c", script}, Stdout: &output, Limits: Limits{Processes: 50}})
			waitUntil(t, "its start", func() bool { return output.String() != "" })
			// A process shows no environment while it starts another program.
			waitUntil(t, "its processes", func() bool { return len(processesOfTask(p.job.ID)) > 0 })

			p.Kill()
			if remaining := processesOfTask(p.job.ID); len(remaining) > 0 {
				t.Errorf("%v are left", remaining)
			}
			if outcome := p.Wait(); outcome.Cause != Killed {
				t.Errorf("%+v", outcome)
			}
		})
	}
}

func TestResourceHogsAreStoppedAtTheirLimits(t *testing.T) {
	r := startSandboxRunner(t)
	const memory = 64 << 20
	for _, tc := range []struct {
		name, script string
		limits       Limits
		want         ExitCause
		code         int
	}{
		{"memory", "x=xxxxxxxxxxxxxxxx; while :; do x=$x$x; done", Limits{}, OutOfMemory, 137},
		{"output", "yes", Limits{Output: 1 << 20}, TooMuchOutput, 137},
		{"disk", "cat /dev/zero >/tmp/x; test $(stat -c %s /tmp/x) -lt 40000000 && exit 9", Limits{},
			OutOfMemory, 137},
		{"CPU of many", "for i in 1 2 3; do sh -c 'while :; do :; done' & done; wait",
			Limits{CPU: 300 * time.Millisecond}, OutOfCPU, 137},
	} {
		tc.limits.Memory = memory
		outcome := runJob(t, r, Job{Command: []string{"sh", "-c", tc.script}, Limits: tc.limits})
		if tc.name == "memory" && hasOnlyWeakSandbox(r) && outcome.ExitCode != 0 {
			continue // the shell is told that there is no more input, and may end in several ways
		}
		if tc.name == "disk" && hasOnlyWeakSandbox(r) && outcome.ExitCode == 9 {
			continue // without a control group, /tmp has a limit of its own
		}
		if outcome.Cause != tc.want || outcome.ExitCode != tc.code {
			t.Errorf("%s: %+v", tc.name, outcome)
		}
		if outcome.MemoryPeak > memory+1<<20 { // a cgroup's usage may exceed its limit for a moment; see memory.max
			t.Errorf("%s: all together had %d bytes", tc.name, outcome.MemoryPeak)
		}
	}
}

// A parent may go on after the kernel has killed its child, so the outcome of the attempt reports the kill.
func TestOOMKillOfChildIsReported(t *testing.T) {
	r := startWholeSandboxRunner(t)
	script := `python3 -c 'x = bytearray(200 << 20)'; echo "child $?"; exit 0`
	var output syncBuffer
	outcome := runJob(t, r,
		Job{Command: []string{"sh", "-c", script}, Limits: Limits{Memory: 64 << 20}, Stdout: &output})
	if !strings.Contains(outcome.Err, "64 MiB of memory") {
		t.Errorf("%+v %s", outcome, output.String())
	}
}

func TestTermSignalRunsHandlerOfProgram(t *testing.T) {
	r := startSandboxRunner(t)
	var output syncBuffer
	p := startJob(t, r,
		Job{
			Command: []string{"sh", "-c", "trap 'echo bye; exit 5' TERM; echo hi; while :; do sleep 0.01; done"},
			Stdout:  &output,
		})
	waitUntil(t, "its start", func() bool { return output.String() != "" })
	if err := p.Signal(TERM); err != nil {
		t.Fatal(err)
	}
	if outcome := p.Wait(); outcome.Cause != Exited || outcome.ExitCode != 5 || output.String() != "hi\nbye\n" {
		t.Errorf("%+v %q", outcome, output.String())
	}
}

func TestSignalsReachProgram(t *testing.T) {
	r := startSandboxRunner(t)
	for _, s := range []Signal{INT, HUP, USR1, USR2} {
		var output syncBuffer
		p := startJob(t, r, Job{Command: []string{"sh", "-c",
			"trap 'exit 6' " + s.String() + "; echo hi; while :; do sleep 0.01; done"}, Stdout: &output})
		waitUntil(t, "its start", func() bool { return output.String() != "" })
		if err := p.Signal(s); err != nil {
			t.Fatal(err)
		}
		if outcome := p.Wait(); outcome.Cause != Exited || outcome.ExitCode != 6 {
			t.Errorf("%v: %+v", s, outcome)
		}
	}
}

// advanceWallTime adds to the time that an attempt has run.
func advanceWallTime(p *Process, by time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.wallTime += by
	clock.Wake(p.frozenChanged)
}

func TestGraceDoesNotExtendTimeQuota(t *testing.T) {
	r := startSandboxRunner(t)
	for name, stop := range map[string]func(*Process){
		"timed out": func(p *Process) { advanceWallTime(p, time.Hour) },
		"cancelled": func(p *Process) {
			advanceWallTime(p, 50*time.Minute)
			p.Stop(24 * time.Hour)
		},
	} {
		var output syncBuffer
		p := startJob(t, r, Job{
			Command:   []string{"sh", "-c", "trap '' TERM; echo hi; sleep 1000"},
			Limits:    Limits{Time: time.Hour},
			QuotaTime: time.Hour,
			Grace:     24 * time.Hour,
			Stdout:    &output,
		})
		waitUntil(t, "its start", func() bool { return output.String() != "" })
		stop(p)

		var left time.Duration
		waitUntil(t, "its TERM", func() bool {
			p.mu.Lock()
			defer p.mu.Unlock()
			if p.termination != nil {
				left = time.Until(p.termination.deadline)
			}
			return p.termination != nil
		})
		p.Stop(0)
		p.Wait()

		most := defaultGrace
		if name == "cancelled" {
			most += 10 * time.Minute
		}
		if left > most {
			t.Errorf("%s: it may run for another %v, want at most %v", name, left, most)
		}
	}
}

// A program that is asked to stop can clean up, and its exit code counts. One that does not end is killed.
func TestStopAllowsCleanupBeforeKill(t *testing.T) {
	r := startSandboxRunner(t)
	python := "import os, signal, sys, time\ndef bye(*_):\n  os.write(1, b'bye\\n')\n  sys.exit(5)\n" +
		"signal.signal(signal.SIGTERM, bye)\nprint('hi', flush=True)\nwhile True: time.sleep(0.01)"
	cleansUp := []string{"sh", "-c", "trap 'echo bye; exit 5' TERM; echo hi; while :; do sleep 0.01; done"}
	ignoresTerm := []string{"sh", "-c", "trap '' TERM; echo hi; while :; do sleep 0.01; done"}

	for _, tc := range []struct {
		job       Job
		stopGrace time.Duration // 0: it is stopped by its limit of time
		cause     ExitCause
		code      int
		out       string
	}{
		{Job{Command: cleansUp}, time.Minute, Killed, 5, "hi\nbye\n"},
		{Job{Code: Code{Program: []byte(python)}, Runtime: Native}, time.Minute, Killed, 5,
			"hi\nbye\n"},
		{Job{Command: cleansUp, Limits: Limits{Time: time.Hour}}, 0, TimedOut, 5, "hi\nbye\n"},
		{Job{Command: ignoresTerm}, 50 * time.Millisecond, Killed, 137, "hi\n"},
		{Job{Command: ignoresTerm, Limits: Limits{Time: time.Hour}, Grace: 50 * time.Millisecond}, 0, TimedOut, 137,
			"hi\n"},
	} {
		var output syncBuffer
		tc.job.Stdout = &output
		p := startJob(t, r, tc.job)
		waitUntil(t, "its start", func() bool { return output.String() != "" })
		if tc.stopGrace > 0 {
			p.Stop(tc.stopGrace)
		} else {
			advanceWallTime(p, tc.job.Limits.Time)
		}
		outcome := p.Wait()
		if outcome.Cause != tc.cause || outcome.ExitCode != tc.code || output.String() != tc.out {
			t.Errorf("%s %s: %+v %q", tc.job.Command, tc.job.Program, outcome, output.String())
		}
		if tc.cause == TimedOut && !strings.Contains(outcome.Err, "--timeout") {
			t.Errorf("a time-out says %q", outcome.Err)
		}
	}
}

// A shell without a trap dies of TERM at once. Its command still has time to clean up, but no more than the grace.
func TestChildrenGetGraceAfterShellDies(t *testing.T) {
	r := startSandboxRunner(t)
	// The handler goes on only when the shell, whose pid is $0, has been reaped.
	const cleansUp = `trap 'while kill -0 $0; do :; done; sleep 0.1; echo bye; exit' TERM; echo hi; while :; do :; done`
	for _, tc := range []struct {
		child string
		grace time.Duration
		out   string
	}{
		{cleansUp, time.Minute, "hi\nbye\n"},
		{"trap '' TERM; echo hi; while :; do sleep 0.01; done", 2 * time.Second, "hi\n"},
	} {
		var output syncBuffer
		p := startJob(t, r, Job{Command: []string{"sh", "-c", `sh -c "$0" $$; exit 1`, tc.child}, Stdout: &output})
		waitUntil(t, "its start", func() bool { return output.String() != "" })
		p.Stop(tc.grace)
		if outcome := p.Wait(); outcome.Cause != Killed || outcome.ExitCode != 128+15 || output.String() != tc.out {
			t.Errorf("%s: %+v %q", tc.child, outcome, output.String())
		}
	}
}

// The children clean up only when the shell has gone, and connect meanwhile, for which they need the connector.
func TestStopReachesEveryProcessGroup(t *testing.T) {
	const child = `finish() {
			trap "" TERM
			while kill -0 $0; do :; done
			sleep 0.1
			exec perl -MIO::Socket::UNIX -e 'IO::Socket::UNIX->new("none"); print "bye\n" if $!{ENOENT}'
		}
		trap finish TERM; echo hi; while :; do sleep 0.01; done`

	withAndWithoutNamespaces(t, func(t *testing.T, r *Runner) {
		for _, launcher := range []string{"timeout 1h", "setsid", "set -m;"} {
			var output syncBuffer
			p := startJob(t, r, Job{
				Command: []string{"bash", "-c", launcher + ` bash -c "$0" $$ & wait`, child},
				Trusted: true,
				Stdout:  &output,
			})
			waitUntil(t, "its start", func() bool { return output.String() != "" })

			p.Stop(time.Hour)

			if outcome := p.Wait(); outcome.Cause != Killed || outcome.ExitCode != 128+15 ||
				output.String() != "hi\nbye\n" {
				t.Errorf("%s: %+v %q", launcher, outcome, output.String())
			}
		}
	})
}

func TestStopKillsOtherGroupsAfterTheGrace(t *testing.T) {
	withAndWithoutNamespaces(t, func(t *testing.T, r *Runner) {
		var output syncBuffer
		p := startJob(t, r,
			Job{
				Command: []string{"sh", "-c", `setsid sh -c 'trap "" TERM; echo; exec sleep 3600' & wait`},
				Trusted: true,
				Stdout:  &output,
			})
		waitUntil(t, "its start", func() bool { return output.String() != "" })

		p.Stop(time.Hour)
		waitUntil(t, "the shell's end", func() bool { return len(processesOfTask(p.job.ID)) == 1 })
		p.Stop(time.Millisecond)

		if outcome, remaining := p.Wait(), processesOfTask(p.job.ID); outcome.Cause != Killed || len(remaining) > 0 {
			t.Errorf("%+v; %v are left", outcome, remaining)
		}
	})
}

// Whole process trees share one processor by being frozen in turns, as the scheduler does it.
func TestFrozenProcessesUseLittleCPUBetweenTurns(t *testing.T) {
	r := startSandboxRunner(t)
	const quantum = 20 * time.Millisecond
	var processes []*Process
	for range 3 {
		p := startJob(t, r, Job{Command: []string{"sh", "-c", "while :; do :; done"}})
		waitUntil(t, "work", func() bool { return p.CPU() > 0 })
		if err := p.Freeze(); err != nil {
			t.Fatal(err)
		}
		processes = append(processes, p)
	}

	frozenAt := make([]time.Duration, len(processes))
	for i, p := range processes {
		frozenAt[i] = p.CPU()
	}

	var usedWhileFrozen time.Duration // a turn may be long on a busy machine, so only the time between turns is checked
	for range 5 {
		for i, p := range processes {
			usedWhileFrozen += p.CPU() - frozenAt[i]
			p.Thaw()
			for end := p.CPU() + quantum; p.CPU() < end; {
				time.Sleep(time.Millisecond)
			}
			p.Freeze()
			frozenAt[i] = p.CPU()
		}
	}

	for _, p := range processes {
		p.Kill()
	}
	if usedWhileFrozen > 5*quantum {
		t.Errorf("the processes have used %v outside their turns", usedWhileFrozen)
	}
}
