package inspect

import (
	"context"
	"errors"
	"path"
	"strings"

	"dfs/fs/drive"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// stuckHere describes the files at or below top whose bytes the drive does not take from this mount, or returns "".
func stuckHere(store *drive.Store, mount *vfs.FS, who caller, top string) string {
	if mount == nil || !mount.AnyStuck() {
		return ""
	}
	v := store.Image(0)
	defer v.Close()
	var names []string
	count, state := 0, "until the peers have room for them"
	for _, f := range mount.StuckFiles() {
		at := pathOrNumber(v, f.Ino)
		if top != "/" && !strings.HasPrefix(at+"/", top+"/") {
			continue
		}
		count++
		if st, _ := v.Stat(f.Ino); who.mayKnow(v, st, at) {
			names = append(names, at)
		}
		if !errors.Is(f.Err, fault.NoSpace) {
			state = "and cannot be stored (" + fault.KindOf(f.Err).Error() + ")"
		}
	}
	if count == 0 {
		return ""
	}
	return "the last writes to " + drive.NameFiles(names, count) + " are only on this machine, " + state
}

// mayKnow reports whether a report may name the file n at a path to c.
func (c caller) mayKnow(v *meta.Image, n meta.Inode, at string) bool {
	if c.UID == 0 {
		return true
	}
	_, err := walk(searching{v, c}, at, func(meta.Inode) bool { return true })
	return err == nil && c.UID == n.UID
}

// stuckElsewhere names another peer whose mount has such files, or returns "".
func stuckElsewhere(v cluster.View) string {
	for _, p := range v.Peers {
		if p.ID != v.Self && p.Seen == cluster.Alive && p.Waits&cluster.WritesWait != 0 {
			return p.Name + " has writes that the drive does not take yet, and dfsctl status there names their files"
		}
	}
	return ""
}

// checkStuck returns fault.Busy if bytes at or below top are stuck. Those of other mounts count only for the root,
// because their paths are unknown here.
func (in *Inspector) checkStuck(ctx context.Context, top string) error {
	top = path.Join("/", top)
	problem := stuckHere(in.Store, in.FS, actorOf(ctx, in.IDs, in.Roster.Role()), top)
	if problem == "" && top == "/" {
		problem = stuckElsewhere(in.Roster.View())
	}
	if problem == "" {
		return nil
	}
	return fault.Advise(fault.New("flush", fault.Busy, "%s", problem), drive.StuckAdvice)
}
