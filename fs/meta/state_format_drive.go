package meta

import (
	"dfs/net/fault"
	"dfs/net/wire"
)

// FormatDrive creates the root directory of a new drive. If there is one, the error is fault.Exist.
type FormatDrive struct {
	Mode     uint32
	UID, GID uint32
	Time     Time
}

func (FormatDrive) kind() *opDescriptor { return formatDriveOp }

var formatDriveOp = registerOp(opSpec[FormatDrive]{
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

func (a *opApplier) formatDrive(op FormatDrive) error {
	if n, err := a.loadInode(Root); err != nil {
		return err
	} else if n != nil {
		return fault.New("format", fault.Exist, "the drive has a root")
	}
	n := &loadedInode{Inode: Inode{
		Ino:           Root,
		Type:          Dir,
		Mode:          op.Mode & modeBits,
		UID:           op.UID,
		GID:           op.GID,
		Nlink:         2,
		Parent:        Root,
		hasFoldedKeys: true,
		Atime:         op.Time,
		Mtime:         op.Time,
		Ctime:         op.Time,
		Btime:         op.Time,
	}}
	if err := a.skipBacklinkWalk(); err != nil {
		return err
	}
	return a.addInode(n)
}
