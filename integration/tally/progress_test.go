package main

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"dfs/net/clock/clocktest"
)

// watch returns the output of a run in which one test hangs for the given time, one waits for its turn, and one fails.
func watch(t *testing.T, terminal bool, hangs time.Duration) string {
	var out strings.Builder
	clocktest.Run(t, func(t *testing.T) {
		p := newProgress(&out, terminal)
		ctx, stop := context.WithCancel(t.Context())
		go p.run(ctx)
		n := newTotals(p, false)
		n.progress = p
		p.expect(2)
		c := newCollector(n)
		for _, e := range []testEvent{
			{Action: "run", Package: "dfs/a", Test: "TestA"},
			{Action: "pass", Package: "dfs/a", Test: "TestA"},
			{Action: "pass", Package: "dfs/a", Elapsed: 31},
			{Action: "run", Package: "dfs/b", Test: "TestAWaits"},
			{Action: "pause", Package: "dfs/b", Test: "TestAWaits"},
			{Action: "run", Package: "dfs/b", Test: "TestHangs"},
			{Action: "run", Package: "dfs/b", Test: "TestHangs/x"},
		} {
			c.handleEvent(e)
		}
		time.Sleep(hangs)
		synctest.Wait()
		c.handleEvent(testEvent{Action: "fail", Package: "dfs/b", Test: "TestHangs/x"})
		stop()
		synctest.Wait()
		n.print()
	})
	return out.String()
}

const ending = "FAIL dfs/b.TestHangs/x\nfailed  dfs/b.TestHangs/x\n1 passed, 1 failed, 0 skipped\n"

func TestProgressPrintsPlainLinesToLog(t *testing.T) {
	const want = "ok   dfs/a 31s\n" +
		" 0:20 packages 1/2, tests 1, failures 0; b.TestHangs (20s)\n" +
		" 0:40 packages 1/2, tests 1, failures 0; b.TestHangs (40s)\n" + ending
	if got := watch(t, false, 45*time.Second); got != want {
		t.Errorf("printed %q", got)
	}
}

func TestProgressRewritesOneLineOnTerminal(t *testing.T) {
	const want = "ok   dfs/a 31s\n" +
		"\r\x1b[K\x1b[?7l 0:01 packages 1/2, tests 1, failures 0; b.TestHangs (1s)\x1b[?7h\r\x1b[K" + ending
	if got := watch(t, true, 1500*time.Millisecond); got != want {
		t.Errorf("printed %q", got)
	}
}
