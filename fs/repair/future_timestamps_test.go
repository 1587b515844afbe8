package repair_test

import (
	"testing"
	"time"

	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/fs/rewrite"
	"dfs/net/clock"
	"dfs/net/clock/clocktest"
)

const clockError = 30 * 24 * time.Hour

// Data with a timestamp far in the future is converted without waiting for that time.
func TestDataWithFutureTimestampIsConverted(t *testing.T) {
	r := newRig(t, 3)
	r.pool = pool.New(pool.Options{
		View:  r.clusterView,
		Store: r.store,
		Keys:  r.keys,
		Now:   func() time.Time { return time.Now().Add(clockError) },
	})
	ino := r.createFile("f", twoPlusOneStripe)
	r.mustWrite(ino, 0, testBlocks(8, 1))

	r.settle()
	result, err := r.Convert(ctx,
		rewrite.ConvertOptions{Before: time.Now().Add(-time.Hour), Rate: 1 << 40, Files: []meta.Ino{ino}})
	if err != nil || result.Stripes != 1 {
		t.Errorf("%+v %v", result, err)
	}
}

func TestScrubRunsDespiteFutureTimestampOfLastPass(t *testing.T) {
	clocktest.RunFor(t, 30*clock.Day, func(t *testing.T) {
		r := newRig(t, 1)
		r.mustWrite(r.createFile("f", placement.Layout{Copies: 1}), 0, testBlocks(8, 1))
		scrub := newScrubFixture(r, repair.ScrubState{Passes: 1, Began: time.Now().Add(clockError)})
		scrub.runDuring(func() {
			time.Sleep(15 * 24 * time.Hour)
			if st := scrub.State(); st.Passes < 2 {
				t.Errorf("two weeks later: %+v", st)
			}
		})
	})
}
