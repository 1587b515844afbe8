package trash

import (
	"context"
	"slices"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// scatterExtents makes the peers report that a deletion of the present extents would not lead to a compaction.
func (f *purgerFixture) scatterExtents() {
	lastScattered := f.lastExtentID
	f.purger.Gain = func(_ context.Context, _ cluster.PeerID, spans []blockstore.Span) (int64, []bool, error) {
		var bytes int64
		var useful []bool
		for _, s := range spans {
			useful = append(useful, s.Extent[0] > lastScattered)
			if s.Extent[0] > lastScattered {
				bytes += s.Bytes()
			}
		}
		return bytes, useful, nil
	}
}

func TestEvictionSkipsFilesThatCompactionCannotFree(t *testing.T) {
	drive := newTrashWithFiveFiles(t)
	drive.scatterExtents()
	drive.causeShortage(4)
	drive.checkPurgeLeaves(fivePaths)

	drive.createAndRemove(20, "/film", "/more")
	drive.causeShortage(4)
	drive.checkPurgeLeaves(fivePaths + " /more")
}

// The write lacks room on one more peer. A deletion frees bytes on two, but only one of them would compact.
func TestEvictionCountsOnThePeerThatGainsRoom(t *testing.T) {
	for scattered := range 2 {
		drive := newTrashWithFiveFiles(t)
		drive.purger.Gain = func(_ context.Context, p cluster.PeerID, spans []blockstore.Span) (int64, []bool, error) {
			if p == drive.peer(scattered).ID {
				return 0, make([]bool, len(spans)), nil
			}
			return int64(len(spans)) * mib, slices.Repeat([]bool{true}, len(spans)), nil
		}

		drive.leaveRoom(0, 0, 100)
		drive.requestEviction(2, 4)
		drive.checkPurgeLeaves("/2 /3 /4 /5")
	}
}

func TestAllBytesCountOnAPeerThatDoesNotAnswer(t *testing.T) {
	drive := newTrashWithFiveFiles(t)
	drive.purger.Gain = func(context.Context, cluster.PeerID, []blockstore.Span) (int64, []bool, error) {
		return 0, nil, fault.Unreachable
	}
	drive.causeShortage(4)
	drive.checkPurgeLeaves("/2 /3 /4 /5")
}

func TestWriteFailsSoonIfEvictionCannotHelp(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		drive := newTrashWithFiveFiles(t)
		drive.scatterExtents()
		drive.leaveRoom(0, 0, 0)
		cache := &FailedEvictionCache{}
		measureWait := func() time.Duration {
			start := time.Now()
			waiter := RoomWaiter{View: drive.purger.View, Propose: drive.Apply, Refusal: cache, Bytes: mib}
			for waiter.Await(t.Context()) {
				drive.now = time.Now()
				drive.checkTrashAfter(awaitPoll, fivePaths)
			}
			return time.Since(start)
		}
		if first, similar := measureWait(), measureWait(); first > awaitIdleTimeout/3 || similar > 0 {
			t.Errorf("the writes have waited for %v and %v", first, similar)
		}

		time.Sleep(denialTTL)
		if later := measureWait(); later < denialSettleDelay {
			t.Errorf("an old denial has ended a wait after %v", later)
		}
	})
}

func TestWriteFailsSoonAfterTrashIsEmptied(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		drive := newTrashWithFiveFiles(t)
		drive.now = time.Now()
		drive.emptyAs(0, "/")
		drive.reapOrphans()
		drive.leaveRoom(0, 0, 0) // other writes have taken the room

		start := time.Now()
		waiter := RoomWaiter{View: drive.purger.View, Propose: drive.Apply, Refusal: &FailedEvictionCache{}, Bytes: mib}
		for waiter.Await(t.Context()) {
			drive.now = time.Now()
			drive.checkTrashAfter(awaitPoll, "")
		}
		if elapsed := time.Since(start); elapsed > awaitIdleTimeout/3 {
			t.Errorf("it has waited for %v", elapsed)
		}
	})
}

// The write needs the room of all five files. Three of them go between two checks, and the peers report that late.
func TestWriteIsNotDeniedBeforePeersReportDroppedEntries(t *testing.T) {
	drive := newTrashWithFiveFiles(t)
	drive.causeShortage(45)
	drive.checkTrashAfter(peerReportDelay, fivePaths)

	for _, p := range []string{"/1", "/2", "/3"} {
		drive.emptyAs(0, p)
	}
	drive.reapOrphans()
	drive.checkTrashAfter(peerReportDelay, "/4 /5")

	denial, err := drive.view().LastDenial()
	drive.must(err)
	if len(denial.Wants) > 0 {
		t.Errorf("the leader has denied %v", denial.Wants)
	}

	drive.causeShortage(15)
	drive.checkPurgeLeaves("")
}
