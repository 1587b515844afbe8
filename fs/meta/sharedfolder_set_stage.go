package meta

import (
	"slices"

	"dfs/net/fault"
	"dfs/net/wire"
)

// SetFolderSharingStage begins, ends or completes the conversion of a shared folder. With the stages SharingBegins and
// SharingEnds, the op converts the directory itself. The sender then converts the tree with ApplyFolderSharingToFiles,
// and finishes with the stage FullyShared or NotShared.
//
// Errors: fault.NotExist, NotDir, Invalid (the root, or a directory in a shared folder), Conflict (the stage does not
// follow the present one), Quota (too many folders), Delegated (to any session).
type SetFolderSharingStage struct {
	Folder SharedFolder
	Time   Time
}

func (SetFolderSharingStage) kind() *opDescriptor { return setFolderSharingStageOp }

var setFolderSharingStageOp = registerOp(opSpec[SetFolderSharingStage]{
	number:   120,
	name:     "share a folder",
	OpTraits: OpTraits{Contents, FitsAlways, Proposed},
	sender:   admins,
	touches:  func(o SetFolderSharingStage) TouchedInodes { return TouchedInodes{Inos: []Ino{o.Folder.Dir}} },
	fields: func(f *wire.FieldCodec, o *SetFolderSharingStage) {
		o.Folder.fields(f)
		wire.Ints(f, &o.Time)
	},
	apply: withoutResult((*opApplier).setFolderSharingStage),
})

func (a *opApplier) setFolderSharingStage(op SetFolderSharingStage) error {
	folder := op.Folder
	dir, err := a.requireDir(folder.Dir)
	if err != nil {
		return err
	}

	list, err := sharedFolders(a.tx, false)
	if err != nil {
		return err
	}

	var previous SharedFolder
	if i := slices.IndexFunc(list, func(s SharedFolder) bool { return s.Dir == folder.Dir }); i >= 0 {
		previous = list[i]
		list = slices.Delete(list, i, i+1)
	}

	switch outer, err := a.sharedFolderOf(dir.Inode, list); {
	case err != nil:
		return err
	case dir.Ino == Root || (outer != 0 && outer != dir.Ino):
		return fault.New("share", fault.Invalid, "inode %d is the root, or lies in a shared folder", dir.Ino)
	case len(list) == sharedFoldersMax:
		return fault.New("share", fault.Quota, "the drive has %d shared folders", len(list))
	}

	switch {
	case folder.Stage == SharingBegins:
		err = a.convertAndNotify(dir, folder.Dir, folder.GID, op.Time)
	case folder.Stage == SharingEnds && previous.Stage != NotShared:
		err = a.convertAndNotify(dir, 0, 0, op.Time)
	case folder.Stage == FullyShared && dir.Shared != 0 && folder.GID == previous.GID,
		folder.Stage == NotShared && dir.Shared == 0:
		// The conversion is finished, and the directory still is as its beginning has left it.
	default:
		err = fault.New("share", fault.Conflict, "another command has changed the folder meanwhile")
	}
	if err != nil {
		return err
	}

	if folder.Stage != NotShared {
		list = append(list, folder)
	}
	return a.tx.Set(sharedFoldersKey, wire.AppendFields(nil, func(f *wire.FieldCodec) {
		sharedFoldersFields(f, &list)
	}))
}
