package meta

import (
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/state"
	"dfs/fs/acl"
	"dfs/fs/extent"
	"dfs/fs/lock"
	"dfs/net/wire"
)

// The ops that mounts propose for programs. New fields come last, behind wire.FieldCodec.More, and need a level.

// nameLimit lets names arrive that are too long, so that their error has the right kind.
const nameLimit = 4 * NameMax

func entryFields(f *wire.FieldCodec, dir *Ino, name *string) {
	wire.Uints(f, dir)
	wire.String(f, name, nameLimit)
}

func (Create) kind() *opDescriptor { return createOp }

var createOp = registerOp(opSpec[Create]{
	number:   1,
	name:     "create",
	OpTraits: OpTraits{Naming, NeedsRoom, Batched},
	sender:   users,
	userMay:  (*opApplier).mayCreate,
	touches:  func(o Create) TouchedInodes { return TouchedInodes{New: NameInDir{o.Dir, o.Name}} },
	fields: func(f *wire.FieldCodec, o *Create) {
		entryFields(f, &o.Dir, &o.Name)
		wire.Byte(f, &o.Type)
		wire.Uint32s(f, &o.Mode, &o.UID, &o.GID, &o.Rdev)
		wire.String(f, &o.Target, 2*TargetMax)
		wire.Ints(f, &o.Time)
		wire.Bools(f, &o.Delegate)
		if f.More(o.Ino != 0 || o.Umask != 0) {
			wire.Uints(f, &o.Ino)
		}
		if f.More(o.Umask != 0) {
			truncatedField(f, &o.Umask)
		}
	},
	apply: withoutResult((*opApplier).create),
})

func (Link) kind() *opDescriptor { return linkOp }

var linkOp = registerOp(opSpec[Link]{
	number:   2,
	name:     "link",
	OpTraits: OpTraits{Naming, NeedsRoom, Batched},
	sender:   users,
	userMay: func(a *opApplier, o Link) (bool, error) {
		return a.nonRootMay(o.Dir, acl.MayWrite|acl.MaySearch)
	},
	touches: func(o Link) TouchedInodes { return TouchedInodes{New: NameInDir{o.Dir, o.Name}, Inos: []Ino{o.Ino}} },
	fields: func(f *wire.FieldCodec, o *Link) {
		wire.Uints(f, &o.Ino)
		entryFields(f, &o.Dir, &o.Name)
		wire.Ints(f, &o.Time)
	},
	apply: withoutResult((*opApplier).link),
})

func (Unlink) kind() *opDescriptor { return unlinkOp }

var unlinkOp = registerOp(opSpec[Unlink]{
	number:   3,
	name:     "unlink",
	OpTraits: OpTraits{Removal, FitsAlways, Batched},
	sender:   users,
	userMay:  func(a *opApplier, o Unlink) (bool, error) { return a.mayRemoveName(o.Dir, o.Name) },
	touches: func(o Unlink) TouchedInodes {
		return TouchedInodes{Old: []NameInDir{{o.Dir, o.Name}}, Overwrites: o.Ino}
	},
	fields: func(f *wire.FieldCodec, o *Unlink) {
		entryFields(f, &o.Dir, &o.Name)
		wire.Ints(f, &o.Time)
		afterOrigin := o.NotLast || o.By != 0 || o.EndDelegation
		more := o.Unflushed || o.Origin.isRecorded() || afterOrigin
		if f.More(o.Ino != 0 || more) {
			wire.Uints(f, &o.Ino)
		}
		if f.More(more) { // since level.Safety
			wire.Bools(f, &o.Unflushed)
		}
		if f.More(o.Origin.isRecorded() || afterOrigin) {
			o.Origin.fields(f)
		}
		if f.More(afterOrigin) { // since level.Programs
			wire.Bools(f, &o.NotLast)
		}
		lastRemovalFields(f, &o.By, &o.EndDelegation)
	},
	apply: withoutResult((*opApplier).unlink),
})

// lastRemovalFields are the fields that Unlink and Rmdir have since level.WayBack.
func lastRemovalFields(f *wire.FieldCodec, by *Actor, endDelegation *bool) {
	if f.More(*by != 0 || *endDelegation) {
		wire.Uint32s(f, by)
	}
	if f.More(*endDelegation) {
		wire.Bools(f, endDelegation)
	}
}

func (Rmdir) kind() *opDescriptor { return rmdirOp }

var rmdirOp = registerOp(opSpec[Rmdir]{
	number:   4,
	name:     "rmdir",
	OpTraits: OpTraits{Removal, FitsAlways, Batched},
	sender:   users,
	userMay:  func(a *opApplier, o Rmdir) (bool, error) { return a.mayRemoveName(o.Dir, o.Name) },
	touches:  func(o Rmdir) TouchedInodes { return TouchedInodes{Old: []NameInDir{{o.Dir, o.Name}}} },
	fields: func(f *wire.FieldCodec, o *Rmdir) {
		entryFields(f, &o.Dir, &o.Name)
		wire.Ints(f, &o.Time)
		more := o.Origin.isRecorded() || o.By != 0 || o.EndDelegation
		if f.More(o.Ino != 0 || more) {
			wire.Uints(f, &o.Ino)
		}
		if f.More(more) {
			o.Origin.fields(f)
		}
		lastRemovalFields(f, &o.By, &o.EndDelegation)
	},
	apply: withoutResult((*opApplier).rmdir),
})

func (Rename) kind() *opDescriptor { return renameOp }

var renameOp = registerOp(opSpec[Rename]{
	number:   5,
	name:     "rename",
	OpTraits: OpTraits{Naming, FitsAlways, Batched},
	sender:   users,
	userMay:  (*opApplier).mayRename,
	touches: func(o Rename) TouchedInodes {
		t := TouchedInodes{Old: []NameInDir{{o.OldDir, o.OldName}, {o.NewDir, o.NewName}}}
		if o.Flags&RenameExchange == 0 {
			t.Overwrites = o.Over
		}
		return t
	},
	fields: func(f *wire.FieldCodec, o *Rename) {
		entryFields(f, &o.OldDir, &o.OldName)
		entryFields(f, &o.NewDir, &o.NewName)
		wire.Uint32s(f, &o.Flags)
		wire.Ints(f, &o.Time)
		more := o.UID != 0 || o.GID != 0 || o.By != 0
		if f.More(o.Ino != 0 || o.Over != 0 || more) {
			wire.Uints(f, &o.Ino)
		}
		if f.More(o.Over != 0 || more) {
			wire.Uints(f, &o.Over)
		}
		if f.More(more) { // since level.Safety
			wire.Uint32s(f, &o.UID, &o.GID)
		}
		if f.More(o.By != 0) { // since level.WayBack
			wire.Uint32s(f, &o.By)
		}
	},
	apply: withoutResult((*opApplier).rename),
})

// touchedByAttrs returns what an op touches that sets attributes of one inode.
func touchedByAttrs(ino Ino, attrsOnly bool, at Time) TouchedInodes {
	t := TouchedInodes{Inos: []Ino{ino}, Overwrites: ino, AttrsOnly: attrsOnly}
	if attrsOnly {
		t.At = at
	}
	return t
}

func (SetAttr) kind() *opDescriptor { return setAttrOp }

var setAttrOp = registerOp(opSpec[SetAttr]{
	number:   6,
	name:     "set attributes",
	OpTraits: OpTraits{Contents, FitsAlways, Batched},
	sender:   users,
	userMay:  func(a *opApplier, o SetAttr) (bool, error) { return a.maySetAttrs(o.Ino, o) },
	touches:  func(o SetAttr) TouchedInodes { return touchedByAttrs(o.Ino, o.Mask&SetSize == 0, o.Time) },
	fields:   setAttrFields,
	apply:    withoutResult((*opApplier).setAttr),
})

func setAttrFields(f *wire.FieldCodec, o *SetAttr) {
	const hasActor = 1 << 31 // only in the encoded mask, since level.WayBack; in a Commit further fields follow
	mask := o.Mask
	if o.By != 0 {
		mask |= hasActor
	}

	wire.Uints(f, &o.Ino)
	wire.Uint32s(f, &mask, &o.Mode, &o.UID, &o.GID)
	o.Mask = mask &^ hasActor
	wire.Ints(f, &o.Size)
	wire.Ints(f, &o.Atime, &o.Mtime, &o.Ctime, &o.Time)
	wire.CheckedField(f, &o.Layout, placement.Layout.Append, placement.ReadLayout)
	if o.Mask&SetFlags != 0 {
		wire.Byte(f, &o.Flags)
	}
	if o.Mask&SetBtime != 0 {
		wire.Ints(f, &o.Btime)
	}
	if mask&hasActor != 0 {
		wire.Uint32s(f, &o.By)
	}
}

func (Commit) kind() *opDescriptor { return commitOp }

var commitOp = registerOp(opSpec[Commit]{
	number:   7,
	name:     "write",
	OpTraits: OpTraits{Contents, FitsAlways, Batched},
	sender:   users,
	userMay:  (*opApplier).mayCommit,
	touches: func(o Commit) TouchedInodes {
		t := touchedByAttrs(o.Ino, o.Attrs.Mask != 0 && len(o.Extents) == 0 && o.End == 0, o.Attrs.Time)
		if o.EndDelegation {
			t.Ending = t.Inos
		}
		return t
	},
	fields: commitFields,
	apply:  withoutResult((*opApplier).commit),
})

func commitFields(f *wire.FieldCodec, o *Commit) {
	wire.Uints(f, &o.Ino)
	wire.Uints(f, &o.TruncGen)
	wire.List(f, &o.Edges, 2*CommitExtentsMax, func(e *ReadModifyWriteBlock) {
		wire.Ints(f, &e.Off)
		wire.Field(f, &e.Span, appendSpan, readSpan)
	})

	inline, placed := splitInline(o.Extents)
	wire.Field(f, &placed, appendExtents, readExtents)
	wire.Ints(f, &o.End, &o.AppendAt)
	wire.Ints(f, &o.Mtime, &o.Time)
	wire.Bools(f, &o.Append, &o.EndDelegation, &o.Synced)
	commitOptionalFields(f, o)

	if o.Logged != nil { // the field of the inline extent comes first, and needs a placeholder
		inline = new(extent.NewInline(0, "-"))
	}
	if f.More(inline != nil) { // since level.Inline
		wire.Field(f, &inline, func(b []byte, e *extent.Extent) []byte { return appendInline(b, e.Salt(), e.Inline) },
			func(d *wire.Reader) *extent.Extent { return new(extent.NewInline(readInline(d))) })
	}
	if f.More(o.Logged != nil) { // since level.Safety
		if f.Reading() {
			inline = nil
			o.Logged = &blockstore.Extent{}
		}
		loggedFields(f, o.Logged)
	}

	if !f.Reading() {
		return
	}

	// The inline extent travels apart from the others, and is the first of the list.
	o.Extents = placed
	if inline != nil {
		o.Extents = slices.Insert(placed, 0, *inline)
	}
}

func (Lock) kind() *opDescriptor { return lockOp }

var lockOp = registerOp(opSpec[Lock]{
	number:    17,
	name:      "lock",
	OpTraits:  OpTraits{Bookkeeping, FitsAlways, Proposed},
	sender:    users,
	readerMay: func(o Lock, _ state.ProposalContext) bool { return !o.Lock.Write },
	fields: func(f *wire.FieldCodec, o *Lock) {
		wire.Uints(f, &o.Ino)
		wire.CheckedField(f, &o.Lock, lock.Lock.Append, lock.ReadLock)
		wire.Bools(f, &o.Wait)
		wire.Uints(f, &o.ID)
	},
	apply: (*opApplier).lock,
})

func (Unlock) kind() *opDescriptor { return unlockOp }

var unlockOp = registerOp(opSpec[Unlock]{
	number:    18,
	name:      "unlock",
	OpTraits:  OpTraits{Bookkeeping, FitsAlways, Proposed},
	sender:    users,
	readerMay: func(Unlock, state.ProposalContext) bool { return true },
	fields: func(f *wire.FieldCodec, o *Unlock) {
		wire.Uints(f, &o.Ino)
		wire.Uints(f, &o.Owner)
		wire.Bools(f, &o.Whole)
		wire.Uints(f, &o.From, &o.End, &o.Cancel)
	},
	apply: (*opApplier).unlock,
})

func (SetXattr) kind() *opDescriptor { return setXattrOp }

var setXattrOp = registerOp(opSpec[SetXattr]{
	number:   20,
	name:     "set an extended attribute",
	OpTraits: OpTraits{Xattrs, NeedsRoom, Batched},
	sender:   users,
	userMay:  func(a *opApplier, o SetXattr) (bool, error) { return a.mayChangeXattr(o.Ino, o.Name) },
	touches:  func(o SetXattr) TouchedInodes { return touchedByAttrs(o.Ino, true, o.Time) },
	fields: func(f *wire.FieldCodec, o *SetXattr) {
		entryFields(f, &o.Ino, &o.Name)
		wire.Bytes(f, &o.Value, 2*XattrValueMax)
		wire.Uint32s(f, &o.Flags)
		wire.Bools(f, &o.KillSetgid)
		wire.Ints(f, &o.Time)
	},
	apply: withoutResult((*opApplier).setXattr),
})

func (RemoveXattr) kind() *opDescriptor { return removeXattrOp }

var removeXattrOp = registerOp(opSpec[RemoveXattr]{
	number:   21,
	name:     "remove an extended attribute",
	OpTraits: OpTraits{Xattrs, FitsAlways, Batched},
	sender:   users,
	userMay:  (*opApplier).mayRemoveXattr,
	touches:  func(o RemoveXattr) TouchedInodes { return touchedByAttrs(o.Ino, true, o.Time) },
	fields: func(f *wire.FieldCodec, o *RemoveXattr) {
		entryFields(f, &o.Ino, &o.Name)
		wire.Ints(f, &o.Time)
	},
	apply: withoutResult((*opApplier).removeXattr),
})

func (PunchHole) kind() *opDescriptor { return punchOp }

var punchOp = registerOp(opSpec[PunchHole]{
	number:   22,
	name:     "punch a hole",
	OpTraits: OpTraits{Contents, FitsAlways, Proposed},
	sender:   users,
	userMay:  func(a *opApplier, o PunchHole) (bool, error) { return a.nonRootMay(o.Ino, acl.MayWrite) },
	touches:  func(o PunchHole) TouchedInodes { return TouchedInodes{Inos: []Ino{o.Ino}} },
	fields: func(f *wire.FieldCodec, o *PunchHole) {
		wire.Uints(f, &o.Ino)
		wire.Ints(f, &o.Off, &o.N)
		wire.Ints(f, &o.Mtime, &o.Time)
	},
	apply: (*opApplier).punchHole,
})

func (CloneRange) kind() *opDescriptor { return cloneOp }

var cloneOp = registerOp(opSpec[CloneRange]{
	number:   23,
	name:     "clone",
	OpTraits: OpTraits{Contents, NeedsRoom, Proposed},
	sender:   users,
	userMay:  func(a *opApplier, o CloneRange) (bool, error) { return a.nonRootMay(o.Dst, acl.MayWrite) },
	touches:  func(o CloneRange) TouchedInodes { return TouchedInodes{Inos: []Ino{o.Src, o.Dst}} },
	fields: func(f *wire.FieldCodec, o *CloneRange) {
		wire.Uints(f, &o.Src, &o.Dst)
		wire.Ints(f, &o.SrcOff, &o.DstOff, &o.N)
		wire.Ints(f, &o.Mtime, &o.Time)
	},
	apply: withoutResult((*opApplier).clone),
})

func (SetAccessTimes) kind() *opDescriptor { return accessedOp }

var accessedOp = registerOp(opSpec[SetAccessTimes]{
	number:   24,
	name:     "set access times",
	OpTraits: OpTraits{AccessTime, FitsAlways, Batched},
	sender:   users,
	touches:  func(o SetAccessTimes) TouchedInodes { return TouchedInodes{Inos: o.Inos} },
	fields: func(f *wire.FieldCodec, o *SetAccessTimes) {
		inosFields(f, &o.Inos)
		if f.Reading() && len(o.Inos) > 0 {
			o.Times = make([]Time, len(o.Inos))
		}
		for i := range o.Times {
			wire.Ints(f, &o.Times[i])
		}
	},
	apply: withoutResult((*opApplier).setAccessTimes),
})

func inosFields(f *wire.FieldCodec, inos *[]Ino) {
	wire.List(f, inos, ListMax, func(i *Ino) { wire.Uints(f, i) })
}

// truncatedField is a number of which a reader keeps the low bits. All versions must read an op alike.
func truncatedField[T ~uint16 | ~uint32](f *wire.FieldCodec, v *T) {
	wide := uint64(*v)
	wire.Uints(f, &wide)
	if f.Reading() {
		*v = T(wide)
	}
}
