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

// rig is a drive with the default trash and a clock of its own.
type rig struct {
	*metatest.Local
	t       *testing.T
	now     time.Time
	extents byte
}

var root = acl.Subject{}

func user(uid uint32) acl.Subject {
	return acl.Subject{UID: uid, In: func(gid uint32) bool { return gid == uid }}
}

func newRig(t *testing.T) *rig { return newRigAt(t, level.Newest) }

func newRigAt(t *testing.T, formatLevel uint32) *rig {
	r := &rig{t: t, now: time.Unix(1e9, 0)}
	var err error
	r.Local, err = metatest.NewLocal(mem.New(), metatest.LocalOptions{Peers: 3})
	r.must(err)
	_, err = r.Propose(state.Encode(state.RaiseFormatLevel{Level: formatLevel}))
	r.must(err)
	r.do(meta.SetTrashRetention{Dir: meta.Root, Keep: DefaultRetention})
	return r
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) do(op meta.Op) meta.Inode {
	r.t.Helper()
	res, err := r.Apply(r.t.Context(), op)
	r.must(err)
	return res.Inode
}

func (r *rig) time() meta.Time { return meta.Time(r.now.UnixNano()) }

func (r *rig) view() *meta.MaintenanceQueryView {
	v := meta.NewView(r.Machine().At(0))
	r.t.Cleanup(v.Close)
	return v
}

// stat returns the inode at a path, or an empty one.
func (r *rig) stat(p string) meta.Inode {
	if p == "/" {
		return meta.Inode{Ino: meta.Root}
	}
	st, _ := r.view().Lookup(r.stat(path.Dir(p)).Ino, path.Base(p))
	return st
}

// make creates files, and directories for the paths that end with a slash.
func (r *rig) make(uid, mode uint32, paths ...string) {
	r.t.Helper()
	for _, p := range paths {
		op := meta.Create{Dir: r.stat(path.Dir(path.Clean(p))).Ino, Name: path.Base(p), Type: meta.File, Mode: mode,
			UID: uid, GID: uid, Time: r.time()}
		if strings.HasSuffix(p, "/") {
			op.Type = meta.Dir
		}
		r.do(op)
	}
}

// fill creates a file of so many MiB.
func (r *rig) fill(p string, mib int) {
	r.t.Helper()
	r.make(0, 0o644, p)
	r.write(p, mib)
}

func (r *rig) write(p string, mib int) {
	r.t.Helper()
	op := meta.Commit{Ino: r.stat(p).Ino, TruncGen: r.stat(p).TruncGen, End: int64(mib) << 20, Synced: true}
	for i := range int64(mib) {
		r.extents++
		op.Extents = append(op.Extents, extent.Extent{Off: i << 20,
			Span:     blockstore.Span{Extent: blockstore.ID{r.extents}, Count: 2048},
			Location: placement.ExtentLocation{Data: 1, Peers: r.Peers()[:2]}})
	}
	r.do(op)
}

// remove is rm -r.
func (r *rig) remove(paths ...string) {
	r.t.Helper()
	for _, p := range paths {
		st, dir := r.stat(p), r.stat(path.Dir(p)).Ino
		if st.Type != meta.Dir {
			r.do(meta.Unlink{Dir: dir, Name: path.Base(p), Time: r.time()})
			continue
		}
		list, err := r.view().List(st.Ino, 0, 1<<20)
		r.must(err)
		for _, e := range list {
			r.remove(p + "/" + e.Name)
		}
		r.do(meta.Rmdir{Dir: dir, Name: path.Base(p), Time: r.time()})
	}
}

func (r *rig) bin(who acl.Subject) *UserView {
	b, err := Open(r.t.Context(), r.view(), who)
	r.must(err)
	return b
}

// lists checks the paths that a user sees below a directory. want has them sorted, with spaces between.
func (r *rig) lists(who acl.Subject, dir, want string) {
	r.t.Helper()
	var paths []string
	r.must(r.bin(who).Each(r.t.Context(), dir, func(it PathEntry) error {
		paths = append(paths, it.Path)
		return nil
	}))
	slices.Sort(paths)
	if strings.Join(paths, " ") != want {
		r.t.Errorf("user %d sees %q in %s, want %q", who.UID, paths, dir, want)
	}
}

// restore makes a plan and carries it out.
func (r *rig) restore(who acl.Subject, ask RestoreRequest) (RestorePlan, error) {
	p, err := r.bin(who).PlanRestore(r.t.Context(), ask)
	if err == nil && p.Narrowing != nil {
		r.do(*p.Narrowing)
	}
	for i := 0; err == nil && i < len(p.Steps); i++ {
		r.do(meta.RestoreFromTrash{Names: []meta.RestoreTarget{{Key: p.Steps[i].Key, To: p.Steps[i].To}}})
	}
	return p, err
}
