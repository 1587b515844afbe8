package upkeep

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/cluster/level"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// KindExamineMany is the batched form of KindExamine. It needs level.Everyday.
const KindExamineMany = wire.KindAdmin + 67

// Limits of one call of ExamineManyAt.
const (
	batchExtentsMax   = 16 << 10
	batchRunsMax      = 64 << 10        // runs of blocks in a reply; each takes up to four bytes
	batchTimeLimit    = examinePoll / 5 // no new read starts after this time
	singleRequestsMax = 16              // concurrent requests to an older peer
)

// The messages of ExamineManyAt.
type (
	examineManyRequest struct {
		extents []blockstore.ID
		quick   bool // see ExtentHealthRequest; needs level.TrueResults
	}
	examineManyReply struct{ answers []*ExamineReply }
)

func (*examineManyRequest) Kind() wire.Kind          { return KindExamineMany }
func (m *examineManyRequest) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *examineManyRequest) Decode(b []byte) error  { return wire.ReadFields(b, m.fields) }

func (m *examineManyRequest) fields(f *wire.FieldCodec) {
	wire.List(f, &m.extents, batchExtentsMax, func(id *blockstore.ID) { wire.Fixed(f, id[:]) })
	if f.More(m.quick) {
		wire.Bools(f, &m.quick)
	}
}

func (*examineManyReply) Kind() wire.Kind          { return KindExamineMany }
func (m *examineManyReply) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *examineManyReply) Decode(b []byte) error  { return wire.ReadFields(b, m.fields) }

func (m *examineManyReply) fields(f *wire.FieldCodec) {
	wire.List(f, &m.answers, batchExtentsMax, func(reply **ExamineReply) {
		answered := *reply != nil
		wire.Bools(f, &answered)
		if !answered {
			return
		}
		if f.Reading() {
			*reply = &ExamineReply{}
		}
		(*reply).fields(f)
	})
}

// ServeExamineMany handles the requests of ExamineManyAt.
func (sm *StoreMaintainer) ServeExamineMany(
	ctx context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
) (wire.Message, error) {
	var m examineManyRequest
	if err := body.DecodeInto(&m); err != nil {
		return nil, err
	}
	return &examineManyReply{examineUntilLimit(ctx, m, sm.examineLocal)}, ctx.Err()
}

// examineUntilLimit examines extents in order until it reaches batchRunsMax or batchTimeLimit.
func examineUntilLimit(
	ctx context.Context, m examineManyRequest,
	examine func(context.Context, ExtentHealthRequest) (*ExamineReply, error),
) (answers []*ExamineReply) {
	began := time.Now()
	runs := 0
	for _, id := range m.extents {
		reply, err := examine(ctx, ExtentHealthRequest{Extent: id, Quick: m.quick})
		if err == nil {
			runs += len(reply.Live) + len(reply.Bad)
		} else {
			reply = nil
		}
		answers = append(answers, reply)
		if runs >= batchRunsMax || time.Since(began) >= batchTimeLimit || ctx.Err() != nil {
			break
		}
	}
	return answers
}

// ExamineManyAt is the batched form of ExamineAt. It returns replies for a non-empty prefix of ids, and the caller asks
// again for the rest. A reply is nil if the member could not examine that extent.
func (sm *StoreMaintainer) ExamineManyAt(
	ctx context.Context, p cluster.PeerID, ids []blockstore.ID, quick bool,
) ([]*ExamineReply, error) {
	// fsck, where and member removal also run at levels that are too old for the mount.
	formatLevel := sm.Store.Machine.Level()
	isUnderstood := formatLevel >= level.TrueResults || (formatLevel >= level.Everyday && !quick)
	if _, member := sm.Roster.Member(p); !member || !isUnderstood {
		return sm.examineSingly(ctx, p, ids[:min(len(ids), singleRequestsMax)], quick)
	}

	ids = ids[:min(len(ids), batchExtentsMax)]
	awaitsLoggedExtent := make([]bool, len(ids))
	for i, id := range ids {
		awaitsLoggedExtent[i] = sm.Pool.AwaitsLoggedExtent(id, p)
	}

	answers, err := sm.sendExamineMany(ctx, p, examineManyRequest{ids, quick})
	for i, reply := range answers {
		if awaitsLoggedExtent[i] && reply != nil && len(reply.Live) == 0 {
			reply.Live = blockset.Of(0, meta.LoggedExtentBlocksMax)
		}
	}
	return answers, err
}

func (sm *StoreMaintainer) sendExamineMany(
	ctx context.Context, p cluster.PeerID, m examineManyRequest,
) ([]*ExamineReply, error) {
	if p == sm.ID.ID() {
		return examineUntilLimit(ctx, m, sm.examineLocal), nil
	}
	var reply examineManyReply
	if err := sm.callWhileAlive(ctx, p, &m, &reply); err != nil {
		return nil, fault.WrapKind("examine", fault.Unreachable, err)
	}
	if n := len(reply.answers); n == 0 || n > len(m.extents) {
		return nil, fault.New("examine", fault.Invalid, "%d answers for %d extents", n, len(m.extents))
	}
	return reply.answers, nil
}

// examineSingly implements ExamineManyAt with one request per extent, for peers that lack the batched message.
func (sm *StoreMaintainer) examineSingly(
	ctx context.Context, p cluster.PeerID, ids []blockstore.ID, quick bool,
) ([]*ExamineReply, error) {
	answers := make([]*ExamineReply, len(ids))
	var group errgroup.Group
	for i, id := range ids {
		group.Go(func() error {
			reply, err := sm.ExamineAt(ctx, p, ExtentHealthRequest{Extent: id, Quick: quick})
			if err == nil {
				answers[i] = reply
			}
			return err
		})
	}

	err := group.Wait()
	firstFailed := slices.Index(answers, nil)
	switch {
	case firstFailed > 0: // the next call repeats that request
		return answers[:firstFailed], nil
	case slices.ContainsFunc(answers, func(reply *ExamineReply) bool { return reply != nil }):
		return answers, nil
	}
	return nil, err
}
