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
	"dfs/cluster/state"
	"dfs/fs/acl"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
)

// driveFixture is a drive with the default trash and a clock of its own.
type driveFixture struct {
	*metatest.Local
	t       *testing.T
	now     time.Time
	extents byte
}

var root = acl.Subject{}

func user(uid uint32) acl.Subject {
	return acl.Subject{UID: uid, In: func(gid uint32) bool { return gid == uid }}
}

func newDriveFixture(t *testing.T) *driveFixture { return newDriveFixtureAtLevel(t, level.Newest) }

func newDriveFixtureAtLevel(t *testing.T, formatLevel uint32) *driveFixture {
	r := &driveFixture{t: t, now: time.Unix(1e9, 0)}
	var err error
	r.Local, err = metatest.NewLocal(mem.New(), metatest.LocalOptions{Peers: 3})
	r.must(err)
	_, err = r.Propose(state.Encode(state.RaiseFormatLevel{Level: formatLevel}))
	r.must(err)
	r.mustApply(meta.SetTrashRetention{Dir: meta.Root, Keep: DefaultRetention})
	return r
}

func (r *driveFixture) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *driveFixture) mustApply(op meta.Op) meta.Inode {
	r.t.Helper()
	res, err := r.Apply(r.t.Context(), op)
	r.must(err)
	return res.Inode
}

func (r *driveFixture) metaTime() meta.Time { return meta.Time(r.now.UnixNano()) }

func (r *driveFixture) view() *meta.MaintenanceQueryView {
	v := meta.NewView(r.Machine().At(0))
	r.t.Cleanup(v.Close)
	return v
}

// stat returns the inode at a path, or an empty one.
func (r *driveFixture) stat(p string) meta.Inode {
	if p == "/" {
		return meta.Inode{Ino: meta.Root}
	}
	st, _ := r.view().Lookup(r.stat(path.Dir(p)).Ino, path.Base(p))
	return st
}

// create creates files, and directories for the paths that end with a slash.
func (r *driveFixture) create(uid, mode uint32, paths ...string) {
	r.t.Helper()
	for _, p := range paths {
		op := meta.Create{
			Dir:  r.stat(path.Dir(path.Clean(p))).Ino,
			Name: path.Base(p),
			Type: meta.File,
			Mode: mode,
			UID:  uid,
			GID:  uid,
			Time: r.metaTime(),
		}
		if strings.HasSuffix(p, "/") {
			op.Type = meta.Dir
		}
		r.mustApply(op)
	}
}

// createWithSize creates a file of so many MiB.
func (r *driveFixture) createWithSize(p string, mib int) {
	r.t.Helper()
	r.create(0, 0o644, p)
	r.write(p, mib)
}

func (r *driveFixture) write(p string, mib int) {
	r.t.Helper()
	op := meta.Commit{Ino: r.stat(p).Ino, TruncGen: r.stat(p).TruncGen, End: int64(mib) << 20, Synced: true}
	for i := range int64(mib) {
		r.extents++
		op.Extents = append(op.Extents, extent.Extent{
			Off:      i << 20,
			Span:     blockstore.Span{Extent: blockstore.ID{r.extents}, Count: 2048},
			Location: placement.ExtentLocation{Data: 1, Peers: r.Peers()[:2]},
		})
	}
	r.mustApply(op)
}

// remove is rm -r.
func (r *driveFixture) remove(paths ...string) {
	r.t.Helper()
	for _, p := range paths {
		st, dir := r.stat(p), r.stat(path.Dir(p)).Ino
		if st.Type != meta.Dir {
			r.mustApply(meta.Unlink{Dir: dir, Name: path.Base(p), Time: r.metaTime()})
			continue
		}
		list, err := r.view().List(st.Ino, 0, 1<<20)
		r.must(err)
		for _, e := range list {
			r.remove(p + "/" + e.Name)
		}
		r.mustApply(meta.Rmdir{Dir: dir, Name: path.Base(p), Time: r.metaTime()})
	}
}

func (r *driveFixture) trashOf(who acl.Subject) *UserView {
	b, err := Open(r.t.Context(), r.view(), who)
	r.must(err)
	return b
}

// checkTrashPaths checks the paths that a user sees below a directory. want has them sorted, with spaces between.
func (r *driveFixture) checkTrashPaths(who acl.Subject, dir, want string) {
	r.t.Helper()
	var paths []string
	r.must(r.trashOf(who).Each(r.t.Context(), dir, func(it PathEntry) error {
		paths = append(paths, it.Path)
		return nil
	}))
	slices.Sort(paths)
	if strings.Join(paths, " ") != want {
		r.t.Errorf("user %d sees %q in %s, want %q", who.UID, paths, dir, want)
	}
}

// restore makes a plan and carries it out.
func (r *driveFixture) restore(who acl.Subject, ask RestoreRequest) (RestorePlan, error) {
	p, err := r.trashOf(who).PlanRestore(r.t.Context(), ask)
	if err == nil && p.Narrowing != nil {
		r.mustApply(*p.Narrowing)
	}
	for i := 0; err == nil && i < len(p.Steps); i++ {
		r.mustApply(meta.RestoreFromTrash{Names: []meta.RestoreTarget{{Key: p.Steps[i].Key, To: p.Steps[i].To}}})
	}
	return p, err
}
