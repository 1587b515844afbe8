package upkeep

import (
	"context"

	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/net/cluster"
	"dfs/net/wire"
)

// KindPull is the kind of requests to copy an extent.
const KindPull = wire.KindAdmin + 25

// pull asks a peer to copy an extent from its holders into its own store. Older versions answer fault.Unsupported.
type pull pool.CopyRequest

// pulled is its answer: the copy is on disk.
type pulled struct{}

func (*pull) Kind() wire.Kind { return KindPull }
func (m *pull) Append(b []byte) []byte {
	b = wire.AppendUint(append(b, m.Span.Extent[:]...), uint64(m.Span.Count))
	b = wire.AppendInt(wire.AppendUint(b, m.Note.Ino), m.Note.Off)
	b = wire.AppendInt(wire.AppendUint(b, m.Note.Session), m.Note.Time)
	return m.From.Append(b)
}

func (m *pull) Decode(b []byte) error {
	r := wire.NewReader(b)
	copy(m.Span.Extent[:], r.Fixed(len(m.Span.Extent)))
	m.Span.Count = r.Uint32()
	m.Note.Ino, m.Note.Off, m.Note.Session, m.Note.Time = r.Uint(), r.Int(), r.Uint(), r.Int()
	m.From = placement.ReadLocation(r)
	return r.Done()
}

func (*pulled) Kind() wire.Kind        { return KindPull }
func (*pulled) Append(b []byte) []byte { return b }
func (*pulled) Decode(b []byte) error  { return wire.NewReader(b).Done() }

// AskToPull is the pool's Ask.
func (u *Upkeep) AskToPull(ctx context.Context, to cluster.PeerID, o pool.CopyRequest) error {
	return u.Net.Call(ctx, to, (*pull)(&o), &pulled{})
}

// ServePull answers KindPull.
func (u *Upkeep) ServePull(ctx context.Context, _ cluster.PeerID, _ wire.Kind, body wire.Body) (wire.Message, error) {
	var m pull
	if err := body.Into(&m); err != nil {
		return nil, err
	}
	if !m.From.Striped() && u.indexed(ctx, u.ID.ID(), m.Span.Extent).Len() == m.Span.Count {
		m.From.Peers = append(m.From.Peers, u.ID.ID()) // a returned disk has it, and the pool reads that copy first
	}
	if err := u.Pool.Pull(ctx, pool.CopyRequest(m)); err != nil {
		return nil, err
	}
	return &pulled{}, nil
}
