package meta

import (
	"dfs/net/fault"
	"dfs/net/wire"
)

// ConditionalOp is an op of a Batch or a journal, with the conditions under which the log may apply it late. Otherwise
// the error is fault.Conflict.
type ConditionalOp struct {
	Op Op
	// Index is that of the state on which the mount has tried Op. Other mounts must not have written since to a file
	// that Op removes, truncates, moves or replaces.
	Index uint64
	// Holder is set if Op's caller waits for the log, and so may get an error. All inodes of Op must then still be
	// delegated to this session.
	Holder uint64
}

func (ConditionalOp) kind() *opDescriptor { return conditionalOp }

var conditionalOp = registerOp(opSpec[ConditionalOp]{
	number:   151,
	name:     "tried op",
	OpTraits: OpTraits{Bookkeeping, FitsAlways, Batched},
	sender:   admins,
	touches:  func(o ConditionalOp) TouchedInodes { return Touches(o.Op) },
	fields: func(f *wire.FieldCodec, o *ConditionalOp) {
		wire.Uints(f, &o.Index, &o.Holder)
		wire.CheckedField(f, &o.Op, appendBatched, readConditionalOp)
	},
	apply: withoutResult(func(*opApplier, ConditionalOp) error {
		return fault.New("apply", fault.Invalid, "a tried op needs a batch")
	}),
})

// readConditionalOp reads ConditionalOp.Op. It looks at the op's number first, so that ops cannot nest without limit.
func readConditionalOp(d *wire.Reader) (Op, error) {
	b := d.Bytes(batchedOpMax)
	if len(b) > 0 && opsByNumber[b[0]] != nil && opsByNumber[b[0]].Effect == Bookkeeping {
		return nil, fault.New("decode op", fault.Invalid, "op %d cannot be tried", b[0])
	}
	return decodeBatched(b)
}

// AsConditional returns an op of a Batch with its conditions, which are zero if it has none.
func AsConditional(op Op) ConditionalOp {
	if t, ok := op.(ConditionalOp); ok {
		return t
	}
	return ConditionalOp{Op: op}
}

// IsAwaited reports whether the op's caller has waited for the log.
func (o ConditionalOp) IsAwaited() bool { return o.Holder != 0 }

// Targets returns the inodes that a queued op removes, truncates, moves or replaces.
func Targets(op Op) []Ino {
	switch o := op.(type) {
	case Unlink:
		return []Ino{o.Ino}
	case Rmdir:
		return []Ino{o.Ino}
	case Rename:
		if o.Over == Nothing {
			return []Ino{o.Ino}
		}
		return []Ino{o.Ino, o.Over}
	case SetAttr:
		if o.Mask&SetSize != 0 {
			return []Ino{o.Ino}
		}
	}
	return nil
}

// Inodes returns the existing inodes that the op uses.
func (o ConditionalOp) Inodes() []Ino {
	uses := Touches(o.Op)
	inos := append(Targets(o.Op), uses.Inos...)
	for _, e := range append(uses.Old, uses.New) {
		if e.Dir != 0 {
			inos = append(inos, e.Dir)
		}
	}
	return inos
}

// checkHolder refuses an awaited op if one of its delegations has ended. Other mounts may have gone on without it.
func (o ConditionalOp) checkHolder(r stateReader) error {
	for _, ino := range o.Inodes() {
		n, found, err := getInode(r, ino)
		if err != nil {
			return err
		}
		if !found || n.DelegatedTo != o.Holder {
			return fault.New("batch", fault.Conflict, "the delegation of inode %d has ended", ino)
		}
	}
	return nil
}

// admitOp returns the op that the log applies for an op of a batch, or the reason to refuse it.
func (c conflictChecker) admitOp(r stateReader, op Op) (Op, error) {
	cond, ok := op.(ConditionalOp)
	if !ok {
		return c.checkConflicts(r, op)
	}
	if cond.IsAwaited() {
		return cond.Op, cond.checkHolder(r)
	}

	op = cond.Op
	for _, ino := range Targets(op) {
		n, found, err := getInode(r, ino)
		if err != nil {
			return op, err
		}

		// Nobody has written to the inode since the try, or set its rights, so the sessions need not be read.
		if !found || (n.DataGen <= cond.Index && n.lastChangers.rightsSetter == 0) {
			continue
		}

		ours, err := c.ownSessions(r, &n)
		if err != nil {
			return op, err
		}
		if n.DataGen > cond.Index && n.writtenByOthers(ours) {
			return op, errWrittenSince(ino)
		}
		if n.RightsSetByOthers(ours...) {
			op = withoutAttrs(op)
		}
	}
	return op, nil
}
