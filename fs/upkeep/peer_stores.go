package upkeep

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/cluster/level"
	"dfs/cluster/member"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Message kinds of StoreCondition and Adopt.
const (
	KindStoreCondition = wire.KindAdmin + 26
	KindAdopt          = wire.KindAdmin + 27
)

const (
	conditionBytesMax = 64 << 10        // maximum size of a storeConditionMessage
	confirmLossAfter  = 5 * time.Second // see repair.ReplicaDropSafetyCheck.ConfirmLossAfter
)

var (
	_ repair.PeerStores   = (*StoreMaintainer)(nil)
	_ member.CopyVerifier = (*StoreMaintainer)(nil)
)

// IntactBlocks implements repair.PeerStores.
func (sm *StoreMaintainer) IntactBlocks(ctx context.Context, p cluster.PeerID, id blockstore.ID) (blockset.Set, error) {
	reply, err := sm.ExamineAt(ctx, p, ExtentHealthRequest{Extent: id})
	if err != nil {
		return nil, err
	}
	return reply.Live.Minus(reply.Bad), nil
}

// IntactBlocksOfMany implements repair.PeerStores.
func (sm *StoreMaintainer) IntactBlocksOfMany(
	ctx context.Context, p cluster.PeerID, ids []blockstore.ID,
) (map[blockstore.ID]blockset.Set, error) {
	good := make(map[blockstore.ID]blockset.Set, len(ids))
	for len(ids) > 0 {
		replies, err := sm.ExamineManyAt(ctx, p, ids, false)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		for i, reply := range replies {
			if reply != nil {
				good[ids[i]] = reply.Live.Minus(reply.Bad)
			}
		}
		ids = ids[len(replies):]
	}
	return good, nil
}

// indexedBlocks returns the blocks of an extent that a peer's index lists, or nil after an error. The peer reads them
// only if it suspects them.
func (sm *StoreMaintainer) indexedBlocks(ctx context.Context, p cluster.PeerID, id blockstore.ID) blockset.Set {
	reply, err := sm.sendExamine(ctx, p, ExtentHealthRequest{Extent: id, Quick: true})
	if err != nil {
		return nil
	}
	return reply.Live.Minus(reply.Bad)
}

// CheckAllDisks implements repair.PeerStores.
func (sm *StoreMaintainer) CheckAllDisks(ctx context.Context, p cluster.PeerID) error {
	s, err := sm.StoreCondition(ctx, p)
	if errors.Is(err, fault.Unsupported) {
		s.DiskTrouble = sm.Roster.AllHints()[p].DiskTrouble
		err = nil
	}
	if m, _ := sm.Roster.Member(p); s.DiskTrouble != "" {
		return fault.New("verify", fault.Unreachable, "%s reports %q", m.Name, s.DiskTrouble)
	}
	return err
}

// storeConditionMessage is empty as a request. As a reply, it holds a member.StoreCondition in JSON.
type storeConditionMessage struct{ Doc []byte }

func (*storeConditionMessage) Kind() wire.Kind          { return KindStoreCondition }
func (m *storeConditionMessage) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *storeConditionMessage) Decode(b []byte) error  { return wire.ReadKnownFields(b, m.fields) }
func (m *storeConditionMessage) fields(f *wire.FieldCodec) {
	wire.CopiedBytes(f, &m.Doc, conditionBytesMax)
}

// StoreCondition implements member.CopyVerifier.
func (sm *StoreMaintainer) StoreCondition(ctx context.Context, p cluster.PeerID) (s member.StoreCondition, err error) {
	if p == sm.ID.ID() {
		return sm.localStoreCondition(), nil
	}
	if sm.Store.Machine.Level() < level.Homes { // members can be removed at any format level
		return s, fault.New("ask a peer", fault.Unsupported, "not all peers are updated")
	}
	var reply storeConditionMessage
	if err = sm.Net.Call(ctx, p, &storeConditionMessage{}, &reply); err == nil {
		err = json.Unmarshal(reply.Doc, &s)
	}
	return s, err
}

// ServeStoreCondition handles the requests of StoreCondition.
func (sm *StoreMaintainer) ServeStoreCondition(
	_ context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
) (wire.Message, error) {
	if err := body.DecodeInto(&storeConditionMessage{}); err != nil {
		return nil, err
	}
	doc, err := json.Marshal(sm.localStoreCondition())
	return &storeConditionMessage{doc}, err
}

func (sm *StoreMaintainer) localStoreCondition() member.StoreCondition {
	s := member.StoreCondition{
		Surveying:   sm.MissingDetector.IsSurveying(),
		DiskTrouble: sm.DiskTrouble(),
		Copying:     sm.Copying(),
		Leaving:     sm.Verification(sm.ID.ID().String()),
	}
	s.Unverified = sm.Unverified()
	h := sm.Healer.Stats() // read after Surveying, so that it includes a finished survey's findings
	s.Bad = uint64(h.Waiting)
	s.Damaged = uint64(h.Damaged)
	if s.Unverified { // releases up to 0.5.0 keep an absent member only if Bad > Damaged
		s.Bad = max(s.Bad, s.Damaged+1)
	}
	if s.DiskTrouble == "" && sm.Blocks.Failed() != nil {
		s.DiskTrouble = "its block store has stopped"
	}
	return s
}

// storeRemnantsRequest asks a peer to store the blocks of a damaged extent or shard that are still readable.
type storeRemnantsRequest meta.InodeExtentPair

// storeRemnantsReply confirms that the blocks are on disk.
type storeRemnantsReply struct{}

func (*storeRemnantsRequest) Kind() wire.Kind          { return KindAdopt }
func (m *storeRemnantsRequest) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }

func (m *storeRemnantsRequest) Decode(b []byte) error {
	err := wire.ReadFields(b, m.fields)
	if span := m.Extent.Span; uint64(span.First)+uint64(span.Count) > blockstore.MaxBlocks {
		return fault.New("adopt", fault.Invalid, "%v is no part of an extent", span)
	}
	return err
}

func (m *storeRemnantsRequest) fields(f *wire.FieldCodec) {
	span := &m.Extent.Span
	wire.Fixed(f, span.Extent[:])
	wire.Uints(f, &m.Ino)
	wire.Ints(f, &m.Extent.Off)
	wire.Uint32s(f, &span.First, &span.Count)
	m.Extent.Location.Fields(f)
}

func (*storeRemnantsReply) Kind() wire.Kind        { return KindAdopt }
func (*storeRemnantsReply) Append(b []byte) []byte { return b }
func (*storeRemnantsReply) Decode(b []byte) error  { return wire.NewReader(b).Done() }

// Adopt implements repair.PeerStores.
func (sm *StoreMaintainer) Adopt(ctx context.Context, p cluster.PeerID, piece meta.InodeExtentPair) error {
	if p == sm.ID.ID() {
		return sm.Healer.Adopt(ctx, piece)
	}
	return sm.callWhileAlive(ctx, p, (*storeRemnantsRequest)(&piece), &storeRemnantsReply{})
}

// ServeAdopt handles the requests of Adopt.
func (sm *StoreMaintainer) ServeAdopt(
	ctx context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
) (wire.Message, error) {
	var m storeRemnantsRequest
	if err := body.DecodeInto(&m); err != nil {
		return nil, err
	}
	return &storeRemnantsReply{}, sm.Healer.Adopt(ctx, meta.InodeExtentPair(m))
}
