package meta

import (
	"encoding/binary"
	"slices"

	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/net/fault"
	"dfs/net/wire"
)

// compactFormat is the format of stored inodes since level.Inline. It leaves out the fields that have their usual
// values. It begins with the type and mode, the log index of the last change, and the field set, whose bits say which
// fields follow. Then come the time of the creation, and those fields. Other times are stored as differences, and the
// number of the inode is only in its key.
const compactFormat = 2

// backlinkFormat is compactFormat for inodes with a backlink, which exist since level.Safety. Nearly every inode has
// one, and a bit for it would make the field set two or three bytes longer. The directory, the owner and the writer
// come before the time of the creation: neighbouring inodes share them, and one long repetition is compressed better
// than several. The inline bytes come last, so they need no length.
const backlinkFormat = 3

// These formats are backlinkFormat for a file whose DataTime equals another of its times. They exist since
// level.WayBack. Nearly every file has such a DataTime, and the bit for it would make the field set four bytes longer.
const (
	dataAtMtimeFormat = 4
	dataAtCtimeFormat = 5 // as after cp -p
)

// hasBacklink reports whether format is backlinkFormat or one of its variants.
func hasBacklink(format byte) bool { return backlinkFormat <= format && format <= dataAtCtimeFormat }

// storedFormat returns the format in which appendCompactInode stores n.
func (n *Inode) storedFormat() byte {
	switch {
	case n.backlink == backlink{}:
		return compactFormat
	case n.DataTime != 0 && n.DataTime == n.Mtime:
		return dataAtMtimeFormat
	case n.DataTime != 0 && n.DataTime == n.Ctime:
		return dataAtCtimeFormat
	}
	return backlinkFormat
}

// impliedDataTime returns the DataTime that a format implies for n. Only another value needs the bit hasDataTime.
func (n *Inode) impliedDataTime(format byte) Time {
	switch format {
	case dataAtMtimeFormat:
		return n.Mtime
	case dataAtCtimeFormat:
		return n.Ctime
	}
	return 0
}

// The bits of the field set. A bit is set if its field differs from the usual value, which is zero unless a comment
// names another. The bits that small files need come first, because the set is a varint.
const (
	hasUID = 1 << iota
	hasInline
	hasMtime // usually Btime
	hasWriter
	hasSize   // usually the length of the inline bytes
	hasBlocks // usually as many as the size needs
	hasGID    // usually UID

	hasCtime // usually Mtime
	hasAtime // usually Btime
	hasNlink // usually that of a new inode
	hasDelegation
	hasParent
	hasLayout
	hasFolded

	hasTruncGen
	hasInlineAge
	hasTruncations
	hasRdev
	hasTarget
	hasXattrs
	hasFlags

	hasTree
	hasTrash
	hasLastChangers  // since level.Homes
	hasLineage       // since level.Programs
	hasLoss          // likewise
	hasShared        // likewise
	hasSaves         // since level.NoSurprises
	hasAside         // since level.WayBack
	hasDataTime      // likewise; usually the one that the format implies
	hasMovedAt       // since level.SafeDefaults
	hasCreated       // since level.Cooperation
	hasRecordedSince // likewise
	allFields        = 1<<iota - 1
)

// defaultCounts returns the usual Nlink and Blocks for n's type and size: those of a new inode without holes.
func (n *Inode) defaultCounts() (nlink uint32, blocks uint64) {
	switch n.Type {
	case Dir:
		return 2, 0
	case File:
		return 1, (uint64(n.Size) + 511) / 512
	}
	return 1, 0
}

// appendCompactInode appends n in compactFormat, or in the variant of it that storedFormat chooses.
func appendCompactInode(to []byte, n *Inode) []byte {
	fieldSet := uint64(0)
	b := make([]byte, 0, 128+extent.InlineMax) // the fields; a constant size keeps them on the stack

	markField := func(bit uint64, differs bool) bool {
		if differs {
			fieldSet |= bit
		}
		return differs
	}
	putUint := func(bit, v, usual uint64) {
		if markField(bit, v != usual) {
			b = wire.AppendUint(b, v)
		}
	}
	putTime := func(bit uint64, t, usual Time) {
		if markField(bit, t != usual) {
			b = wire.AppendInt(b, int64(t-usual))
		}
	}
	format := n.storedFormat()
	inline := markField(hasInline, n.inline != "")
	written := markField(hasWriter, n.DataGen != 0 || n.Writer != 0)
	if hasBacklink(format) {
		b = n.backlink.appendDir(b)
		putUint(hasUID, uint64(n.UID), 0)
		if written {
			b = appendUint64(wire.AppendInt(b, int64(n.Changed-n.DataGen)), n.Writer)
		}
		b = n.backlink.appendCursor(appendUint64(b, uint64(n.Btime)))
		putTime(hasMtime, n.Mtime, n.Btime)
	} else {
		b = appendUint64(b, uint64(n.Btime))
		putUint(hasUID, uint64(n.UID), 0)
		if inline {
			b = appendInline(b, n.inlineSalt, n.inline)
		}
		putTime(hasMtime, n.Mtime, n.Btime)
		if written {
			b = wire.AppendUint(wire.AppendInt(b, int64(n.Changed-n.DataGen)), n.Writer)
		}
	}

	putUint(hasSize, uint64(n.Size), uint64(len(n.inline)))
	nlink, blocks := n.defaultCounts()
	putUint(hasBlocks, n.Blocks, blocks)
	putUint(hasGID, uint64(n.GID), uint64(n.UID))
	putTime(hasCtime, n.Ctime, n.Mtime)
	putTime(hasAtime, n.Atime, n.Btime)
	putUint(hasNlink, uint64(n.Nlink), uint64(nlink))
	putUint(hasDelegation, n.DelegatedTo, 0)
	putUint(hasParent, uint64(n.Parent), 0)
	if markField(hasLayout, n.Layout != placement.Layout{}) {
		b = n.Layout.Append(b)
	}

	markField(hasFolded, n.hasFoldedKeys)
	putUint(hasTruncGen, n.TruncGen, 0)
	putUint(hasInlineAge, n.inlineAge, 0)
	if markField(hasTruncations, n.truncationsLeft > 0 || n.doomedBlocks > 0 || n.blocksTooHigh) {
		b = wire.AppendBool(appendUints(b, uint64(n.truncationsLeft), n.doomedBlocks), n.blocksTooHigh)
	}
	putUint(hasRdev, uint64(n.Rdev), 0)
	if markField(hasTarget, n.Target != "") {
		b = wire.AppendString(b, n.Target)
	}
	if markField(hasXattrs, n.Xattrs > 0 || n.Special != 0 || n.xattrBytes > 0) {
		b = appendUints(append(b, byte(n.Special)), uint64(n.Xattrs), uint64(n.xattrBytes))
	}
	if markField(hasFlags, n.Flags != 0) {
		b = append(b, byte(n.Flags))
	}

	putUint(hasTree, uint64(n.Tree), 0)
	if markField(hasTrash, n.trash != inodeTrashFields{}) {
		b = n.trash.append(b)
	}
	if markField(hasLastChangers, n.lastChangers != lastChangers{}) {
		b = n.lastChangers.append(b)
	}
	if markField(hasLineage, n.lineage != fileLineage{}) {
		b = n.lineage.append(b)
	}
	if markField(hasLoss, n.Loss != FileStampAfterTailLoss{}) {
		b = n.Loss.append(b)
	}
	putUint(hasShared, uint64(n.Shared), 0)
	if markField(hasSaves, n.saveTracking != saveTracking{}) {
		b = n.saveTracking.append(b)
	}
	if markField(hasAside, n.Aside != MovedAside{}) {
		b = n.Aside.append(b)
	}
	if markField(hasDataTime, n.DataTime != n.impliedDataTime(format)) {
		b = wire.AppendInt(b, int64(n.DataTime-n.Ctime))
	}
	putTime(hasMovedAt, n.MovedAt, 0)
	putTime(hasCreated, n.created, 0)
	putTime(hasRecordedSince, n.recordedSince, 0)
	if inline && hasBacklink(format) {
		b = append(binary.BigEndian.AppendUint32(b, n.inlineSalt), n.inline...)
	}

	to = append(slices.Grow(to, 24+len(b)), format)
	return append(appendUints(to, uint64(n.Mode)<<3|uint64(n.Type), n.Changed, fieldSet), b...)
}

// readCompactInode is the inverse of appendCompactInode for the inode ino.
func readCompactInode(ino Ino, d *wire.Reader) (n Inode, err error) {
	format := d.Byte()
	typeAndMode := d.Uint32()
	n = Inode{Ino: ino, Type: InodeType(typeAndMode & 7), Mode: typeAndMode >> 3, Changed: d.Uint()}
	fieldSet := d.Uint()
	if fieldSet > allFields {
		return n, fault.New("decode inode", fault.Invalid, "fields %x", fieldSet)
	}
	readFixed64 := func() uint64 { return binary.BigEndian.Uint64(d.Fixed(8)) }
	getUint := func(bit, usual uint64) uint64 {
		if fieldSet&bit != 0 {
			return d.Uint()
		}
		return usual
	}
	getTime := func(bit uint64, usual Time) Time {
		if fieldSet&bit != 0 {
			return usual + Time(d.Int())
		}
		return usual
	}
	if hasBacklink(format) {
		n.backlink.readDir(d)
		n.UID = uint32(getUint(hasUID, 0))
		if fieldSet&hasWriter != 0 {
			n.DataGen = n.Changed - uint64(d.Int())
			n.Writer = readFixed64()
		}
		n.Btime = Time(readFixed64())
		n.backlink.readCursor(d)
		n.Mtime = getTime(hasMtime, n.Btime)
	} else {
		n.Btime = Time(readFixed64())
		n.UID = uint32(getUint(hasUID, 0))
		if fieldSet&hasInline != 0 {
			n.inlineSalt, n.inline = readInline(d)
		}
		n.Mtime = getTime(hasMtime, n.Btime)
		if fieldSet&hasWriter != 0 {
			n.DataGen = n.Changed - uint64(d.Int())
			n.Writer = d.Uint()
		}
	}

	n.Size, n.Blocks = int64(getUint(hasSize, 0)), getUint(hasBlocks, 0) // their usual values are known at the end
	nlink, _ := n.defaultCounts()
	n.GID = uint32(getUint(hasGID, uint64(n.UID)))
	n.Ctime = getTime(hasCtime, n.Mtime)
	n.Atime = getTime(hasAtime, n.Btime)
	n.Nlink = uint32(getUint(hasNlink, uint64(nlink)))
	n.DelegatedTo = getUint(hasDelegation, 0)
	n.Parent = Ino(getUint(hasParent, 0))
	if fieldSet&hasLayout != 0 {
		n.Layout, err = placement.ReadLayout(d)
		if err != nil {
			return n, err
		}
	}

	n.hasFoldedKeys = fieldSet&hasFolded != 0
	n.TruncGen = getUint(hasTruncGen, 0)
	n.inlineAge = getUint(hasInlineAge, 0)
	if fieldSet&hasTruncations != 0 {
		n.truncationsLeft = uint8(d.Uint())
		n.doomedBlocks = d.Uint()
		n.blocksTooHigh = d.Bool()
	}
	n.Rdev = uint32(getUint(hasRdev, 0))
	if fieldSet&hasTarget != 0 {
		n.Target = d.String(TargetMax)
	}
	if fieldSet&hasXattrs != 0 {
		n.Special = XattrPresenceFlags(d.Byte())
		n.Xattrs = d.Uint32()
		n.xattrBytes = d.Uint32()
	}
	if fieldSet&hasFlags != 0 {
		n.Flags = WindowsFlags(d.Byte())
	}

	n.Tree = Ino(getUint(hasTree, 0))
	if fieldSet&hasTrash != 0 {
		n.trash = readTrashFields(d)
	}
	if fieldSet&hasLastChangers != 0 {
		n.lastChangers = readLastChangers(d)
	}
	if fieldSet&hasLineage != 0 {
		n.lineage = readLineage(d)
	}
	if fieldSet&hasLoss != 0 {
		n.Loss = readTailLossStamp(d)
	}
	n.Shared = Ino(getUint(hasShared, 0))
	if fieldSet&hasSaves != 0 {
		n.saveTracking = readSaveTracking(d)
	}
	if fieldSet&hasAside != 0 {
		n.Aside = readMovedAside(d)
	}
	n.DataTime = n.impliedDataTime(format)
	if fieldSet&hasDataTime != 0 {
		n.DataTime = n.Ctime + Time(d.Int())
	}
	n.MovedAt = getTime(hasMovedAt, 0)
	n.created = getTime(hasCreated, 0)
	n.recordedSince = getTime(hasRecordedSince, 0)
	if fieldSet&hasInline != 0 && hasBacklink(format) {
		n.inlineSalt = binary.BigEndian.Uint32(d.Fixed(4))
		n.inline = string(d.Rest())
		if d.Err() == nil && (n.inline == "" || len(n.inline) > extent.InlineMax) {
			return n, fault.New("decode inode", fault.Invalid, "%d inline bytes", len(n.inline))
		}
	}

	if fieldSet&hasSize == 0 {
		n.Size = int64(len(n.inline))
	}
	if fieldSet&hasBlocks == 0 {
		_, n.Blocks = n.defaultCounts()
	}
	return n, d.Err()
}

// inodeFormatSelector caches the format level, and selects the format in which an op stores inodes. The ops of a batch
// share one, because the level cannot change between them.
type inodeFormatSelector struct{ level uint32 } // 0: not read yet

// levelIn returns the format level of the state behind r. Only the first call reads it.
func (s *inodeFormatSelector) levelIn(r stateReader) (uint32, error) {
	if s.level == 0 {
		formatLevel, err := state.NewView(r).Level()
		if err != nil {
			return 0, err
		}
		s.level = formatLevel
	}
	return s.level, nil
}

// append appends n in the newest format that the level of the state behind r permits.
func (s *inodeFormatSelector) append(b []byte, r stateReader, n *Inode) ([]byte, error) {
	formatLevel, err := s.levelIn(r)
	if formatLevel >= level.Inline {
		return appendCompactInode(b, n), nil
	}
	return appendInode(b, *n), err
}
