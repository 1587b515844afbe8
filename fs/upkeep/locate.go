package upkeep

import (
	"context"
	"slices"

	"dfs/blockstore"
	"dfs/cluster/level"
	"dfs/net/cluster"
	"dfs/net/wire"
)

const (
	KindLocate = wire.KindAdmin + 61 // asks a peer which of its disks have some extents; needs level.OnlyCopy
	locateMax  = 1024                // extents in a request
)

// locateRequest is the request, and locateReply has the number of a disk for each of its extents.
type (
	locateRequest struct{ extents []blockstore.ID }
	locateReply   struct{ disks []byte }
)

func (*locateRequest) Kind() wire.Kind { return KindLocate }

func (m *locateRequest) Append(b []byte) []byte { return appendIDs(b, m.extents) }

func (m *locateRequest) Decode(b []byte) (err error) {
	m.extents, err = decodeIDs(b, locateMax)
	return err
}

func appendIDs(b []byte, ids []blockstore.ID) []byte {
	b = wire.AppendUint(b, uint64(len(ids)))
	for _, id := range ids {
		b = append(b, id[:]...)
	}
	return b
}

func decodeIDs(b []byte, limit int) ([]blockstore.ID, error) {
	r := wire.NewReader(b)
	ids := make([]blockstore.ID, r.Count(limit))
	for i := range ids {
		copy(ids[i][:], r.Fixed(len(ids[i])))
	}
	return ids, r.Done()
}

func (*locateReply) Kind() wire.Kind          { return KindLocate }
func (m *locateReply) Append(b []byte) []byte { return append(b, m.disks...) }
func (m *locateReply) Decode(b []byte) error  { m.disks = slices.Clone(b); return nil }

// ServeLocate answers DisksOf.
func (sm *StoreMaintainer) ServeLocate(
	ctx context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
) (wire.Message, error) {
	var m locateRequest
	if err := body.DecodeInto(&m); err != nil {
		return nil, err
	}
	return &locateReply{sm.DisksOf(ctx, sm.ID.ID(), m.extents)}, nil
}

// DisksOf returns for each extent the number of the member's disk that has it. A member that does not tell counts as
// one disk.
func (sm *StoreMaintainer) DisksOf(ctx context.Context, p cluster.PeerID, extents []blockstore.ID) (disks []byte) {
	if p == sm.ID.ID() {
		for _, id := range extents {
			disks = append(disks, byte(sm.Blocks.DiskOf(ctx, id)))
		}
		return disks
	}
	_, member := sm.Roster.Member(p)
	for part := range slices.Chunk(extents, locateMax) {
		var reply locateReply
		if !member || sm.Store.Machine.Level() < level.OnlyCopy ||
			sm.Net.Call(ctx, p, &locateRequest{part}, &reply) != nil || len(reply.disks) != len(part) {
			return make([]byte, len(extents))
		}
		disks = append(disks, reply.disks...)
	}
	return disks
}
