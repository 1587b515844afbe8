package meta

import (
	"slices"

	"dfs/blockstore"
	"dfs/fs/acl"
	"dfs/fs/extent"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Commit enters written bytes in a file's map. It has the extents, size and times of one flush. The new extents replace
// the part of the map that they cover. If the field End is beyond the file's size, the file grows to that offset. The
// rest of the file stays as it is, so writers of different blocks never conflict.
//
// Extents consist of whole blocks, but a write may cover its first or last block only in part. The writer then copies
// the rest of that block from the file's old block, and lists the old block in Edges.
//
// The op changes nothing and returns fault.Conflict if the file has changed in one of three ways since the writer read
// it. The writer must then read the file again and build a new commit.
//   - A block in Edges has been replaced.
//   - The file was truncated, so TruncGen differs.
//   - The commit appends, and the file's size is no longer AppendAt.
//
// fault.Stale has two causes. Either the inode is gone, or all peers that store one of the Extents have left the
// cluster. In the second case the writer must store that extent elsewhere. (A commit that was queued under a
// delegation, and arrives in a Batch, is accepted although the peers have left. Its writer no longer has the bytes, so
// it could not store them again. Reads of that extent fail.) fault.TooBig means that there are more than
// CommitExtentsMax extents; commit them in several ops. A commit to an orphan works like any other.
//
// Peers may not have synced the new extents to disk yet. A power cut could still destroy them. So the replaced extents
// are freed only later, when the leader has learned of the sync and records it in the log (a MarkCommitsDurable op). If
// the writer has already had all replicas synced, it sets the field Synced, and the replaced extents are freed at once.
//
// Extents must not extend beyond the last block of the file. A commit needs no delegation, so it also works after the
// writer's delegation has ended.
type Commit struct {
	Ino      Ino
	Edges    []ReadModifyWriteBlock
	TruncGen uint64
	Extents  []extent.Extent // disjoint, sorted; for a tiny file, the first carries the bytes (extent.NewInline)
	End      int64           // offset after the last written byte; 0 does not change the size
	// The field Append is set if the daemon, and not the kernel, has chosen the offset of appended bytes. The writer's
	// kernel does not know that offset, so it must drop its cached pages, as other kernels do.
	//
	// The field has a second use. An AppendAt of 0 normally means "no check". With Append set, it means "the file must
	// be empty". So Append is also set for every append to an empty file.
	Append bool
	// AppendAt is the size that the file must still have, because bytes are appended there. If it is 0 and Append is
	// false, the size is not checked.
	AppendAt      int64
	Attrs         SetAttr // attributes to set along with the commit; Mask 0 for none. Ino and SetSize are not allowed
	Mtime         Time    // new mtime; the op makes it differ from the old one (see MonotonicTime); 0: no change
	EndDelegation bool
	Synced        bool
	Time          Time
	// Logged, if set, has the bytes of an extent that Extents names and that no block store has yet (extent_logged.go).
	// Such a commit has no inline extent.
	Logged *blockstore.Extent
	// Record is the number of the writer's journal record that the commit makes obsolete, or 0. If Partial is set, only
	// the attributes in that record are obsolete, and its bytes are still needed.
	Record  uint64
	Partial bool
	// Grows says that the extents are unsynced, and must lie beyond the end of the file (fault.Conflict). If a power
	// cut takes them, the file gets shorter again; see tail_unsynced.go.
	Grows bool
	// YieldsFrom protects writes that the writer has not seen. It is a log index after the last write that the writer
	// knows, or 0 for no check. If the file's last write has this index or a higher one, and is another session's, the
	// commit is refused (fault.Conflict).
	YieldsFrom uint64
	// Over narrows that check. It is 0, or the Fingerprint of the blocks that Extents replace. A newer write then
	// refuses the commit only if these blocks have changed, whichever session has written last.
	Over uint64
	// Races relaxes that check, so that a faster writer cannot starve this one. It is 0, or a Ctime that the file has
	// had. Writes within RaceWindow after that time do not refuse the commit.
	Races Time
	// Written lists the bytes that the program has written, if the other fields do not show them; see Ranges.
	Written []ByteRange
}

// Appends reports whether c requires that the file ends at AppendAt.
func (c Commit) Appends() bool { return c.Append || c.AppendAt > 0 }

// ReadModifyWriteBlock describes a block that a write has covered only in part. The writer has copied the rest of the
// block from the file's old block at the offset Off. Span identifies that old block (its Count is 1), or is zero if the
// file had a hole there.
type ReadModifyWriteBlock struct {
	Off  int64
	Span blockstore.Span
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

// commitFields encodes or decodes a Commit. The inline and the logged extent were added later, so they come last.
func commitFields(f *wire.FieldCodec, o *Commit) {
	wire.Uints(f, &o.Ino)
	wire.Uints(f, &o.TruncGen)
	wire.List(f, &o.Edges, 2*CommitExtentsMax, func(e *ReadModifyWriteBlock) {
		wire.Ints(f, &e.Off)
		spanField(f, &e.Span)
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

// commitOptionalFields encodes Attrs and the fields from Record on, after a byte that says which of them are present.
// Before level.Homes that byte was a boolean for Attrs, so Attrs has the lowest bit.
func commitOptionalFields(f *wire.FieldCodec, o *Commit) {
	const hasAttrs, hasRecord, grows, yields, hasOver, hasWritten, races = 1, 2, 4, 8, 16, 32, 64
	var fieldSet byte
	if o.Attrs.Mask != 0 {
		fieldSet |= hasAttrs
	}
	if o.NamesRecord() {
		fieldSet |= hasRecord
	}
	if o.Grows {
		fieldSet |= grows
	}
	if o.YieldsFrom != 0 {
		fieldSet |= yields
	}
	if o.Over != 0 {
		fieldSet |= hasOver
	}
	if len(o.Written) > 0 {
		fieldSet |= hasWritten
	}
	if o.Races != 0 {
		fieldSet |= races
	}
	wire.CheckedField(f, &fieldSet, func(s byte, b []byte) []byte {
		return append(b, s)
	}, func(d *wire.Reader) (byte, error) {
		s := d.Byte()
		if s > hasAttrs|hasRecord|grows|yields|hasOver|hasWritten|races {
			return 0, fault.New("decode commit", fault.Invalid, "fields %x", s)
		}
		return s, nil
	})

	o.Grows = fieldSet&grows != 0
	if fieldSet&hasAttrs != 0 {
		setAttrFields(f, &o.Attrs)
	}
	if fieldSet&hasRecord != 0 {
		wire.Uints(f, &o.Record)
		wire.Bools(f, &o.Partial)
	}
	if fieldSet&yields != 0 {
		wire.Uints(f, &o.YieldsFrom)
	}
	if fieldSet&hasOver != 0 {
		wire.Uints(f, &o.Over)
	}
	if fieldSet&hasWritten != 0 {
		wire.List(f, &o.Written, WrittenMax, func(r *ByteRange) { wire.Ints(f, &r.Off, &r.End) })
	}
	if fieldSet&races != 0 {
		wire.Ints(f, &o.Races)
	}
}

func (a *opApplier) commit(op Commit) error {
	n, err := a.requireInode(op.Ino)
	if err != nil {
		return err
	}

	a.resultInode = n
	if err := checkCommit(n, op); err != nil {
		return err
	}

	truncations, err := loadTruncations(a.tx, &n.Inode)
	if err != nil {
		return err
	}

	// All conflicts are checked against the map before any record changes.
	if err := a.checkYield(n, truncations, op); err != nil {
		return err
	}
	if err := a.checkEdges(n, truncations, op); err != nil {
		return err
	}

	if err := a.storeLoggedExtent(op); err != nil {
		return err
	}
	if err := a.extendUnsyncedTail(n, op); err != nil {
		return err
	}

	replaced, err := a.insertExtents(n, truncations, op.Extents)
	if err != nil {
		return err
	}
	if err := a.freeReplacedWhenSynced(n, op, withoutReused(replaced, op.Extents)); err != nil {
		return err
	}

	// A commit that overwrites the whole file settles an earlier loss of its tail.
	if err := a.settleLossIf(!op.Append && coverAll(op.Extents, n.Size), n); err != nil {
		return err
	}

	grown := op.End > n.Size
	n.Size = max(n.Size, op.End)

	// A commit that only sets attributes or ends a delegation is no write.
	if len(op.Extents) > 0 || grown {
		a.noteWrite(n, op.Time, op.Append)
		a.noteReplacedRanges(n, op.Ranges()...)
	}
	if len(op.Extents) > 0 || grown || op.Mtime != 0 {
		a.setWriteTimes(n, op.Mtime, op.Time)
	}

	if op.Attrs.Mask != 0 {
		if err := a.commitAttrs(n, op); err != nil {
			return err
		}
	}

	a.noteJournalRecord(n, op)

	// Another session may have the delegation by now, and keeps it.
	if op.EndDelegation && n.DelegatedTo != 0 && n.DelegatedTo == a.proposal.Session {
		return a.undelegate(n)
	}
	return nil
}

// checkCommit makes the checks that need only the op and the inode, not the file's map.
func checkCommit(n *loadedInode, op Commit) error {
	switch {
	case n.Type == Dir:
		return fault.New("commit", fault.IsDir, "inode %d", n.Ino)
	case n.Type != File:
		return fault.New("commit", fault.Invalid, "inode %d is no file", n.Ino)
	case op.Attrs.Mask&SetSize != 0:
		return fault.New("commit", fault.Invalid, "the attributes of a commit set a size")
	case op.End < 0:
		return fault.New("commit", fault.Invalid, "end %d", op.End)
	case slices.ContainsFunc(op.Written, func(r ByteRange) bool {
		return r.Off < 0 || r.End <= r.Off || r.End > op.End
	}):
		return fault.New("commit", fault.Invalid, "a written range is empty or outside the file")
	case op.End > SizeMax:
		return fault.New("commit", fault.TooBig, "end %d", op.End)
	}

	if err := checkExtents(op.Extents); err != nil {
		return err
	}
	if op.TruncGen != n.TruncGen {
		return fault.New("commit", fault.Conflict, "inode %d was truncated", n.Ino)
	}
	if op.Appends() && op.AppendAt != n.Size {
		return fault.New("commit", fault.Conflict, "inode %d ends at %d, not %d", n.Ino, n.Size, op.AppendAt)
	}
	if op.Grows && len(op.Extents) > 0 && op.Extents[0].Off < n.Size {
		return fault.New("commit", fault.Conflict, "inode %d has grown to %d", n.Ino, n.Size)
	}
	if k := len(op.Extents); k > 0 && op.Extents[k-1].End() > extent.Ceil(max(n.Size, op.End)) {
		return fault.New("commit", fault.Invalid, "an extent is beyond the end")
	}
	return nil
}

// checkEdges protects concurrent writes to one block. If a writer has changed only some bytes of a block, it has copied
// the other bytes from the old block, which op.Edges names. checkEdges returns fault.Conflict if the file has another
// block at that offset by now. The writer then reads the block again, and retries.
func (a *opApplier) checkEdges(n *loadedInode, truncations pendingTruncations, op Commit) error {
	for _, e := range op.Edges {
		if e.Off < 0 || e.Off%blockstore.Size != 0 {
			return fault.New("commit", fault.Invalid, "an edge at %d", e.Off)
		}
		var current blockstore.Span
		err := scanRecords(a.tx, &n.Inode, e.Off, func(rec extentRecord) bool {
			if rec.Off <= e.Off && !truncations.isDoomed(rec) {
				current = rec.Block(e.Off)
			}
			return false
		})
		if err != nil {
			return err
		}
		if current != e.Span {
			return fault.New("commit", fault.Conflict, "inode %d changed at %d", n.Ino, e.Off)
		}
	}
	return nil
}

// mayCommit reports whether a user other than root could write to the file, and set the commit's attributes.
func (a *opApplier) mayCommit(op Commit) (bool, error) {
	if op.Attrs.Mask != 0 {
		if ok, err := a.maySetAttrs(op.Ino, op.Attrs); err != nil || !ok {
			return ok, err
		}
	}
	return a.nonRootMay(op.Ino, acl.MayWrite)
}
