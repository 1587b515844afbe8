package upkeep

import (
	"context"
	"slices"

	"dfs/blockstore"
	"dfs/net/cluster"
	"dfs/net/wire"
)

const (
	KindLocate = wire.KindAdmin + 61 // asks a peer which of its disks holds each of a list of extents
	locateMax  = 1024                // extents per request
)

// The messages of DisksOf. The reply has one disk number for each extent of the request.
type (
	extentDiskRequest struct{ extents []blockstore.ID }
	extentDiskReply   struct{ disks []byte }
)

func (*extentDiskRequest) Kind() wire.Kind          { return KindLocate }
func (m *extentDiskRequest) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *extentDiskRequest) Decode(b []byte) error  { return wire.ReadFields(b, m.fields) }

func (m *extentDiskRequest) fields(f *wire.FieldCodec) {
	wire.List(f, &m.extents, locateMax, func(id *blockstore.ID) { wire.Fixed(f, id[:]) })
}

func (*extentDiskReply) Kind() wire.Kind          { return KindLocate }
func (m *extentDiskReply) Append(b []byte) []byte { return append(b, m.disks...) }
func (m *extentDiskReply) Decode(b []byte) error  { m.disks = slices.Clone(b); return nil }

// ServeLocate handles the requests of DisksOf.
func (sm *StoreMaintainer) ServeLocate(
	ctx context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
) (wire.Message, error) {
	var m extentDiskRequest
	if err := body.DecodeInto(&m); err != nil {
		return nil, err
	}
	return &extentDiskReply{sm.DisksOf(ctx, sm.ID.ID(), m.extents)}, nil
}

// DisksOf returns the number of the disk on which a member holds each extent. If the member does not answer, all
// numbers are 0, as if it had a single disk.
func (sm *StoreMaintainer) DisksOf(ctx context.Context, p cluster.PeerID, extents []blockstore.ID) (disks []byte) {
	if p == sm.ID.ID() {
		for _, id := range extents {
			disks = append(disks, byte(sm.Blocks.DiskOf(ctx, id)))
		}
		return disks
	}
	_, member := sm.Roster.Member(p)
	for part := range slices.Chunk(extents, locateMax) {
		var reply extentDiskReply
		if !member || sm.Net.Call(ctx, p, &extentDiskRequest{part}, &reply) != nil || len(reply.disks) != len(part) {
			return make([]byte, len(extents))
		}
		disks = append(disks, reply.disks...)
	}
	return disks
}
