package runner

import (
	"strings"
	"testing"
	"time"
)

// withAndWithoutNamespaces calls f twice. Its jobs must be trusted.
func withAndWithoutNamespaces(t *testing.T, f func(t *testing.T, r *Runner)) {
	for name, newRunner := range map[string]func(testing.TB) *Runner{
		"namespaces": startSandboxRunner,
		"bare":       func(t testing.TB) *Runner { return startRunner(t, Options{Warm: -1}) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRunner(t)
			r.noNamespaces = name == "bare"
			r.trustedNote = ""
			f(t, r)
		})
	}
}

func TestTaskWaitsForItsProcessGroup(t *testing.T) {
	const (
		afterShell = `while kill -0 $$ 2>&-; do sleep 0.01; done`
		killed     = "note: the program left processes behind, which were killed (sleep); let the program wait for them"
	)
	withAndWithoutNamespaces(t, func(t *testing.T, r *Runner) {
		for _, c := range []struct {
			name, script string
			grace        time.Duration
			want         string
		}{
			{"tee", `exec > >(` + afterShell + `; tee /dev/null) 2>&1; echo hi`, time.Hour, "hi\n"},
			{"connector", `perl -MIO::Socket::UNIX -e 'IO::Socket::UNIX->new("none")'; echo hi`, time.Hour, "hi\n"},
			{"grace", leaveSleeperScript(""), time.Millisecond, killed + ", or end them at once with --grace 0\n"},
			{"no grace", leaveSleeperScript(""), -1, killed + "\n"},
			{"daemon", leaveSleeperScript("setsid"), time.Hour, killed + "\n"},
			{"late daemon", `perl -MPOSIX -e '$0 = "sleep"; select undef, undef, undef, 0.01 while kill 0, $ARGV[0];
				setsid; sleep 3600' $$ &`, time.Hour, killed + "\n"},
		} {
			got, out := runForOutput(t, r, Job{
				Command: []string{"bash", "-c", c.script + "\nexit 3"},
				Grace:   c.grace,
				Trusted: true,
				Notes:   true,
			})
			if got != c.want || out.Cause != Exited || out.ExitCode != 3 || out.Err != "" {
				t.Errorf("%s: printed %q, want %q: %+v", c.name, got, c.want, out)
			}
		}
	})
}

// leaveSleeperScript returns a line of bash that leaves a process behind. The line ends when that process has its name.
func leaveSleeperScript(launcher string) string {
	return `read < <(exec ` + launcher + ` perl -e '$0 = "sleep"; close STDOUT; sleep 3600')`
}

func TestTimeoutWhileLingeringKeepsExitCode(t *testing.T) {
	withAndWithoutNamespaces(t, func(t *testing.T, r *Runner) {
		var text syncBuffer
		p := startJob(t, r, Job{
			Command: []string{"bash", "-c", leaveSleeperScript("") + "; exit 0"},
			Grace:   2 * time.Hour,
			Limits:  Limits{Time: time.Hour},
			Trusted: true,
			Notes:   true,
			Stderr:  &text,
		})
		waitUntil(t, "the program's end", func() bool {
			p.mu.Lock()
			defer p.mu.Unlock()
			return p.lingerEnd != 0
		})

		advanceWallTime(p, time.Hour)
		if out := p.Wait(); out.Cause != Exited || out.ExitCode != 0 || !strings.Contains(text.String(), "(sleep)") {
			t.Errorf("%+v %q", out, text.String())
		}
		if left := processesOfTask(p.job.ID); len(left) > 0 {
			t.Errorf("%v are left", left)
		}
	})
}
