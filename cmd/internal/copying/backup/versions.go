package backup

import (
	"context"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/host/pidlock"
)

// Samba takes Previous Versions from the nearest .snapshots above a file. So a backup must not create a nearer one.

// versionLayout is the form of the names that Samba offers.
const versionLayout = "2006-01-02T15-04-05Z"

// versionsDir returns the nearest directory at or above dir that has Previous Versions, or else dir.
func versionsDir(all []admin.Snapshot, dir string) string {
	for at := dir; ; at = path.Dir(at) {
		if slices.ContainsFunc(all, func(s admin.Snapshot) bool { return string(s.Dir) == at && isVersion(s) }) {
			return at
		}
		if at == path.Dir(at) {
			return dir
		}
	}
}

func isVersion(s admin.Snapshot) bool {
	_, err := time.Parse(versionLayout, s.Name)
	return err == nil && !s.Gone
}

// UnhideVersions deletes those snapshots of this peer's backups that hide Previous Versions, because a directory above
// has got its first ones since the run. The next run would delete them too. Without a backup it does not
// disturb the daemon.
//
// The caller repeats it with its last result: the number of snapshots for which the work is done. A list of snapshots
// makes all mounts flush, so it is fetched only when that number has changed.
func UnhideVersions(ctx context.Context, c *admin.Client, handledCount int) int {
	entries, _ := os.ReadDir(stateDirOf(c))
	lockPaths := map[string]string{} // by the name of the snapshot
	for _, e := range entries {
		if id, ok := strings.CutSuffix(e.Name(), lockSuffix); ok {
			lockPaths[snapshotName(id)] = filepath.Join(stateDirOf(c), e.Name())
		}
	}
	if len(lockPaths) == 0 {
		return 0
	}

	if s, err := c.SnapshotStatus(ctx); err == nil && s.Count == handledCount { // Status would end a standby
		return handledCount
	}
	st, err := c.Status(ctx)
	if err != nil || !st.Self.Ready || st.Snapshots.Count == handledCount {
		return handledCount
	}
	if slices.ContainsFunc(st.Backups, func(b admin.BackupStatus) bool { return b.Running != nil }) {
		return 0
	}

	all, err := c.Snapshots(ctx, "/")
	if err != nil {
		return 0
	}

	handledCount = st.Snapshots.Count
	for _, s := range all.Snapshots {
		dir := string(s.Dir)
		if lockPaths[s.Name] == "" || s.Gone || versionsDir(all.Snapshots, dir) == dir {
			continue
		}
		handledCount = 0                                           // the next call sees whether it is gone
		if l, err := pidlock.Take(lockPaths[s.Name]); err == nil { // otherwise a run reads the snapshot
			_, _ = c.DeleteSnapshots(ctx, dir, []string{s.ID}, false)
			l.Release()
		}
	}
	return handledCount
}
