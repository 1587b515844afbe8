package trash

import (
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/fs/acl"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
)

// driveFixture is a drive with the default trash and a clock of its own.
type driveFixture struct {
	*metatest.Local
	t            *testing.T
	now          time.Time
	lastExtentID byte
}

var root = acl.Subject{}

func user(uid uint32) acl.Subject {
	return acl.Subject{UID: uid, In: func(gid uint32) bool { return gid == uid }}
}

func newDriveFixture(t *testing.T) *driveFixture { return newDriveFixtureAtLevel(t, level.Newest) }

func newDriveFixtureAtLevel(t *testing.T, formatLevel uint32) *driveFixture {
	drive := &driveFixture{t: t, now: time.Unix(1e9, 0)}
	var err error
	drive.Local, err = metatest.NewLocal(mem.New(), metatest.LocalOptions{Peers: 3, Level: formatLevel})
	drive.must(err)
	drive.mustApply(meta.SetTrashRetention{Dir: meta.Root, Keep: DefaultRetention})
	return drive
}

func (f *driveFixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *driveFixture) mustApply(op meta.Op) meta.Inode {
	f.t.Helper()
	res, err := f.Apply(f.t.Context(), op)
	f.must(err)
	return res.Inode
}

func (f *driveFixture) metaTime() meta.Time { return meta.Time(f.now.UnixNano()) }

func (f *driveFixture) view() *meta.StateView {
	v := meta.NewView(f.Machine().At(0))
	f.t.Cleanup(v.Close)
	return v
}

// stat returns the inode at a path, or an empty one.
func (f *driveFixture) stat(p string) meta.Inode {
	if p == "/" {
		return meta.Inode{Ino: meta.Root}
	}
	st, _ := f.view().Lookup(f.stat(path.Dir(p)).Ino, path.Base(p))
	return st
}

// create creates files, and directories for the paths that end with a slash.
func (f *driveFixture) create(uid, mode uint32, paths ...string) {
	f.t.Helper()
	for _, p := range paths {
		op := meta.Create{
			Dir:  f.stat(path.Dir(path.Clean(p))).Ino,
			Name: path.Base(p),
			Type: meta.File,
			Mode: mode,
			UID:  uid,
			GID:  uid,
			Time: f.metaTime(),
		}
		if strings.HasSuffix(p, "/") {
			op.Type = meta.Dir
		}
		f.mustApply(op)
	}
}

// createWithSize creates a file of so many MiB.
func (f *driveFixture) createWithSize(p string, mib int) {
	f.t.Helper()
	f.create(0, 0o644, p)
	f.write(p, mib)
}

func (f *driveFixture) write(p string, mib int) {
	f.t.Helper()
	op := meta.Commit{Ino: f.stat(p).Ino, TruncGen: f.stat(p).TruncGen, End: int64(mib) << 20, Synced: true}
	for i := range int64(mib) {
		f.lastExtentID++
		op.Extents = append(op.Extents, extent.Extent{
			Off:      i << 20,
			Span:     blockstore.Span{Extent: blockstore.ID{f.lastExtentID}, Count: 2048},
			Location: placement.ExtentLocation{Data: 1, Peers: f.Peers()[:2]},
		})
	}
	f.mustApply(op)
}

// remove is rm -r.
func (f *driveFixture) remove(paths ...string) {
	f.t.Helper()
	for _, p := range paths {
		st, dir := f.stat(p), f.stat(path.Dir(p)).Ino
		if st.Type != meta.Dir {
			f.mustApply(meta.Unlink{Dir: dir, Name: path.Base(p), Time: f.metaTime()})
			continue
		}
		list, err := f.view().List(st.Ino, 0, 1<<20)
		f.must(err)
		for _, e := range list {
			f.remove(p + "/" + e.Name)
		}
		f.mustApply(meta.Rmdir{Dir: dir, Name: path.Base(p), Time: f.metaTime()})
	}
}

func (f *driveFixture) trashOf(subject acl.Subject) *UserView {
	view, err := Open(f.t.Context(), f.view(), subject)
	f.must(err)
	return view
}

// checkTrashPaths checks the paths that a user sees below a directory. want has them sorted, with spaces between.
func (f *driveFixture) checkTrashPaths(subject acl.Subject, dir, want string) {
	f.t.Helper()
	var paths []string
	f.must(f.trashOf(subject).Each(f.t.Context(), dir, func(entry PathEntry) error {
		paths = append(paths, entry.Path)
		return nil
	}))
	slices.Sort(paths)
	if strings.Join(paths, " ") != want {
		f.t.Errorf("user %d sees %q in %s, want %q", subject.UID, paths, dir, want)
	}
}

// restore makes a plan and carries it out.
func (f *driveFixture) restore(subject acl.Subject, request RestoreRequest) (RestorePlan, error) {
	plan, err := f.trashOf(subject).PlanRestore(f.t.Context(), request)
	if err == nil && plan.Narrowing != nil {
		f.mustApply(*plan.Narrowing)
	}
	for i := 0; err == nil && i < len(plan.Steps); i++ {
		f.mustApply(meta.RestoreFromTrash{Names: []meta.RestoreTarget{{Key: plan.Steps[i].Key, To: plan.Steps[i].To}}})
	}
	return plan, err
}
