package check

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/fs/upkeep"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
)

// threeDiskPeers are peers with three disks each, which take a second for an extent. Extent 7 is missing.
type threeDiskPeers struct {
	busy                                   sync.Map
	overlappingReads, badReports, requests atomic.Int64
}

// ExamineManyAt answers for up to five extents.
func (peers *threeDiskPeers) ExamineManyAt(
	_ context.Context, p cluster.PeerID, ids []blockstore.ID, _ bool,
) (replies []*upkeep.ExamineReply, _ error) {
	peers.requests.Add(1)
	for _, id := range ids[:min(len(ids), 5)] {
		replies = append(replies, peers.examine(p, id))
	}
	return replies, nil
}

func (peers *threeDiskPeers) examine(p cluster.PeerID, id blockstore.ID) *upkeep.ExamineReply {
	disk := [2]byte{p[0], id[0] % 3}
	if _, busy := peers.busy.Swap(disk, true); busy {
		peers.overlappingReads.Add(1)
	}
	defer peers.busy.Delete(disk)
	time.Sleep(time.Second)
	if id[0] == 7 {
		return &upkeep.ExamineReply{}
	}
	return &upkeep.ExamineReply{Live: blockset.Of(0, 1)}
}

func (peers *threeDiskPeers) DisksOf(_ context.Context, _ cluster.PeerID, ids []blockstore.ID) (disks []byte) {
	for _, id := range ids {
		disks = append(disks, id[0]%3)
	}
	return disks
}

func (peers *threeDiskPeers) ReportBad(context.Context, cluster.PeerID, blockstore.ID) {
	peers.badReports.Add(1)
}

func TestFsckReadsDisksInParallelWithOneStreamEach(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		peers := &threeDiskPeers{}
		start := time.Now()
		reader := replicaReader{stores: peers}
		spanOf := func(i byte) blockstore.Span { return blockstore.Span{Extent: blockstore.ID{i / 2}, Count: 1} }
		for i := range byte(60) {
			reader.planQuery(peerID(i%2), spanOf(i), 1)
		}
		reader.runPlannedQueries(t.Context())

		for i := range byte(60) {
			if missing, ok := reader.missingBlocks(t.Context(), peerID(i%2), spanOf(i)); !ok ||
				len(missing) > 0 != (i/2 == 7) {
				t.Errorf("replica %d lacks %v (%v)", i, missing, ok)
			}
		}

		got := [4]int64{
			int64(time.Since(start).Seconds()),
			peers.overlappingReads.Load(),
			peers.badReports.Load(),
			reader.checkedBytes.Load(),
		}
		if got != [4]int64{10, 0, 2, 60} {
			t.Errorf("rounds, reads beside others, reports, progress: %v", got)
		}
		if n := peers.requests.Load(); n != 60/5 {
			t.Errorf("%d requests", n)
		}
	})
}
