package meta

import (
	"dfs/blockstore/placement"
	"dfs/cluster/state"
	"dfs/fs/acl"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// The ops of delegations and of background work, which programs do not see.

var upkeepTraits = OpTraits{Bookkeeping, FitsAlways, Proposed}

func (EndDelegation) kind() *opDescriptor { return endDelegationOp }

var endDelegationOp = registerOp(opSpec[EndDelegation]{
	number:    8,
	name:      "end delegations",
	OpTraits:  upkeepTraits,
	sender:    admins,
	readerMay: func(o EndDelegation, c state.ProposalContext) bool { return o.Session == c.Session },
	touches:   func(o EndDelegation) TouchedInodes { return TouchedInodes{Inos: o.Inos, Ending: o.Inos} },
	fields: func(f *wire.FieldCodec, o *EndDelegation) {
		wire.Uints(f, &o.Session)
		inosFields(f, &o.Inos)
	},
	apply: (*opApplier).endDelegation,
})

func (ReapOrphans) kind() *opDescriptor { return reapOp }

var reapOp = registerOp(opSpec[ReapOrphans]{
	number:   9,
	name:     "reap",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields:   func(f *wire.FieldCodec, o *ReapOrphans) { inosFields(f, &o.Inos) },
	apply:    (*opApplier).reapOrphans,
})

func (TrimTruncated) kind() *opDescriptor { return trimOp }

var trimOp = registerOp(opSpec[TrimTruncated]{
	number:   10,
	name:     "trim",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields:   func(f *wire.FieldCodec, o *TrimTruncated) { wire.Uints(f, &o.Ino) },
	apply:    (*opApplier).trimTruncated,
})

func (o MarkCommitsDurable) kind() *opDescriptor {
	if o.legacyLimit {
		return legacyMarkDurableOp
	}
	return markDurableOp
}

// MarkCommitsDurable had another number while only its reads were bounded.
var legacyMarkDurableOp, markDurableOp = registerOp(markDurableSpec(11, true)), registerOp(markDurableSpec(25, false))

func markDurableSpec(number byte, legacyLimit bool) opSpec[MarkCommitsDurable] {
	return opSpec[MarkCommitsDurable]{
		number:   number,
		name:     "settle commits",
		OpTraits: upkeepTraits,
		sender:   admins,
		fields: func(f *wire.FieldCodec, o *MarkCommitsDurable) {
			o.legacyLimit = legacyLimit
			wire.List(f, &o.Marks, ListMax, func(m *PeerSyncedIndex) {
				wire.Fixed(f, m.Peer[:])
				wire.Uints(f, &m.Index)
			})
			wire.List(f, &o.Absent, ListMax, func(p *cluster.PeerID) { wire.Fixed(f, p[:]) })
		},
		apply: (*opApplier).markCommitsDurable,
	}
}

func (ReplaceExtents) kind() *opDescriptor { return replaceOp }

var replaceOp = registerOp(opSpec[ReplaceExtents]{
	number:   12,
	name:     "replace extents",
	OpTraits: upkeepTraits,
	sender:   users,
	userMay: func(a *opApplier, o ReplaceExtents) (bool, error) {
		return a.nonRootMay(o.Ino, acl.MayWrite)
	},
	readerMay: func(o ReplaceExtents, c state.ProposalContext) bool { return reportsLostReplica(o, c.Peer) },
	fields:    replaceFields,
	apply: withoutResult(func(a *opApplier, o ReplaceExtents) error {
		return a.replaceExtents(o, a.addNewExtent, false)
	}),
})

func replaceFields(f *wire.FieldCodec, o *ReplaceExtents) {
	wire.Uints(f, &o.Ino)
	wire.Field(f, &o.Old, appendExtents, readExtents)
	wire.Field(f, &o.New, appendExtents, readExtents)
}

func (ConfirmFreed) kind() *opDescriptor { return confirmFreedOp }

var confirmFreedOp = registerOp(opSpec[ConfirmFreed]{
	number:   13,
	name:     "confirm deletions",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *ConfirmFreed) {
		wire.Fixed(f, o.Peer[:])
		wire.Uints(f, &o.Index)
	},
	apply: (*opApplier).confirmFreed,
})

func (FormatDrive) kind() *opDescriptor { return formatOp }

var formatOp = registerOp(opSpec[FormatDrive]{
	number:   14,
	name:     "format",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *FormatDrive) {
		wire.Uint32s(f, &o.Mode, &o.UID, &o.GID)
		wire.Ints(f, &o.Time)
	},
	apply: withoutResult((*opApplier).formatDrive),
})

func (ReserveInos) kind() *opDescriptor { return reserveOp }

var reserveOp = registerOp(opSpec[ReserveInos]{
	number:   15,
	name:     "reserve inode numbers",
	OpTraits: upkeepTraits,
	sender:   users,
	fields:   func(f *wire.FieldCodec, o *ReserveInos) { wire.Uints(f, &o.Count) },
	apply:    (*opApplier).reserveInos,
})

func (Batch) kind() *opDescriptor { return batchOp }

// FSStateMachine.Apply carries out the ops of a batch one by one, each by its own description.
var batchOp = registerOp(opSpec[Batch]{
	number:   16,
	name:     "batch",
	OpTraits: upkeepTraits,
	sender:   admins,
	levelOf: func(o Batch) (lowest uint32) {
		for _, op := range o.Ops {
			lowest = max(lowest, levelOf(op))
		}
		return lowest
	},
	fields: func(f *wire.FieldCodec, o *Batch) {
		wire.Uints(f, &o.For, &o.Upto)
		wire.List(f, &o.Ops, BatchMax, func(op *Op) { wire.CheckedField(f, op, appendBatched, readBatched) })
		if !f.More(!o.Peer.IsZero()) {
			return
		}
		wire.Fixed(f, o.Peer[:])
		if f.More(o.In != 0) {
			wire.Uints(f, &o.In)
		}
	},
	apply: withoutResult(func(*opApplier, Batch) error {
		return fault.New("apply", fault.Invalid, "a batch is no single op")
	}),
})

func appendBatched(op Op, b []byte) []byte { return wire.AppendBytes(b, op.kind().append(nil, op)) }

func readBatched(d *wire.Reader) (Op, error) { return decodeBatched(d.Bytes(batchedOpMax)) }

func decodeBatched(b []byte) (Op, error) {
	op, err := decodeOp(b)
	if err == nil && op.kind().Route != Batched {
		err = state.NewerVersionError("op %d in a batch", op.kind().number)
	}
	return op, err
}

func (ReleaseEndedSessionLocks) kind() *opDescriptor { return endLocksOp }

var endLocksOp = registerOp(opSpec[ReleaseEndedSessionLocks]{
	number:   19,
	name:     "end locks",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields:   func(f *wire.FieldCodec, o *ReleaseEndedSessionLocks) { wire.Uints(f, &o.Session) },
	apply:    (*opApplier).endLocks,
})

func (MakeStripe) kind() *opDescriptor { return makeStripeOp }

var makeStripeOp = registerOp(opSpec[MakeStripe]{
	number:   26,
	name:     "make a stripe",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *MakeStripe) {
		id := o.Stripe.ID
		wire.Fixed(f, id[:])
		wire.CheckedField(f, &o.Stripe, func(s Stripe, b []byte) []byte { return s.append(b) }, readStripe)
		o.Stripe.ID = id
		packedFields(f, &o.Pieces)
	},
	apply: withoutResult((*opApplier).makeStripe),
})

func packedFields(f *wire.FieldCodec, pieces *[]PackedPiece) {
	wire.List(f, pieces, PackMax, func(p *PackedPiece) {
		wire.Uints(f, &p.Ino)
		wire.Ints(f, &p.Off)
		wire.Field(f, &p.Span, appendSpan, readSpan)
		truncatedField(f, &p.Tail)
		wire.Uint32s(f, &p.At)
	})
}

func (MoveShard) kind() *opDescriptor { return moveShardOp }

var moveShardOp = registerOp(opSpec[MoveShard]{
	number:   27,
	name:     "move a shard",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *MoveShard) {
		wire.Fixed(f, o.Shard[:])
		wire.Fixed(f, o.From[:])
		wire.Fixed(f, o.To[:])
	},
	apply: withoutResult((*opApplier).moveShard),
})

func (PropagateLayout) kind() *opDescriptor { return relayoutOp }

var relayoutOp = registerOp(opSpec[PropagateLayout]{
	number:   28,
	name:     "pass on a layout",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields:   func(f *wire.FieldCodec, o *PropagateLayout) { wire.Uints(f, &o.Dir) },
	apply:    (*opApplier).propagateLayout,
})

func (UpdateReplicaGoals) kind() *opDescriptor { return updateReplicaGoalsOp }

var updateReplicaGoalsOp = registerOp(opSpec[UpdateReplicaGoals]{
	number:   29,
	name:     "recount replicas",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *UpdateReplicaGoals) {
		wire.List(f, &o.Spots, ListMax, func(s *FileOffset) {
			wire.Uints(f, &s.Ino)
			wire.Ints(f, &s.Off)
		})
	},
	apply: withoutResult((*opApplier).updateReplicaGoals),
})

func (AcquireDelegations) kind() *opDescriptor { return acquireOp }

var acquireOp = registerOp(opSpec[AcquireDelegations]{
	number:   30,
	name:     "delegate",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields:   func(f *wire.FieldCodec, o *AcquireDelegations) { inosFields(f, &o.Inos) },
	apply:    withoutResult((*opApplier).acquire),
})

func (ReplaceSharedExtents) kind() *opDescriptor { return replaceSharedOp }

var replaceSharedOp = registerOp(opSpec[ReplaceSharedExtents]{
	number:   31,
	name:     "encrypt shared extents",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *ReplaceSharedExtents) {
		wire.Bools(f, &o.Again)
		replaceFields(f, &o.ReplaceExtents)
	},
	apply: withoutResult(func(a *opApplier, o ReplaceSharedExtents) error {
		return a.replaceExtents(o.ReplaceExtents, func(n *loadedInode, rec storedFileExtent) error {
			return a.addSharedExtent(n, rec, o.Again)
		}, false)
	}),
})

func (PackSmallFiles) kind() *opDescriptor { return packSmallOp }

var packSmallOp = registerOp(opSpec[PackSmallFiles]{
	number:   32,
	name:     "pack small files",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *PackSmallFiles) {
		wire.Field(f, &o.Span, appendSpan, readSpan)
		wire.Field(f, &o.Location, func(b []byte, l placement.ExtentLocation) []byte { return l.Append(b) },
			placement.ReadLocation)
		packedFields(f, &o.Pieces)
	},
	apply: (*opApplier).packSmall,
})
