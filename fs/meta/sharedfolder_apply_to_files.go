package meta

import (
	"dfs/net/fault"
	"dfs/net/wire"
)

// ApplyFolderSharingToFiles converts inodes to match their directories, in order (see sharedfolder.go). It skips names
// that no longer refer to their Child, and inodes that Inode.CanShareLike excludes.
//
// Errors: fault.Delegated if one of the inodes is delegated to any session.
type ApplyFolderSharingToFiles struct {
	Entries []NameChange // at most SharingEntriesMax
	Time    Time
}

func (ApplyFolderSharingToFiles) kind() *opDescriptor { return applyFolderSharingToFilesOp }

var applyFolderSharingToFilesOp = registerOp(opSpec[ApplyFolderSharingToFiles]{
	number:   121,
	name:     "share files",
	OpTraits: OpTraits{Contents, FitsAlways, Proposed},
	sender:   admins,
	touches: func(o ApplyFolderSharingToFiles) (t TouchedInodes) {
		for _, e := range o.Entries {
			t.Inos = append(t.Inos, e.Dir, e.Child)
		}
		return t
	},
	fields: func(f *wire.FieldCodec, o *ApplyFolderSharingToFiles) {
		wire.List(f, &o.Entries, SharingEntriesMax, func(e *NameChange) {
			entryFields(f, &e.Dir, &e.Name)
			wire.Uints(f, &e.Child)
		})
		wire.Ints(f, &o.Time)
	},
	apply: withoutResult((*opApplier).applyFolderSharingToFiles),
})

// Limits of shared folders. They are part of the format.
const (
	SharingEntriesMax = 128  // entries in an ApplyFolderSharingToFiles
	sharedFoldersMax  = 1024 // shared folders of a drive
)

func (a *opApplier) applyFolderSharingToFiles(op ApplyFolderSharingToFiles) error {
	for _, e := range op.Entries {
		dir, _, n, err := a.lookupEntry(e.Dir, e.Name, e.Child)
		if err == nil && !n.IsSharedLike(&dir.Inode) && n.CanShareLike(&dir.Inode) {
			err = a.convertAndNotify(n, dir.Shared, dir.GID, op.Time)
		}
		if err != nil && fault.KindOf(err) != fault.NotExist {
			return err
		}
	}
	return nil
}

// convertAndNotify converts n, and has all kernels notified. That includes the proposer's, because no kernel has asked
// for the op. It returns fault.Delegated for a delegated inode, whose mount would not notice the change.
func (a *opApplier) convertAndNotify(n *loadedInode, folder Ino, gid uint32, at Time) error {
	if n.DelegatedTo != 0 {
		return fault.New("share", fault.Delegated, "inode %d", n.Ino)
	}
	a.change.Session = 0
	a.addEvent(EventChange, n, NameInDir{}, NameInDir{})
	a.change.Events[len(a.change.Events)-1].PermsBefore = a.dirPerms(n)
	return a.convertToShared(n, folder, gid, at)
}
