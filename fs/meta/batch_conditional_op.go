package meta

import (
	"dfs/net/fault"
	"dfs/net/wire"
)

// ConditionalOp wraps an op of a Batch or a journal with conditions. The log applies the op only if they still hold
// when it arrives, which may be long after the mount has tried it. Otherwise the error is fault.Conflict.
type ConditionalOp struct {
	Op Op
	// Index is the log index of the state on which the mount has tried Op. Other mounts must not have written to any of
	// the op's Targets since.
	Index uint64
	// Holder is the mount's session if Op's caller waits for the log, and so can still get an error. Otherwise it is 0.
	// All inodes of Op must still be delegated to this session.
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

// readConditionalOp reads ConditionalOp.Op. It refuses ops with the effect Bookkeeping before it decodes them. These
// include ConditionalOp itself, so ops cannot nest without limit.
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

// IsAwaited reports whether the op's caller waits for the log's answer.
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

// checkHolder returns fault.Conflict unless all inodes of an awaited op are still delegated to its Holder. After the
// end of a delegation, other mounts may have worked on the inode without seeing the op.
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

// admitOp returns the op that the log is to apply for an op of a batch, or the reason to refuse it. It unwraps a
// ConditionalOp, and strips the attributes from a write or truncation if another mount has set the file's rights.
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

		// There is no conflict if nobody has written to the inode since the try, and nobody has set its rights. This
		// saves reading the sessions.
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
