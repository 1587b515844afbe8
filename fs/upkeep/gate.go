package upkeep

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/member"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// These messages need level.Homes.
const (
	KindStanding = wire.KindAdmin + 26
	KindAdopt    = wire.KindAdmin + 27
)

const (
	standingMax = 64 << 10        // maximal size of an answer
	confirmLoss = 5 * time.Second // see repair.Gate.Confirm
)

var (
	_ repair.Holders      = (*Upkeep)(nil)
	_ member.CopyVerifier = (*Upkeep)(nil)

	errOldPeers = fault.New("ask a peer", fault.Unsupported, "not all peers are updated")
)

// Intact implements repair.Holders.
func (u *Upkeep) Intact(ctx context.Context, p cluster.PeerID, id blockstore.ID) (blockset.Set, error) {
	has, err := u.Holds(ctx, p, Examine{Extent: id})
	if err != nil {
		return nil, err
	}
	return has.Live.Minus(has.Bad), nil
}

// indexed is repair.Gate.Indexed.
func (u *Upkeep) indexed(ctx context.Context, p cluster.PeerID, id blockstore.ID) blockset.Set {
	has, err := u.askStore(ctx, p, Examine{Extent: id, Quick: true})
	if err != nil {
		return nil
	}
	return has.Live.Minus(has.Bad)
}

// AllDisks implements repair.Holders.
func (u *Upkeep) AllDisks(ctx context.Context, p cluster.PeerID) error {
	s, err := u.Standing(ctx, p)
	if errors.Is(err, fault.Unsupported) {
		s.DiskTrouble = u.Roster.AllHints()[p].DiskTrouble
		err = nil
	}
	if m, _ := u.Roster.Member(p); s.DiskTrouble != "" {
		return fault.New("verify", fault.Unreachable, "%s reports %q", m.Name, s.DiskTrouble)
	}
	return err
}

// standing is the question, which is empty, and the answer: a member.StoreCondition in JSON.
type standing struct{ Doc []byte }

func (*standing) Kind() wire.Kind             { return KindStanding }
func (m *standing) Append(b []byte) []byte    { return wire.AppendFields(b, m.fields) }
func (m *standing) Decode(b []byte) error     { return wire.ReadKnownFields(b, m.fields) }
func (m *standing) fields(f *wire.FieldCodec) { wire.OwnBytes(f, &m.Doc, standingMax) }

// Standing implements member.CopyVerifier.
func (u *Upkeep) Standing(ctx context.Context, p cluster.PeerID) (s member.StoreCondition, err error) {
	if p == u.ID.ID() {
		return u.standingHere(), nil
	}
	if u.Store.Machine.Level() < level.Homes {
		return s, errOldPeers
	}
	var said standing
	if err = u.Net.Call(ctx, p, &standing{}, &said); err == nil {
		err = json.Unmarshal(said.Doc, &s)
	}
	return s, err
}

// ServeStanding answers KindStanding.
func (u *Upkeep) ServeStanding(_ context.Context, _ cluster.PeerID, _ wire.Kind, body wire.Body) (wire.Message, error) {
	if err := body.Into(&standing{}); err != nil {
		return nil, err
	}
	doc, err := json.Marshal(u.standingHere())
	return &standing{doc}, err
}

func (u *Upkeep) standingHere() member.StoreCondition {
	s := member.StoreCondition{Surveying: u.Claims.Surveying(), DiskTrouble: u.DiskTrouble(), Copying: u.Copying(),
		Leaving: u.Verification(u.ID.ID().String())}
	s.Unverified = u.Unverified()
	h := u.Healer.Health() // includes the findings of a survey that had ended
	s.Bad = uint64(h.Waiting)
	s.Damaged = uint64(h.Damaged)
	if s.Unverified { // versions up to 0.5.0 know only this reason to keep an absent member
		s.Bad = max(s.Bad, s.Damaged+1)
	}
	if s.DiskTrouble == "" && u.Blocks.Failed() != nil {
		s.DiskTrouble = "its block store has stopped"
	}
	return s
}

// adopt asks a peer to store the remains of a damaged piece or shard.
type adopt meta.MapEntry

// adopted is its answer: they are on disk.
type adopted struct{}

func (*adopt) Kind() wire.Kind { return KindAdopt }
func (m *adopt) Append(b []byte) []byte {
	e := &m.Extent
	b = wire.AppendInt(wire.AppendUint(append(b, e.Span.Extent[:]...), uint64(m.Ino)), e.Off)
	return e.Location.Append(wire.AppendUint(wire.AppendUint(b, uint64(e.Span.First)), uint64(e.Span.Count)))
}

func (m *adopt) Decode(b []byte) error {
	r := wire.NewReader(b)
	e := &m.Extent
	copy(e.Span.Extent[:], r.Fixed(len(e.Span.Extent)))
	m.Ino, e.Off, e.Span.First, e.Span.Count = meta.Ino(r.Uint()), r.Int(), r.Uint32(), r.Uint32()
	e.Location = placement.ReadLocation(r)
	if uint64(e.Span.First)+uint64(e.Span.Count) > blockstore.MaxBlocks {
		return fault.New("adopt", fault.Invalid, "%v is no part of an extent", e.Span)
	}
	return r.Done()
}

func (*adopted) Kind() wire.Kind        { return KindAdopt }
func (*adopted) Append(b []byte) []byte { return b }
func (*adopted) Decode(b []byte) error  { return wire.NewReader(b).Done() }

// Adopt implements repair.Holders.
func (u *Upkeep) Adopt(ctx context.Context, p cluster.PeerID, k meta.MapEntry) error {
	if u.Store.Machine.Level() < level.Homes { // an older leader would take the remains for a whole copy
		return errOldPeers
	}
	if p == u.ID.ID() {
		return u.Healer.Adopt(ctx, k)
	}
	return u.callPatiently(ctx, p, (*adopt)(&k), &adopted{})
}

// ServeAdopt answers KindAdopt.
func (u *Upkeep) ServeAdopt(ctx context.Context, _ cluster.PeerID, _ wire.Kind, body wire.Body) (wire.Message, error) {
	var m adopt
	if err := body.Into(&m); err != nil {
		return nil, err
	}
	return &adopted{}, u.Healer.Adopt(ctx, meta.MapEntry(m))
}
