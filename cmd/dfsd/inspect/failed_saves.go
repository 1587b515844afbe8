package inspect

import (
	"context"
	"slices"

	"dfs/cluster/admin"
	"dfs/fs/meta"
	"dfs/fs/trash"
)

// failedSavesStatus returns the files whose old texts the trash holds. It is zero while the state cannot be read.
func (csr *ClusterStatusReporter) failedSavesStatus(ctx context.Context) admin.FailedSaves {
	v := csr.Store.FullView(0)
	defer v.Close()
	saves, _ := v.FailedSaves()
	return describeFailedSaves(ctx, v, actorOf(ctx, csr.Snapshotter.IDs, csr.Roster.Role()), saves,
		csr.Store.Cramped.Load())
}

// describeHeldSaves returns the files whose texts stay when the caller empties a directory.
func (fas *FileAdminService) describeHeldSaves(
	ctx context.Context, v *meta.MaintenanceQueryView, heldEntries []trash.PathEntry,
) (admin.FailedSaves, error) {
	files := map[meta.Ino]bool{}
	for _, item := range heldEntries {
		files[item.Successor] = true
	}
	saves, err := v.FailedSaves()
	saves = slices.DeleteFunc(saves, func(s meta.IncompletelySavedFile) bool { return !files[s.File.Ino] })
	return describeFailedSaves(ctx, v, fas.callerOf(ctx), saves, fas.Store.Cramped.Load()), err
}

// describeFailedSaves counts all saves. It names a file only to its owner, and to users who may read its old text.
func describeFailedSaves(
	ctx context.Context, v *meta.MaintenanceQueryView, user requestingUser, saves []meta.IncompletelySavedFile,
	lowOnSpace bool,
) admin.FailedSaves {
	doc := admin.FailedSaves{Count: len(saves), NamesRefused: lowOnSpace && len(saves) > 0}
	for _, s := range saves {
		if len(doc.Files) == admin.FailedSavesMax {
			break
		}
		path := pathOrNumber(v, s.File.Ino)
		text := s.Texts[0]
		trashPath, readable := trash.HeldTextPath(ctx, v, user.Subject, text)
		if user.maySeeFileName(v, s.File, path) || (readable && trashPath == path) {
			doc.Files = append(doc.Files,
				admin.FailedSave{Path: admin.Path(path), ID: trash.ID(text.Key), TrashPath: admin.Path(trashPath),
					HardLinked: s.File.Nlink > 1})
		}
	}
	return doc
}
