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
	var all []string
	files, _ := filepath.Glob("/proc/[0-9]*/environ")
	for _, f := range files {
		if env, _ := os.ReadFile(f); bytes.Contains(env, []byte("DFS_TASK="+id+"\x00")) {
			all = append(all, filepath.Dir(f))
		}
	}
	return all
}

func TestKillLeavesNoProcess(t *testing.T) {
	r := startSandboxRunner(t)
	for name, script := range map[string]string{
		"sleep":       "echo; sleep 3600",
		"tight loop":  "echo; while :; do :; done",
		"deaf":        "trap '' TERM INT HUP; echo; while :; do sleep 3600; done",
		"daemons":     "for i in 1 2 3 4; do setsid sh -c 'setsid sleep 3600 & sleep 3600' & done; echo; wait",
		"fork bomb":   "echo; f() { f | f & }; f; sleep 3600",
		"blocked I/O": "echo; mkfifo /tmp/p; cat /tmp/p",
		"stopped":     "echo; kill -STOP $$",
	} {
		t.Run(name, func(t *testing.T) {
			var text syncBuffer
			p := startJob(t, r,
				Job{Command: []string{"sh", "-c", script}, Stdout: &text, Limits: Limits{Processes: 50}})
			waitUntil(t, "its start", func() bool { return text.String() != "" })
			if len(processesOfTask(p.job.ID)) == 0 {
				t.Error("the test does not see the processes")
			}

			p.Kill()
			if left := processesOfTask(p.job.ID); len(left) > 0 {
				t.Errorf("%v are left", left)
			}
			if out := p.Wait(); out.Cause != Killed {
				t.Errorf("%+v", out)
			}
		})
	}
}

func TestResourceHogsAreStoppedAtTheirLimits(t *testing.T) {
	r := startSandboxRunner(t)
	const memory = 64 << 20
	for _, c := range []struct {
		name, script string
		limits       Limits
		want         ExitCause
		code         int
	}{
		{"memory", "x=xxxxxxxxxxxxxxxx; while :; do x=$x$x; done", Limits{}, OutOfMemory, 137},
		{"output", "yes", Limits{Output: 1 << 20}, TooMuchOutput, 137},
		{"disk", "cat /dev/zero >/tmp/x; test $(stat -c %s /tmp/x) -lt 40000000 && exit 9", Limits{}, Exited, 9},
		{"CPU of many", "for i in 1 2 3; do sh -c 'while :; do :; done' & done; wait",
			Limits{CPU: 300 * time.Millisecond}, OutOfCPU, 137},
	} {
		c.limits.Memory = memory
		out := runJob(t, r, Job{Command: []string{"sh", "-c", c.script}, Limits: c.limits})
		if c.name == "memory" && hasOnlyWeakSandbox(r) && out.ExitCode != 0 {
			continue // the shell is told that there is no more input, and may end in several ways
		}
		if out.Cause != c.want || out.ExitCode != c.code {
			t.Errorf("%s: %+v", c.name, out)
		}
		if out.MemoryPeak > memory+1<<20 { // a cgroup's usage may exceed its limit for a moment; see memory.max
			t.Errorf("%s: all together had %d bytes", c.name, out.MemoryPeak)
		}
	}
}

// A parent may go on after the kernel has killed its child, so the attempt says it.
func TestOOMKillOfChildIsReported(t *testing.T) {
	r := startWholeSandboxRunner(t)
	child := `python3 -c 'x = bytearray(200 << 20)'; echo "child $?"; exit 0`
	var text syncBuffer
	out := runJob(t, r, Job{Command: []string{"sh", "-c", child}, Limits: Limits{Memory: 64 << 20}, Stdout: &text})
	if !strings.Contains(out.Err, "64 MiB of memory") {
		t.Errorf("%+v %s", out, text.String())
	}
}

func TestTermSignalRunsHandlerOfProgram(t *testing.T) {
	r := startSandboxRunner(t)
	var text syncBuffer
	p := startJob(t, r,
		Job{
			Command: []string{"sh", "-c", "trap 'echo bye; exit 5' TERM; echo hi; while :; do sleep 0.01; done"},
			Stdout:  &text,
		})
	waitUntil(t, "its start", func() bool { return text.String() != "" })
	if err := p.Signal(TERM); err != nil {
		t.Fatal(err)
	}
	if out := p.Wait(); out.Cause != Exited || out.ExitCode != 5 || text.String() != "hi\nbye\n" {
		t.Errorf("%+v %q", out, text.String())
	}
}

func TestSignalsReachProgram(t *testing.T) {
	r := startSandboxRunner(t)
	for _, s := range []Signal{INT, HUP, USR1, USR2} {
		var text syncBuffer
		p := startJob(t, r, Job{Command: []string{"sh", "-c",
			"trap 'exit 6' " + s.String() + "; echo hi; while :; do sleep 0.01; done"}, Stdout: &text})
		waitUntil(t, "its start", func() bool { return text.String() != "" })
		if err := p.Signal(s); err != nil {
			t.Fatal(err)
		}
		if out := p.Wait(); out.Cause != Exited || out.ExitCode != 6 {
			t.Errorf("%v: %+v", s, out)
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

// A program that is to end can clean up, and its exit code counts. One that does not end is killed.
func TestStopAllowsCleanupBeforeKill(t *testing.T) {
	r := startSandboxRunner(t)
	python := "import os, signal, sys, time\ndef bye(*_):\n  os.write(1, b'bye\\n')\n  sys.exit(5)\n" +
		"signal.signal(signal.SIGTERM, bye)\nprint('hi', flush=True)\nwhile True: time.sleep(0.01)"
	polite := []string{"sh", "-c", "trap 'echo bye; exit 5' TERM; echo hi; while :; do sleep 0.01; done"}
	stubborn := []string{"sh", "-c", "trap '' TERM; echo hi; while :; do sleep 0.01; done"}

	for _, c := range []struct {
		job   Job
		stop  time.Duration // 0: it is stopped by its limit of time
		cause ExitCause
		code  int
		out   string
	}{
		{Job{Command: polite}, time.Minute, Killed, 5, "hi\nbye\n"},
		{Job{Code: Code{Program: []byte(python)}, Runtime: Native}, time.Minute, Killed, 5,
			"hi\nbye\n"},
		{Job{Command: polite, Limits: Limits{Time: time.Hour}}, 0, TimedOut, 5, "hi\nbye\n"},
		{Job{Command: stubborn}, 50 * time.Millisecond, Killed, 137, "hi\n"},
		{Job{Command: stubborn, Limits: Limits{Time: time.Hour}, Grace: 50 * time.Millisecond}, 0, TimedOut, 137,
			"hi\n"},
	} {
		var text syncBuffer
		c.job.Stdout = &text
		p := startJob(t, r, c.job)
		waitUntil(t, "its start", func() bool { return text.String() != "" })
		if c.stop > 0 {
			p.Stop(c.stop)
		} else {
			advanceWallTime(p, c.job.Limits.Time)
		}
		out := p.Wait()
		if out.Cause != c.cause || out.ExitCode != c.code || text.String() != c.out {
			t.Errorf("%s %s: %+v %q", c.job.Command, c.job.Program, out, text.String())
		}
		if c.cause == TimedOut && !strings.Contains(out.Err, "--timeout") {
			t.Errorf("a time-out says %q", out.Err)
		}
	}
}

// A shell without a trap dies of TERM at once. Its command still has time to clean up, but no more than the grace.
func TestChildrenGetGraceAfterShellDies(t *testing.T) {
	r := startSandboxRunner(t)
	// The handler goes on only when the shell, whose pid is $0, has been reaped.
	const polite = `trap 'while kill -0 $0; do :; done; sleep 0.1; echo bye; exit' TERM; echo hi; while :; do :; done`
	for _, c := range []struct {
		child string
		grace time.Duration
		out   string
	}{
		{polite, time.Minute, "hi\nbye\n"},
		{"trap '' TERM; echo hi; while :; do sleep 0.01; done", 2 * time.Second, "hi\n"},
	} {
		var text syncBuffer
		p := startJob(t, r, Job{Command: []string{"sh", "-c", `sh -c "$0" $$; exit 1`, c.child}, Stdout: &text})
		waitUntil(t, "its start", func() bool { return text.String() != "" })
		p.Stop(c.grace)
		if out := p.Wait(); out.Cause != Killed || out.ExitCode != 128+15 || text.String() != c.out {
			t.Errorf("%s: %+v %q", c.child, out, text.String())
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
			var text syncBuffer
			p := startJob(t, r, Job{
				Command: []string{"bash", "-c", launcher + ` bash -c "$0" $$ & wait`, child},
				Trusted: true,
				Stdout:  &text,
			})
			waitUntil(t, "its start", func() bool { return text.String() != "" })

			p.Stop(time.Hour)

			if out := p.Wait(); out.Cause != Killed || out.ExitCode != 128+15 || text.String() != "hi\nbye\n" {
				t.Errorf("%s: %+v %q", launcher, out, text.String())
			}
		}
	})
}

func TestStopKillsOtherGroupsAfterTheGrace(t *testing.T) {
	withAndWithoutNamespaces(t, func(t *testing.T, r *Runner) {
		var text syncBuffer
		p := startJob(t, r,
			Job{
				Command: []string{"sh", "-c", `setsid sh -c 'trap "" TERM; echo; exec sleep 3600' & wait`},
				Trusted: true,
				Stdout:  &text,
			})
		waitUntil(t, "its start", func() bool { return text.String() != "" })

		p.Stop(time.Hour)
		waitUntil(t, "the shell's end", func() bool { return len(processesOfTask(p.job.ID)) == 1 })
		p.Stop(time.Millisecond)

		if out, left := p.Wait(), processesOfTask(p.job.ID); out.Cause != Killed || len(left) > 0 {
			t.Errorf("%+v; %v are left", out, left)
		}
	})
}

// Whole process trees share one processor by being frozen in turns, as the scheduler does it.
func TestFrozenProcessesUseLittleCPUBetweenTurns(t *testing.T) {
	r := startSandboxRunner(t)
	const quantum = 20 * time.Millisecond
	var all []*Process
	for range 3 {
		p := startJob(t, r, Job{Command: []string{"sh", "-c", "while :; do :; done"}})
		waitUntil(t, "work", func() bool { return p.CPU() > 0 })
		if err := p.Freeze(); err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}

	frozenAt := make([]time.Duration, len(all))
	for i, p := range all {
		frozenAt[i] = p.CPU()
	}

	var stolen time.Duration // a turn may be long on a busy machine, so only the time between turns is checked
	for range 5 {
		for i, p := range all {
			stolen += p.CPU() - frozenAt[i]
			p.Thaw()
			for end := p.CPU() + quantum; p.CPU() < end; {
				time.Sleep(time.Millisecond)
			}
			p.Freeze()
			frozenAt[i] = p.CPU()
		}
	}

	for _, p := range all {
		p.Kill()
	}
	if stolen > 5*quantum {
		t.Errorf("the processes have used %v outside their turns", stolen)
	}
}
