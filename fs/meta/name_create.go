package meta

import (
	"dfs/fs/acl"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Create creates an inode and its name. Ino is the new inode's number, which an earlier ReserveInos op has set aside.
// If Ino is 0, the op takes the next free number.
//
// If the field Delegate is set, the new inode is delegated to the creator's session: only that session may change its
// attributes, bytes or names. The delegation lasts until an EndDelegation op, or a Commit with EndDelegation. With the
// layout option commit=close, directories are not delegated.
//
// If Name is the constant Nameless, the new file gets no name, as with O_TMPFILE. It is an orphan from the start. A
// Link op can give it a name. Otherwise a ReapOrphans op deletes it when its delegation has ended and no mount has it
// open.
//
// Errors: fault.Exist, NotExist (the directory does not exist, or has been removed), NotDir, NameTooLong, Invalid ("",
// ".", "..", "/").
type Create struct {
	Dir      Ino
	Name     string
	Type     InodeType
	Mode     uint32 // in setgid directories, the op adjusts GID and Mode
	UID, GID uint32
	Rdev     uint32
	Target   string // of a symlink
	Time     Time
	Delegate bool
	Ino      Ino
	Umask    uint32 // removed from Mode, unless the directory has a default ACL, which then decides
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
			wire.AsUint(f, &o.Umask)
		}
	},
	apply: withoutResult((*opApplier).create),
})

// Nameless is the name with which Create creates a file without a name. No entry can have this name.
const Nameless = "/"

// Mode bits that ops interpret.
const (
	modeBits  = 07777
	setuid    = 04000
	setgid    = 02000
	groupExec = 00010
)

func (a *opApplier) create(op Create) error {
	dir, err := a.requireDir(op.Dir)
	if err != nil {
		return err
	}

	nameless := op.Name == Nameless && op.Type == File
	var entry storedDentry
	if !nameless {
		if entry, err = a.vacantEntry(dir, op.Name); err != nil {
			return err
		}
	}

	if op.Type < File || op.Type > BlockDev {
		return fault.New("create", fault.Invalid, "type %d", op.Type)
	}
	if len(op.Target) > TargetMax {
		return fault.New("create", fault.NameTooLong, "a target of %d bytes", len(op.Target))
	}
	if (op.Type == Symlink) != (op.Target != "") {
		return fault.New("create", fault.Invalid, "a symlink needs a target, and other types must not have one")
	}

	// A mount that has answered the call already has chosen one of its reserved numbers.
	counters, err := a.editCounters()
	if err != nil {
		return err
	}
	ino := op.Ino
	if ino == 0 {
		ino = counters.nextIno
		counters.nextIno++
	} else if err := a.checkReserved(ino, counters.nextIno); err != nil {
		return err
	}

	n := a.allocInode(Inode{
		Ino:    ino,
		Type:   op.Type,
		Mode:   op.Mode & modeBits &^ (op.Umask & 0o777),
		UID:    op.UID,
		GID:    op.GID,
		Nlink:  1,
		Rdev:   op.Rdev,
		Size:   int64(len(op.Target)),
		Target: op.Target,
		Atime:  op.Time,
		Mtime:  op.Time,
		Ctime:  op.Time,
		Btime:  op.Time,
		Layout: dir.Layout,
		Tree:   dir.Tree,
	})
	if n.Type != CharDev && n.Type != BlockDev {
		n.Rdev = 0
	}

	// As on Linux, a setgid directory passes on its group, and to subdirectories also the bit.
	if dir.Mode&setgid != 0 {
		n.GID = dir.GID
		if n.Type == Dir {
			n.Mode |= setgid
		}
	}

	// A directory counts its own ".", and its ".." counts for the parent.
	if n.Type == Dir {
		n.Nlink = 2
		n.Parent = dir.Ino
		n.hasFoldedKeys = true
		dir.Nlink++
	}

	if err := a.inheritACL(dir, n, op.Mode); err != nil {
		return err
	}
	if err := a.applySharingToNew(n, dir, op.Name); err != nil {
		return err
	}

	if op.Delegate && a.proposal.Session != 0 && (n.Type != Dir || !n.Layout.CommitClose) {
		n.DelegatedTo = a.proposal.Session
		a.change.Delegated = append(a.change.Delegated, n.Ino)
		if err := a.delegateNew(n.Ino, op); err != nil {
			return err
		}
	}

	// A file without a name remembers its directory. That distinguishes it from a file that has lost its last name.
	if nameless {
		n.Nlink = 0
		n.Parent = dir.Ino
	}
	if err := a.addInode(n); err != nil {
		return err
	}
	if nameless {
		return a.markOrphan(n)
	}

	entry.ino = n.Ino
	entry.typ = n.Type
	if err := a.inheritVacatedName(dir, n, entry, n.UID, op.Time); err != nil {
		return err
	}
	return a.addDirEntry(dir, entry, op.Time)
}

// addInode adds a new inode to the state, and makes it the result of the op.
func (a *opApplier) addInode(n *loadedInode) error {
	counters, err := a.editCounters()
	if err != nil {
		return err
	}
	counters.inodes++
	a.inodes = append(a.inodes, n)
	a.resultInode = n
	a.touch(n)
	return nil
}

// mayCreate reports whether a peer with the role User may propose op. The new inode must not belong to root.
func (a *opApplier) mayCreate(op Create) (bool, error) {
	if ok, err := a.mayCreateType(op); err != nil || !ok || op.UID == 0 {
		return false, err
	}
	if ok, err := a.createsLostFound(op); err != nil || ok {
		return ok, err
	}
	if ok, err := a.nonRootMay(op.Dir, acl.MayWrite|acl.MaySearch); err != nil || !ok || op.GID != 0 {
		return ok, err
	}

	// The op names root's group. That is harmless only if the directory decides the group instead.
	dir, err := a.loadInode(op.Dir)
	return dir == nil || dir.Mode&setgid != 0 || dir.Shared != 0, err
}
