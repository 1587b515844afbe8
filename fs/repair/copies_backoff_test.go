package repair_test

import (
	"testing"
	"time"

	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/clock/clocktest"
)

func TestRepairBacksOffWhilePeersAreFull(t *testing.T) {
	clocktest.Run(t, testRepairBacksOffWhilePeersAreFull)
}

func testRepairBacksOffWhilePeersAreFull(t *testing.T) {
	r := newRig(t, 1)
	r.mustWrite(r.createFile("f", twoCopies), 0, testBlocks(10, 1))
	r.addMember()
	slowView := func() (*meta.StateView, error) { time.Sleep(time.Second); return r.newestView() }
	jobs := repair.NewJobs(repair.New(repair.Options{
		Session:          1,
		View:             slowView,
		Propose:          r.propose,
		ProposeInSession: r.proposeUnder,
		Recall:           r.recall,
		Members:          r.pool.View,
		Pool:             r.pool,
		PolicyFor:        r.pool.Policy,
		DropCheck:        r.newDropCheck(),
	}), repair.ClusterHooks{})

	for _, step := range []struct {
		name                        string
		pause                       time.Duration
		stored                      int64
		wantRestored, wantRemaining int
	}{
		{"the first walk", 0, 1 << 60, 0, 1},
		{"no walk soon after it", time.Minute, 1 << 60, 0, 0},
		{"a walk much later", time.Hour, 1 << 60, 0, 1},
		{"room ends the rest", time.Second, 0, 1, 0},
	} {
		r.storedBytes = step.stored
		time.Sleep(step.pause)
		restored, remaining, err := repair.RestoreUnlessFull(jobs, ctx)
		if restored != step.wantRestored || remaining != step.wantRemaining || err != nil {
			t.Errorf("%s: %d raised, %d left, %v", step.name, restored, remaining, err)
		}
	}
}
