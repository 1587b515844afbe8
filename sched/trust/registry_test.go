package trust

import (
	"testing"
	"testing/synctest"

	"dfs/net/clock/clocktest"
)

func TestMarkLookupWaitsForPendingSubmission(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := NewOwnTaskRegistry()
		defer r.Close()
		end := r.announce()
		own, foreign := make(chan bool), make(chan bool)
		go func() { own <- r.awaitMark(Mark{1}) }()
		go func() { foreign <- r.awaitMark(Mark{2}) }()

		synctest.Wait()
		r.grant([]Mark{{1}})
		end()

		if own, foreign := <-own, <-foreign; !own || foreign {
			t.Errorf("the granted mark: %t; another: %t", own, foreign)
		}
	})
}
