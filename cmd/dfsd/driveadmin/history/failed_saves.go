package history

import (
	"context"
	"math"
	"path"
	"slices"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/drive"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
)

// FailedSaves returns the files whose old texts the trash holds. It is zero while the state cannot be read.
func FailedSaves(ctx context.Context, store *drive.MetaStore, user access.User) admin.FailedSaves {
	v := store.FullView(0)
	defer v.Close()
	saves, _ := v.FailedSaves()
	return describeFailedSaves(ctx, v, user, saves, store.Cramped.Load())
}

// describeHeldSaves returns the files whose texts stay when the caller empties a directory.
func (svc *RestoreService) describeHeldSaves(
	ctx context.Context, v *meta.StateView, heldEntries []trash.PathEntry,
) (admin.FailedSaves, error) {
	files := map[meta.Ino]bool{}
	for _, item := range heldEntries {
		files[item.Holder()] = true
	}
	saves, err := v.FailedSaves()
	saves = slices.DeleteFunc(saves, func(s meta.FailedSave) bool { return !files[s.File.Ino] })
	return describeFailedSaves(ctx, v, svc.callerOf(ctx), saves, svc.Store.Cramped.Load()), err
}

// describeFailedSaves counts all saves. It names a file only to its owner, and to users who may read its old text.
func describeFailedSaves(
	ctx context.Context, v *meta.StateView, user access.User, saves []meta.FailedSave,
	lowOnSpace bool,
) admin.FailedSaves {
	doc := admin.FailedSaves{Count: len(saves), NamesRefused: lowOnSpace && len(saves) > 0}
	var visible []savedFileAtPath
	for _, s := range saves {
		path := access.PathOrNumber(v, s.File.Ino)
		text := s.Versions[0]
		trashPath, readable := trash.HeldTextPath(ctx, v, user.Subject, text)
		if !user.MaySeeFileName(v, s.File, path) && (!readable || trashPath != path) {
			continue
		}

		visible = append(visible, savedFileAtPath{
			path:       path,
			text:       text,
			restorable: trashPath == path && s.File.Nlink == 1,
		})
		if len(doc.Files) < admin.FailedSavesMax {
			doc.Files = append(doc.Files,
				admin.FailedSave{
					Path:       admin.Path(path),
					ID:         trash.ID(text.Key),
					TrashPath:  admin.Path(trashPath),
					HardLinked: s.File.Nlink > 1,
				})
		}
	}

	if !doc.NamesRefused {
		doc.Folder = folderToRestore(visible)
	}
	return doc
}

// savedFileAtPath is a file with its first held text.
type savedFileAtPath struct {
	path       string
	text       meta.HeldVersion
	restorable bool // the restore of a folder does not skip it
}

// manyFailedSaves is the least number of files for which the restore of their folder is suggested.
const manyFailedSaves = 10

// folderToRestore returns the deepest folder that has many of the files and more than half, with a time before the
// first of their saves. It returns none if a held text is newer than that time. The restore would then end its hold,
// and bring back an older text.
func folderToRestore(files []savedFileAtPath) admin.FailedSavesFolder {
	counts := map[string]int{}
	for _, f := range files {
		for dir := f.path; f.restorable && dir != path.Dir(dir); {
			dir = path.Dir(dir)
			counts[dir]++
		}
	}

	folder := ""
	for dir, count := range counts {
		if count >= manyFailedSaves && 2*count > counts["/"] && len(dir) > len(folder) {
			folder = dir
		}
	}
	if folder == "" {
		return admin.FailedSavesFolder{}
	}

	firstSave := meta.Time(math.MaxInt64)
	var lastChange meta.Time
	for _, f := range files {
		if folder == "/" || strings.HasPrefix(f.path, folder+"/") {
			firstSave = min(firstSave, f.text.Time)
			lastChange = max(lastChange, f.text.Ctime)
		}
	}

	at := time.Unix(0, int64(firstSave-1)).Truncate(time.Millisecond)
	if at.UnixNano() < int64(lastChange) {
		return admin.FailedSavesFolder{}
	}
	return admin.FailedSavesFolder{Path: admin.Path(folder), Count: counts[folder], At: at.UTC()}
}
