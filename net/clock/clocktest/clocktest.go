// Package clocktest runs tests on the fake clock of testing/synctest, with a limit for all their waits.
//
// synctest itself reports a deadlock only if no timer is left. Beside one ticker, a wait for an event that never comes
// would spin forever.
package clocktest

import (
	"fmt"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"

	"dfs/net/testenv"
)

// Attr is the attribute by which the output of go test -v tells how much fake time a test has used.
const Attr = "fake-time"

// Limit is the fake time that Run allows in the short tier. The tests of other tiers are larger, and get a multiple.
const Limit = 6 * time.Hour

// Run is synctest.Test with a limit. If the test and its cleanups have not ended after Limit, the process ends with the
// test's name and all stacks, because nothing else can stop a waiting goroutine.
func Run(t *testing.T, test func(*testing.T)) {
	t.Helper()
	RunFor(t, Limit, test)
}

// RunFor is Run for a test that needs another limit.
func RunFor(t *testing.T, limit time.Duration, test func(*testing.T)) {
	t.Helper()
	limit *= testenv.ByTier[time.Duration](1, 4, 40)
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		alarm := time.AfterFunc(limit, func() {
			debug.SetTraceback("all")
			panic(fmt.Sprintf("%s still waits after %v on its fake clock; if it needs longer, use clocktest.RunFor",
				t.Name(), limit))
		})
		t.Cleanup(func() {
			alarm.Stop()
			t.Attr(Attr, time.Since(began).String())
		})
		test(t)
	})
}
