package meta

import (
	"cmp"

	"dfs/blockstore/placement"
	"dfs/fs/acl"
	"dfs/net/wire"
)

// Bits of SetAttr.Mask.
const (
	SetMode = 1 << iota
	SetUID
	SetGID
	SetSize
	SetAtime
	SetMtime
	SetCtime
	SetLayout
	SetFlags
	SetBtime
	KillPriv // clears the setuid and setgid bits; see ClearSetID
	// KeepOld asks the trash to keep the contents of a file that is set to the size 0 (trash_version.go). Since
	// level.NoSurprises.
	KeepOld
	// Saving says that a save begins with the size 0. The file then has a Fallback until ReportFileSaveOutcomes ends
	// it. Since level.Everyday.
	Saving
	// SavingAgain, with Saving, says that the sender's last save of the file has failed, so its Fallback stays.
	SavingAgain
)

// SetAttr changes attributes. A new Size truncates or extends the file (with a hole). Truncation raises TruncGen. One
// op drops a bounded number of the extents beyond the new end. The remaining extents there are invisible at once, and
// later TrimTruncated ops drop them. If the new end is inside a block, the last extent records how many bytes of that
// block are valid (extent.Extent.Tail).
//
// If Mask does not select the ctime, the op advances the ctime to the field Time. A change of the size sets the mtime,
// too.
//
// A change of owner or group removes a file's setuid bit, and also its setgid bit if the group may execute the file. An
// op that sets the mode as well uses that mode as it is. The mask bit KillPriv removes the same bits without a change
// of owner. A change of owner, group or size also removes the capabilities of a program. A change of the mode updates
// the access ACL to match.
//
// Errors: fault.Stale (the inode is gone), IsDir or Invalid (a size for an inode that is not a regular file), TooBig,
// Busy (too many truncations wait for TrimTruncated).
type SetAttr struct {
	Ino          Ino
	Mask         uint32 // selects the fields that the op sets
	Mode         uint32
	UID, GID     uint32
	Size         int64
	Atime, Mtime Time
	Ctime        Time
	Layout       placement.Layout
	Time         Time // of the call
	Flags        WindowsFlags
	Btime        Time
	By           Actor // with KeepOld: the user who overwrites the file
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

// touchedByAttrs returns the TouchedInodes of an op that sets attributes of one inode. attrsOnly says that it changes
// no bytes.
func touchedByAttrs(ino Ino, attrsOnly bool, at Time) TouchedInodes {
	t := TouchedInodes{Inos: []Ino{ino}, Overwrites: ino, AttrsOnly: attrsOnly}
	if attrsOnly {
		t.At = at
	}
	return t
}

func setAttrFields(f *wire.FieldCodec, o *SetAttr) {
	// Since level.WayBack, this bit of the encoded mask says that By follows. wire.FieldCodec.More cannot do that,
	// because in a Commit further fields follow.
	const hasActor = 1 << 31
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

func (a *opApplier) setAttr(op SetAttr) error {
	n, err := a.requireInode(op.Ino)
	if err != nil {
		return err
	}
	a.resultInode = n
	if op.Mask&SetSize != 0 {
		if err := a.setSize(n, op); err != nil {
			return err
		}
	}
	return a.applyAttrs(n, op)
}

// applyAttrs sets the attributes in op's mask, except the size, and everything that follows from them.
func (a *opApplier) applyAttrs(n *loadedInode, op SetAttr) error {
	// Attributes that only follow from a write do not make the session the inode's setter.
	if op.Mask&^writeAttrsMask != 0 {
		if err := a.recordAttrSetter(n, op.Mask&SetRights != 0); err != nil {
			return err
		}
	}

	if op.Mask&SetBtime != 0 {
		a.keepCreationTime(n, op.Btime)
	}

	if n.Type == Dir && op.Mask&SetUID != 0 && op.UID != n.UID {
		a.change.NewWriteBackRule = true
	}

	oldRedundancy := n.Layout.Redundancy()
	// The ctime must not go back, although a change that waited for a commit may be older than a rename.
	op.applyWithCtime(&n.Inode, a.nextCtime(n.Ctime, op.Time))
	a.touch(n)
	a.change.NewLayout = a.change.NewLayout || op.Mask&SetLayout != 0

	// The files below the directory still have the old redundancy.
	if n.Type == Dir && n.Layout.Redundancy() != oldRedundancy {
		if err := a.scheduleRelayout(n.Ino, oldRedundancy); err != nil {
			return err
		}
	}
	if op.Mask&SetLayout != 0 {
		if err := a.listIfRaised(n, oldRedundancy, nil); err != nil {
			return err
		}
	}
	if n.Type == Dir && op.Mask&SetLayout != 0 {
		if err := a.protectChosenLayout(n); err != nil {
			return err
		}
	}

	// As on Linux, a new owner or size removes the file's capabilities.
	if op.Mask&(SetUID|SetGID|SetSize) != 0 {
		if err := a.dropCapability(n); err != nil {
			return err
		}
	}
	if op.Mask&SetMode != 0 {
		return a.syncACLWithMode(n)
	}
	return nil
}

// ApplyTo sets the attributes of s in n as the op would, except for the size. It does not touch the state.
func (s SetAttr) ApplyTo(n *Inode) {
	s.applyWithCtime(n, MonotonicTime(n.Ctime, cmp.Or(s.Time, n.Ctime)))
}

// applyWithCtime is ApplyTo with the ctime that n gets unless s sets one.
func (s SetAttr) applyWithCtime(n *Inode, ctime Time) {
	if s.Mask&(SetUID|SetGID|KillPriv) != 0 && n.Type != Dir {
		n.Mode = ClearSetID(n.Mode)
	}
	if s.Mask&SetMode != 0 {
		n.Mode = s.Mode & modeBits
		if n.Shared != 0 {
			n.Mode = n.SharedMode()
		}
	}

	if s.Mask&SetUID != 0 {
		n.UID = s.UID
	}
	if s.Mask&SetGID != 0 && n.Shared == 0 { // an inode in a shared folder keeps the folder's group
		n.GID = s.GID
	}
	if s.Mask&SetAtime != 0 {
		n.Atime = s.Atime
	}
	if s.Mask&SetMtime != 0 {
		n.Mtime = s.Mtime
	}
	if s.Mask&SetLayout != 0 {
		n.Layout = s.Layout
	}
	if s.Mask&SetFlags != 0 {
		n.Flags = s.Flags
	}
	if s.Mask&SetBtime != 0 {
		n.Btime = s.Btime
	}

	n.Ctime = ctime
	if s.Mask&SetCtime != 0 {
		n.Ctime = s.Ctime
	}
}

// Merge returns one change with the effect of s followed by next, except for sizes. A Ctime set by s stays unless next
// also sets one, whatever next's Time is.
func (s SetAttr) Merge(next SetAttr) SetAttr {
	merged := s
	if next.Mask&(SetUID|SetGID|KillPriv) != 0 {
		merged.Mode = ClearSetID(s.Mode) // ApplyTo does not change a mode that the same change sets
	}

	merged.Ino = next.Ino
	merged.Mask = s.Mask | next.Mask
	merged.Time = max(s.Time, next.Time)
	if next.Mask&SetMode != 0 {
		merged.Mode = next.Mode
	}
	if next.Mask&SetUID != 0 {
		merged.UID = next.UID
	}
	if next.Mask&SetGID != 0 {
		merged.GID = next.GID
	}
	if next.Mask&SetAtime != 0 {
		merged.Atime = next.Atime
	}
	if next.Mask&SetMtime != 0 {
		merged.Mtime = next.Mtime
	}
	if next.Mask&SetCtime != 0 {
		merged.Ctime = next.Ctime
	}
	if next.Mask&SetLayout != 0 {
		merged.Layout = next.Layout
	}
	if next.Mask&SetFlags != 0 {
		merged.Flags = next.Flags
	}
	if next.Mask&SetBtime != 0 {
		merged.Btime = next.Btime
	}
	return merged
}

// ClearSetID returns mode without setuid, and without setgid if the group may execute.
func ClearSetID(mode uint32) uint32 {
	mode &^= setuid
	if mode&groupExec != 0 {
		mode &^= setgid
	}
	return mode
}

// maySetAttrs reports whether a peer with the role User may set these attributes of an inode.
func (a *opApplier) maySetAttrs(ino Ino, s SetAttr) (bool, error) {
	n, err := a.loadInode(ino)
	if err != nil || n == nil {
		return err == nil, err
	}

	// Only root may change the owner, or give an inode to root's group.
	if (s.Mask&SetUID != 0 && s.UID != n.UID) || (s.Mask&SetGID != 0 && s.GID != n.GID && s.GID == 0) {
		return false, nil
	}

	// The size and the times need the right to write. All other attributes need the owner.
	if s.Mask&^(writeAttrsMask|SetAtime|SetMtime|SetCtime) != 0 {
		return n.UID != 0, nil
	}
	return a.nonRootMay(ino, acl.MayWrite)
}
