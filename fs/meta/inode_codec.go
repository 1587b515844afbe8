package meta

import (
	"dfs/blockstore/placement"
	"dfs/net/fault"
	"dfs/net/wire"
)

// inodeFormat is the first byte of an inode in its full encoding. inode_codec_compact.go has the later formats.
const inodeFormat = 1

// appendInode appends the full encoding of n. The results of ops use it, and so do states below level.Inline. Later
// states use appendCompactInode.
func appendInode(b []byte, n Inode) []byte {
	b = append(b, inodeFormat, byte(n.Type))
	for _, v := range [...]uint64{uint64(n.Ino), uint64(n.Mode), uint64(n.UID), uint64(n.GID),
		uint64(n.Nlink), n.Blocks, uint64(n.Rdev),
		n.TruncGen, n.Changed, n.DataGen, n.Writer, n.DelegatedTo, uint64(n.Parent), uint64(n.truncationsLeft)} {
		b = wire.AppendUint(b, v)
	}
	for _, v := range [...]int64{n.Size, int64(n.Atime), int64(n.Mtime), int64(n.Ctime), int64(n.Btime)} {
		b = wire.AppendInt(b, v)
	}
	b = n.Layout.Append(wire.AppendString(b, n.Target))

	if n.Xattrs > 0 {
		b = appendUints(append(b, fieldXattrs, byte(n.Special)), uint64(n.Xattrs), uint64(n.xattrBytes))
	}
	if n.Flags != 0 {
		b = append(b, fieldFlags, byte(n.Flags))
	}
	if n.hasFoldedKeys {
		b = append(b, fieldFoldedKeys)
	}
	if n.doomedBlocks > 0 {
		b = wire.AppendUint(append(b, fieldDoomedBlocks), n.doomedBlocks)
	}
	if n.blocksTooHigh {
		b = append(b, fieldBlocksTooHigh)
	}
	if n.inline != "" {
		b = wire.AppendUint(appendInline(append(b, fieldInline), n.inlineSalt, n.inline), n.inlineAge)
	}

	if n.backlink != (backlink{}) {
		b = n.backlink.appendCursor(n.backlink.appendDir(append(b, fieldBacklink)))
	}
	if n.Tree != 0 {
		b = wire.AppendUint(append(b, fieldTree), uint64(n.Tree))
	}
	if n.trash != (inodeTrashFields{}) {
		b = n.trash.append(append(b, fieldTrash))
	}
	if n.lastChangers != (lastChangers{}) {
		b = n.lastChangers.append(append(b, fieldLastChangers))
	}
	if n.lineage != (fileLineage{}) {
		b = n.lineage.append(append(b, fieldLineage))
	}
	if n.Loss != (FileStampAfterTailLoss{}) {
		b = n.Loss.append(append(b, fieldTailLoss))
	}
	if n.Shared != 0 {
		b = wire.AppendUint(append(b, fieldShared), uint64(n.Shared))
	}
	if n.saveTracking != (saveTracking{}) {
		b = n.saveTracking.append(append(b, fieldSaveTracking))
	}
	if n.Aside != (MovedAside{}) {
		b = n.Aside.append(append(b, fieldMovedAside))
	}
	if n.DataTime != 0 {
		b = wire.AppendInt(append(b, fieldDataTime), int64(n.DataTime-n.Ctime))
	}
	if n.MovedAt != 0 {
		b = wire.AppendInt(append(b, fieldMovedAt), int64(n.MovedAt))
	}
	if n.created != 0 {
		b = wire.AppendInt(append(b, fieldCreated), int64(n.created))
	}
	if n.recordedSince != 0 {
		b = wire.AppendInt(append(b, fieldRecordedSince), int64(n.recordedSince))
	}

	return b
}

// The numbers of an inode's optional fields, which follow the fixed ones. Each is written after its number, in
// ascending order, and only if it is not zero.
const (
	fieldXattrs        = 1
	fieldFlags         = 2
	fieldFoldedKeys    = 3
	fieldDoomedBlocks  = 4
	fieldBlocksTooHigh = 5
	fieldInline        = 6

	fieldBacklink     = 7
	fieldTree         = 8
	fieldTrash        = 9
	fieldLastChangers = 10
	fieldLineage      = 11
	fieldTailLoss     = 12
	fieldShared       = 13
	fieldSaveTracking = 14
	fieldMovedAside   = 15
	fieldDataTime     = 16
	fieldMovedAt      = 17

	fieldCreated       = 18
	fieldRecordedSince = 19
)

// readFields reads the optional fields of n, up to the end of d. An unknown or misplaced field is fault.Invalid.
func (n *Inode) readFields(d *wire.Reader) error {
	last := byte(0)
	for d.Err() == nil && d.Len() > 0 {
		field := d.Byte()
		switch {
		case field <= last:
			return fault.New("decode inode", fault.Invalid, "field %d after %d", field, last)
		case field == fieldXattrs:
			n.Special = XattrPresenceFlags(d.Byte())
			n.Xattrs = d.Uint32()
			n.xattrBytes = d.Uint32()
		case field == fieldFlags:
			n.Flags = WindowsFlags(d.Byte())
		case field == fieldFoldedKeys:
			n.hasFoldedKeys = true
		case field == fieldDoomedBlocks:
			n.doomedBlocks = d.Uint()
		case field == fieldBlocksTooHigh:
			n.blocksTooHigh = true
		case field == fieldInline:
			n.inlineSalt, n.inline = readInline(d)
			n.inlineAge = d.Uint()
		case field == fieldBacklink:
			n.backlink.readDir(d)
			n.backlink.readCursor(d)
		case field == fieldTree:
			n.Tree = Ino(d.Uint())
		case field == fieldTrash:
			n.trash = readTrashFields(d)
		case field == fieldLastChangers:
			n.lastChangers = readLastChangers(d)
		case field == fieldLineage:
			n.lineage = readLineage(d)
		case field == fieldTailLoss:
			n.Loss = readTailLossStamp(d)
		case field == fieldShared:
			n.Shared = Ino(d.Uint())
		case field == fieldSaveTracking:
			n.saveTracking = readSaveTracking(d)
		case field == fieldMovedAside:
			n.Aside = readMovedAside(d)
		case field == fieldDataTime:
			n.DataTime = n.Ctime + Time(d.Int())
		case field == fieldMovedAt:
			n.MovedAt = Time(d.Int())
		case field == fieldCreated:
			n.created = Time(d.Int())
		case field == fieldRecordedSince:
			n.recordedSince = Time(d.Int())
		default:
			return fault.New("decode inode", fault.Invalid, "field %d", field)
		}
		last = field
	}
	return d.Err()
}

// readInode is the inverse of appendInode. The inode must be the last thing in d.
func readInode(d *wire.Reader) (Inode, error) {
	if format := d.Byte(); d.Err() == nil && format != inodeFormat {
		return Inode{}, fault.New("decode inode", fault.Invalid, "format %d", format)
	}

	n := Inode{
		Type:            InodeType(d.Byte()),
		Ino:             Ino(d.Uint()),
		Mode:            d.Uint32(),
		UID:             d.Uint32(),
		GID:             d.Uint32(),
		Nlink:           d.Uint32(),
		Blocks:          d.Uint(),
		Rdev:            d.Uint32(),
		TruncGen:        d.Uint(),
		Changed:         d.Uint(),
		DataGen:         d.Uint(),
		Writer:          d.Uint(),
		DelegatedTo:     d.Uint(),
		Parent:          Ino(d.Uint()),
		truncationsLeft: uint8(d.Uint()),
	}
	n.Size = d.Int()
	n.Atime = Time(d.Int())
	n.Mtime = Time(d.Int())
	n.Ctime = Time(d.Int())
	n.Btime = Time(d.Int())
	n.Target = d.String(TargetMax)
	var err error
	n.Layout, err = placement.ReadLayout(d)
	if err == nil {
		err = n.readFields(d)
	}
	return n, err
}

// decodeInode decodes the stored inode ino, in any of its formats. The error is fault.Corrupt.
func decodeInode(ino Ino, b []byte) (n Inode, err error) {
	d := wire.NewReader(b)
	if len(b) > 0 && (b[0] == compactFormat || hasBacklink(b[0])) {
		n, err = readCompactInode(ino, d)
	} else {
		n, err = readInode(d)
	}
	if err == nil {
		err = d.Done()
	}
	return n, wrapCorrupt("inode", err)
}
