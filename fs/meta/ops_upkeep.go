package meta

import (
	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/acl"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// The ops of delegations and of background work, which programs do not see.

var upkeep = Traits{Bookkeeping, FitsAlways, Proposed}

func (EndDelegation) kind() *kind { return endDelegationOp }

var endDelegationOp = describe(spec[EndDelegation]{
	number: 8, name: "end delegations", level: level.First, Traits: upkeep,
	sender: admins, readerMay: func(o EndDelegation, c state.ProposalContext) bool { return o.Session == c.Session },
	touches: func(o EndDelegation) Touched { return Touched{Inos: o.Inos, Ending: o.Inos} },
	fields: func(f *wire.FieldCodec, o *EndDelegation) {
		wire.Uints(f, &o.Session)
		inosFields(f, &o.Inos)
	},
	apply: (*apply).endDelegation,
})

func (Reap) kind() *kind { return reapOp }

var reapOp = describe(spec[Reap]{
	number: 9, name: "reap", level: level.First, Traits: upkeep, sender: admins,
	fields: func(f *wire.FieldCodec, o *Reap) { inosFields(f, &o.Inos) },
	apply:  (*apply).reap,
})

func (Trim) kind() *kind { return trimOp }

var trimOp = describe(spec[Trim]{
	number: 10, name: "trim", level: level.First, Traits: upkeep, sender: admins,
	fields: func(f *wire.FieldCodec, o *Trim) { wire.Uints(f, &o.Ino) },
	apply:  (*apply).trim,
})

func (o Stable) kind() *kind {
	if o.unmeasured {
		return unmeasuredStableOp
	}
	return stableOp
}

// Stable had another number while only its reads were bounded.
var unmeasuredStableOp, stableOp = describe(stableSpec(11, true)), describe(stableSpec(25, false))

func stableSpec(number byte, unmeasured bool) spec[Stable] {
	return spec[Stable]{
		number: number, name: "settle commits", level: level.First, Traits: upkeep, sender: admins,
		fields: func(f *wire.FieldCodec, o *Stable) {
			o.unmeasured = unmeasured
			wire.List(f, &o.Marks, ListMax, func(m *Mark) {
				wire.Fixed(f, m.Peer[:])
				wire.Uints(f, &m.Index)
			})
			wire.List(f, &o.Absent, ListMax, func(p *cluster.PeerID) { wire.Fixed(f, p[:]) })
		},
		apply: (*apply).stable,
	}
}

func (Replace) kind() *kind { return replaceOp }

var replaceOp = describe(spec[Replace]{
	number: 12, name: "replace extents", level: level.First, levelOf: levelOfReplace, Traits: upkeep,
	sender: users, userMay: func(a *apply, o Replace) (bool, error) { return a.open(o.Ino, acl.MayWrite) },
	readerMay: func(o Replace, c state.ProposalContext) bool { return reportsLostReplica(o, c.Peer) },
	fields:    replaceFields,
	apply:     plain(func(a *apply, o Replace) error { return a.replace(o, a.addNew, false) }),
})

func levelOfReplace(o Replace) uint32 { return max(levelOfExtents(o.Old), levelOfExtents(o.New)) }

func replaceFields(f *wire.FieldCodec, o *Replace) {
	wire.Uints(f, &o.Ino)
	wire.Field(f, &o.Old, appendExtents, readExtents)
	wire.Field(f, &o.New, appendExtents, readExtents)
}

func (Confirm) kind() *kind { return confirmOp }

var confirmOp = describe(spec[Confirm]{
	number: 13, name: "confirm deletions", level: level.First, Traits: upkeep, sender: admins,
	fields: func(f *wire.FieldCodec, o *Confirm) {
		wire.Fixed(f, o.Peer[:])
		wire.Uints(f, &o.Index)
	},
	apply: (*apply).confirm,
})

func (Format) kind() *kind { return formatOp }

var formatOp = describe(spec[Format]{
	number: 14, name: "format", level: level.First, Traits: upkeep, sender: admins,
	fields: func(f *wire.FieldCodec, o *Format) {
		wire.Uint32s(f, &o.Mode, &o.UID, &o.GID)
		wire.Ints(f, &o.Time)
	},
	apply: plain((*apply).format),
})

func (Reserve) kind() *kind { return reserveOp }

var reserveOp = describe(spec[Reserve]{
	number: 15, name: "reserve inode numbers", level: level.First, Traits: upkeep, sender: users,
	fields: func(f *wire.FieldCodec, o *Reserve) { wire.Uints(f, &o.Count) },
	apply:  (*apply).reserve,
})

func (Batch) kind() *kind { return batchOp }

// Part.Apply carries out the ops of a batch one by one, each by its own description.
var batchOp = describe(spec[Batch]{
	number: 16, name: "batch", Traits: upkeep, sender: admins,
	level: level.First, levelOf: func(o Batch) (lowest uint32) {
		for _, op := range o.Ops {
			lowest = max(lowest, levelOf(op))
		}
		return lowest
	},
	fields: func(f *wire.FieldCodec, o *Batch) {
		wire.Uints(f, &o.For, &o.Upto)
		wire.List(f, &o.Ops, BatchMax, func(op *Op) { wire.Checked(f, op, appendBatched, readBatched) })
		if !f.More(!o.Peer.IsZero()) {
			return
		}
		wire.Fixed(f, o.Peer[:])
		if f.More(o.In != 0) {
			wire.Uints(f, &o.In)
		}
	},
	apply: plain(func(*apply, Batch) error { return fault.New("apply", fault.Invalid, "a batch is no single op") }),
})

func appendBatched(op Op, b []byte) []byte { return wire.AppendBytes(b, op.kind().append(nil, op)) }

func readBatched(d *wire.Reader) (Op, error) { return decodeBatched(d.Bytes(batchedMax)) }

func decodeBatched(b []byte) (Op, error) {
	op, err := decodeOp(b)
	if err == nil && op.kind().Route != Batched {
		err = state.Newer("op %d in a batch", op.kind().number)
	}
	return op, err
}

func (EndLocks) kind() *kind { return endLocksOp }

var endLocksOp = describe(spec[EndLocks]{
	number: 19, name: "end locks", level: level.First, Traits: upkeep, sender: admins,
	fields: func(f *wire.FieldCodec, o *EndLocks) { wire.Uints(f, &o.Session) },
	apply:  (*apply).endLocks,
})

func (MakeStripe) kind() *kind { return makeStripeOp }

var makeStripeOp = describe(spec[MakeStripe]{
	number: 26, name: "make a stripe", Traits: upkeep, sender: admins,
	level: level.Stripes, levelOf: func(o MakeStripe) uint32 {
		if len(o.Stripe.Far) > 0 {
			return level.Programs
		}
		if o.Stripe.Key != 0 {
			return level.Sealed
		}
		return level.Stripes
	},
	fields: func(f *wire.FieldCodec, o *MakeStripe) {
		id := o.Stripe.ID
		wire.Fixed(f, id[:])
		wire.Checked(f, &o.Stripe, func(s Stripe, b []byte) []byte { return s.append(b) }, readStripe)
		o.Stripe.ID = id
		packedFields(f, &o.Pieces)
	},
	apply: plain((*apply).makeStripe),
})

func packedFields(f *wire.FieldCodec, pieces *[]Packed) {
	wire.List(f, pieces, PackMax, func(p *Packed) {
		wire.Uints(f, &p.Ino)
		wire.Ints(f, &p.Off)
		wire.Field(f, &p.Span, appendSpan, readSpan)
		truncated(f, &p.Tail)
		wire.Uint32s(f, &p.At)
	})
}

func (MoveShard) kind() *kind { return moveShardOp }

var moveShardOp = describe(spec[MoveShard]{
	number: 27, name: "move a shard", level: level.Stripes, Traits: upkeep, sender: admins,
	fields: func(f *wire.FieldCodec, o *MoveShard) {
		wire.Fixed(f, o.Shard[:])
		wire.Fixed(f, o.From[:])
		wire.Fixed(f, o.To[:])
	},
	apply: plain((*apply).moveShard),
})

func (Relayout) kind() *kind { return relayoutOp }

var relayoutOp = describe(spec[Relayout]{
	number: 28, name: "pass on a layout", level: level.Relayouts, Traits: upkeep, sender: admins,
	fields: func(f *wire.FieldCodec, o *Relayout) { wire.Uints(f, &o.Dir) },
	apply:  (*apply).relayout,
})

func (Recount) kind() *kind { return recountOp }

var recountOp = describe(spec[Recount]{
	number: 29, name: "recount replicas", level: level.Relayouts, Traits: upkeep, sender: admins,
	fields: func(f *wire.FieldCodec, o *Recount) {
		wire.List(f, &o.Spots, ListMax, func(s *FileOffset) {
			wire.Uints(f, &s.Ino)
			wire.Ints(f, &s.Off)
		})
	},
	apply: plain((*apply).recount),
})

func (Acquire) kind() *kind { return acquireOp }

var acquireOp = describe(spec[Acquire]{
	number: 30, name: "delegate", level: level.Acquisitions, Traits: upkeep, sender: admins,
	fields: func(f *wire.FieldCodec, o *Acquire) { inosFields(f, &o.Inos) },
	apply:  plain((*apply).acquire),
})

func (Renew) kind() *kind { return renewOp }

var renewOp = describe(spec[Renew]{
	number: 31, name: "encrypt shared extents", level: level.Encryption, Traits: upkeep, sender: admins,
	fields: func(f *wire.FieldCodec, o *Renew) {
		wire.Bools(f, &o.Again)
		replaceFields(f, &o.Replace)
	},
	apply: plain(func(a *apply, o Renew) error {
		return a.replace(o.Replace, func(n *node, rec record) error { return a.addShared(n, rec, o.Again) }, false)
	}),
})

func (PackSmall) kind() *kind { return packSmallOp }

var packSmallOp = describe(spec[PackSmall]{
	number: 32, name: "pack small files", level: level.Packs, Traits: upkeep, sender: admins,
	fields: func(f *wire.FieldCodec, o *PackSmall) {
		wire.Field(f, &o.Span, appendSpan, readSpan)
		wire.Field(f, &o.Location, func(b []byte, l placement.Location) []byte { return l.Append(b) },
			placement.ReadLocation)
		packedFields(f, &o.Pieces)
	},
	apply: (*apply).packSmall,
})
