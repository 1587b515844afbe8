package trust

import (
	"testing"
	"testing/synctest"

	"dfs/net/clock/clocktest"
)

func TestMarkLookupWaitsForPendingSubmission(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		registry := NewOwnTaskRegistry()
		defer registry.Close()
		endSubmission := registry.announce()
		own, foreign := make(chan bool), make(chan bool)
		go func() { own <- registry.awaitMark(Mark{1}) }()
		go func() { foreign <- registry.awaitMark(Mark{2}) }()

		synctest.Wait()
		registry.grant([]Mark{{1}})
		endSubmission()

		if own, foreign := <-own, <-foreign; !own || foreign {
			t.Errorf("the granted mark: %t; another: %t", own, foreign)
		}
	})
}
