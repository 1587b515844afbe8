package trash

import (
	"context"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// scatterExtents lets the extents that exist now lie in segments that no deletion makes worth a compaction.
func (r *purgerFixture) scatterExtents() {
	last := r.extents
	r.purger.Gain = func(_ context.Context, _ cluster.PeerID, spans []blockstore.Span) (int64, []bool, error) {
		var bytes int64
		var useful []bool
		for _, s := range spans {
			useful = append(useful, s.Extent[0] > last)
			if s.Extent[0] > last {
				bytes += s.Bytes()
			}
		}
		return bytes, useful, nil
	}
}

func TestEvictionSkipsFilesThatCompactionCannotFree(t *testing.T) {
	r := newTrashWithFiveFiles(t)
	r.scatterExtents()
	r.causeShortage(4)
	r.checkPurgeLeaves(fivePaths)

	r.createAndRemove(20, "/film", "/more")
	r.causeShortage(4)
	r.checkPurgeLeaves(fivePaths + " /more")
}

func TestAllBytesCountOnAPeerThatDoesNotAnswer(t *testing.T) {
	r := newTrashWithFiveFiles(t)
	r.purger.Gain = func(context.Context, cluster.PeerID, []blockstore.Span) (int64, []bool, error) {
		return 0, nil, fault.Unsupported
	}
	r.causeShortage(4)
	r.checkPurgeLeaves("/2 /3 /4 /5")
}

func TestWriteFailsSoonIfEvictionCannotHelp(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newTrashWithFiveFiles(t)
		r.scatterExtents()
		r.leaveRoom(0, 0, 0)
		refusal := &FailedEvictionCache{}
		measureWait := func() time.Duration {
			began := time.Now()
			w := RoomWaiter{View: r.purger.View, Propose: r.Apply, Refusal: refusal, Bytes: mib}
			for w.Await(t.Context()) {
				r.now = time.Now()
				r.checkTrashAfter(awaitPoll, fivePaths)
			}
			return time.Since(began)
		}
		if first, like := measureWait(), measureWait(); first > awaitIdleTimeout/3 || like > 0 {
			t.Errorf("the writes have waited for %v and %v", first, like)
		}

		time.Sleep(denialTTL)
		if later := measureWait(); later < denialSettleDelay {
			t.Errorf("an old denial has ended a wait after %v", later)
		}
	})
}

func TestWriteFailsSoonAfterTrashIsEmptied(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newTrashWithFiveFiles(t)
		r.now = time.Now()
		r.emptyAs(0, "/")
		r.reapOrphans()
		r.leaveRoom(0, 0, 0) // other writes have taken the room

		began := time.Now()
		w := RoomWaiter{View: r.purger.View, Propose: r.Apply, Refusal: &FailedEvictionCache{}, Bytes: mib}
		for w.Await(t.Context()) {
			r.now = time.Now()
			r.checkTrashAfter(awaitPoll, "")
		}
		if took := time.Since(began); took > awaitIdleTimeout/3 {
			t.Errorf("it has waited for %v", took)
		}
	})
}
