package check

import (
	"context"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/fs/upkeep"
	"dfs/net/cluster"
)

const (
	verifiedBytes = 16 << 20 // memory of one generation of answers
	answerBytes   = 128      // of an answer without its runs
	runBytes      = 8
)

// replicaKey identifies an extent on one peer.
type replicaKey struct {
	peer   cluster.PeerID
	extent blockstore.ID
}

// extentExaminer is implemented by upkeep.StoreMaintainer.
type extentExaminer interface {
	ExamineAt(context.Context, cluster.PeerID, upkeep.ExtentHealthRequest) (*upkeep.ExamineReply, error)
}

// verifiedCache remembers the good blocks of replicas during one walk. A peer examines an extent as a whole, and
// hundreds of small files or pieces of a file may share that extent.
type verifiedCache struct {
	young, old  map[replicaKey]blockset.Set // old is dropped when young is full
	bytes       int                         // of young
	examineOnce bool                        // see upkeep.ExtentHealthRequest
}

// missingBlocks returns the blocks of s that are missing or rotten on a peer. Such a result always comes from a new
// answer, because the peer may have got the blocks since an earlier one.
func (v *verifiedCache) missingBlocks(
	ctx context.Context, examiner extentExaminer, peer cluster.PeerID, span blockstore.Span, quick bool,
) (blockset.Set, error) {
	if v.covers(peer, span) {
		return nil, nil
	}
	r := replicaKey{peer, span.Extent}
	v.forget(r)
	reply, err := examiner.ExamineAt(ctx, peer,
		upkeep.ExtentHealthRequest{Extent: span.Extent, Quick: quick, Once: v.examineOnce})
	if err != nil {
		return nil, err
	}
	good := reply.Live.Minus(reply.Bad)
	wanted := blockset.Of(span.First, span.Count)
	if len(good.Minus(wanted)) > 0 { // most extents are one piece of one file, and need no room here
		v.remember(r, good)
	}
	return wanted.Minus(good), nil
}

// covers reports whether a peer is known to have all blocks of s.
func (v *verifiedCache) covers(peer cluster.PeerID, span blockstore.Span) bool {
	r := replicaKey{peer, span.Extent}
	want := blockset.Run{First: span.First, End: span.First + span.Count}
	return v.young[r].Covers(want) || v.old[r].Covers(want)
}

func (v *verifiedCache) forget(r replicaKey) {
	delete(v.young, r)
	delete(v.old, r)
}

func (v *verifiedCache) remember(r replicaKey, good blockset.Set) {
	if v.young == nil || v.bytes >= verifiedBytes {
		v.old = v.young
		v.young = map[replicaKey]blockset.Set{}
		v.bytes = 0
	}
	v.young[r] = good
	v.bytes += answerBytes + runBytes*cap(good)
}
