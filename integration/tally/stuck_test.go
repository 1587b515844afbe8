package main

import (
	"context"
	"io"
	"runtime"
	"strings"
	"testing"
	"time"

	"dfs/net/clock/clocktest"
)

func TestOnlyStuckTestsFail(t *testing.T) {
	for name, c := range map[string]struct{ steps, want string }{
		"slow tests":    {"run A, 4m, pass A, run B, run B/x, 4m, pass B/x, run B/y/z, 4m", ""},
		"a long queue":  {"run A, run A/x, pause A/x, run B, 4m, pass B, run C, 4m, pass C, cont A/x, 4m", ""},
		"a crash":       {"run A, run B, fail B, fail, 1h", "p.B"},
		"logging":       {"run A, run A/x, 3m, output A/x, 2m", "p.A/x quit abort"},
		"beside others": {"run A, pause A, cont A, run B, 3m, pass B, run C, 2m", "p.A quit abort"},
		"a parent":      {"run A, run A/x, pause A/x, 5m", "p.A quit abort"},
		"TestMain":      {"run A, pass A, 5m", "p quit abort"},
		"it quits":      {"run A, 275s, fail, 1h", "p.A quit"},
	} {
		clocktest.Run(t, func(t *testing.T) {
			n := newTotals(io.Discard, false)
			events := newCollector(n)
			ctx, stop := context.WithCancel(t.Context())
			go func() {
				defer stop()
				for step := range strings.SplitSeq("start, "+c.steps, ", ") {
					if d, err := time.ParseDuration(step); err == nil {
						time.Sleep(d)
						continue
					}
					action, test, _ := strings.Cut(step, " ")
					events.handleEvent(testEvent{Action: action, Package: "p", Test: test})
				}
			}()
			deeds := ""
			watchdog{stuckQuick, func(string) { deeds += " quit" }, func() { deeds += " abort" }}.run(ctx, events)
			<-ctx.Done()
			if got := strings.Join(n.failures, " ") + deeds; got != c.want {
				t.Errorf("%s: got %q, want %q", name, got, c.want)
			}
		})
	}
}

func TestStuckTestIsNamedWithItsStack(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs Linux")
	}
	m := newModule(t, options{stuck: 10 * time.Second})
	m.write("b/b_test.go", `package b; import "testing"; func TestHangs(*testing.T) { select {} }`)
	out := m.runAndExpect("with a stuck test", 1, 1)
	if !strings.Contains(out, "FAIL m/b.TestHangs\nstuck: ") || !strings.Contains(out, "m/b.TestHangs(") {
		t.Errorf("printed\n%s", out)
	}
}
