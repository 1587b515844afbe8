package driveadmin

import (
	"context"
	"errors"
	"path"
	"strings"

	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/drive"
	"dfs/fs/vfs"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const stuckNamedMax = 100 // files in a status

// unflushableFiles are files whose bytes the drive does not take from this mount.
type unflushableFiles struct {
	count int
	paths []string // of those that the caller may know
	cause error    // nil: they only lack room
}

// localStuckFiles returns the unflushable files at or below top.
func localStuckFiles(store *drive.MetaStore, mount *vfs.FS, user access.User, top string) (stuck unflushableFiles) {
	if mount == nil || !mount.AnyStuck() {
		return stuck
	}
	v := store.FullView(0)
	defer v.Close()
	for _, f := range mount.StuckFiles() {
		filePath := access.PathOrNumber(v, f.Ino)
		if top != "/" && !strings.HasPrefix(filePath+"/", top+"/") {
			continue
		}
		stuck.count++
		if st, _ := v.Stat(f.Ino); len(stuck.paths) < stuckNamedMax && user.MaySeeFileName(v, st, filePath) {
			stuck.paths = append(stuck.paths, filePath)
		}
		if !errors.Is(f.Err, fault.NoSpace) {
			stuck.cause = fault.KindOf(f.Err)
		}
	}
	return stuck
}

// describe returns a sentence that names only the given paths, or "" if no file is stuck.
func (f unflushableFiles) describe(paths []string) string {
	if f.count == 0 {
		return ""
	}
	state := "until the peers have space for them"
	if f.cause != nil {
		state = "and cannot be stored (" + f.cause.Error() + ")"
	}
	return "the last writes to " + drive.DescribeFiles(paths, f.count) + " are only on this machine, " + state
}

// remoteStuckNote names another peer whose mount has such files, or returns "".
func remoteStuckNote(v cluster.View) string {
	for _, p := range v.Peers {
		if p.ID != v.Self && p.Seen == cluster.Alive && p.Waits&cluster.WritesWait != 0 {
			return p.Name + " has writes that the drive does not take yet, and dfsctl status there names their files"
		}
	}
	return ""
}

// checkStuck returns fault.Busy if bytes at or below top are stuck. Those of other mounts count for every path,
// because their paths are unknown here.
func (svc *FileAdminService) checkStuck(ctx context.Context, top string) error {
	top = path.Join("/", top)
	stuck := localStuckFiles(svc.Store, svc.FS, access.Actor(ctx, svc.IDs, svc.Roster.Role()), top)
	problem := stuck.describe(stuck.paths)
	if problem == "" {
		problem = remoteStuckNote(svc.Roster.View())
	}
	if problem == "" {
		return nil
	}
	return fault.Advise(fault.New("flush", fault.Busy, "%s", problem), drive.StuckAdvice)
}
