package runner

import (
	"strings"
	"testing"
	"time"
)

// withAndWithoutNamespaces calls test twice. Its jobs must be trusted.
func withAndWithoutNamespaces(t *testing.T, test func(t *testing.T, r *Runner)) {
	for name, newRunner := range map[string]func(testing.TB) *Runner{
		"namespaces": startSandboxRunner,
		"bare":       func(t testing.TB) *Runner { return startRunner(t, Options{Warm: -1}) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRunner(t)
			r.noNamespaces = name == "bare"
			r.trustedNote = ""
			test(t, r)
		})
	}
}

func TestTaskWaitsForItsProcessGroup(t *testing.T) {
	const (
		awaitShell = `while kill -0 $$ 2>&-; do sleep 0.01; done`
		note       = "note: the program left processes behind, which were killed (sleep); let the program wait for them"
	)
	withAndWithoutNamespaces(t, func(t *testing.T, r *Runner) {
		for _, tc := range []struct {
			name, script string
			grace        time.Duration
			want         string
		}{
			{"tee", `exec > >(` + awaitShell + `; tee /dev/null) 2>&1; echo hi`, time.Hour, "hi\n"},
			{"connector", `perl -MIO::Socket::UNIX -e 'IO::Socket::UNIX->new("none")'; echo hi`, time.Hour, "hi\n"},
			{"grace", leaveSleeperScript(""), time.Millisecond, note + ", or end them at once with --grace 0\n"},
			{"no grace", leaveSleeperScript(""), -1, note + "\n"},
			{"daemon", leaveSleeperScript("setsid"), time.Hour, note + "\n"},
			{"late daemon", `perl -MPOSIX -e '$0 = "sleep"; select undef, undef, undef, 0.01 while kill 0, $ARGV[0];
				setsid; sleep 3600' $$ &`, time.Hour, note + "\n"},
		} {
			got, outcome := runForOutput(t, r, Job{
				Command: []string{"bash", "-c", tc.script + "\nexit 3"},
				Grace:   tc.grace,
				Trusted: true,
				Notes:   true,
			})
			if got != tc.want || outcome.Cause != Exited || outcome.ExitCode != 3 || outcome.Err != "" {
				t.Errorf("%s: printed %q, want %q: %+v", tc.name, got, tc.want, outcome)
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
		var output syncBuffer
		p := startJob(t, r, Job{
			Command: []string{"bash", "-c", leaveSleeperScript("") + "; exit 0"},
			Grace:   2 * time.Hour,
			Limits:  Limits{Time: time.Hour},
			Trusted: true,
			Notes:   true,
			Stderr:  &output,
		})
		waitUntil(t, "the program's end", func() bool {
			p.mu.Lock()
			defer p.mu.Unlock()
			return p.lingerEnd != 0
		})

		advanceWallTime(p, time.Hour)
		if outcome := p.Wait(); outcome.Cause != Exited || outcome.ExitCode != 0 ||
			!strings.Contains(output.String(), "(sleep)") {
			t.Errorf("%+v %q", outcome, output.String())
		}
		if remaining := processesOfTask(p.job.ID); len(remaining) > 0 {
			t.Errorf("%v are left", remaining)
		}
	})
}
