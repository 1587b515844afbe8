package driveadmin

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"

	"dfs/blockstore/kv"
	"dfs/blockstore/kv/badger"
	"dfs/blockstore/kv/mem"
	"dfs/cluster/admin"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/acl"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// treeBuilder is a drive that a test fills.
type treeBuilder struct {
	*metatest.Local
	t testing.TB
}

func newTreeBuilder(t testing.TB, s kv.Store) treeBuilder {
	l, err := metatest.NewLocal(s, metatest.LocalOptions{})
	if err == nil {
		_, err = l.Propose(state.Encode(state.RaiseFormatLevel{Level: level.Newest}))
	}
	if err != nil {
		t.Fatal(err)
	}
	return treeBuilder{l, t}
}

func (d treeBuilder) mustApply(op meta.Op) meta.Ino {
	d.t.Helper()
	r, err := d.Apply(d.t.Context(), op)
	if err != nil {
		d.t.Fatal(err)
	}
	return r.Inode.Ino
}

func (d treeBuilder) createDir(in meta.Ino, name string, mode, gid uint32) meta.Ino {
	return d.mustApply(meta.Create{Dir: in, Name: name, Type: meta.Dir, Mode: mode, GID: gid})
}

// createFile creates a file with one block.
func (d treeBuilder) createFile(in meta.Ino, name string, size int64) meta.Ino {
	ino := d.mustApply(meta.Create{Dir: in, Name: name, Type: meta.File})
	d.mustApply(meta.Commit{Ino: ino, Extents: []extent.Extent{extent.NewInline(1, "x")}, End: 1})
	return d.mustApply(meta.SetAttr{Ino: ino, Mask: meta.SetSize, Size: size})
}

func TestSizesCountOnlyFilesVisibleToUser(t *testing.T) {
	d := newTreeBuilder(t, mem.New())
	top := d.createDir(meta.Root, "top", 0o755, 0)
	many := d.createDir(top, "many", 0o755, 0)
	group := d.createDir(top, "group", 0o750, 50)
	listed := d.createDir(top, "acl", 0o700, 0)
	blind := d.createDir(many, "blind", 0o711, 0)
	for i := range 40 { // the numbers of their inodes alternate
		d.createFile(many, fmt.Sprint(i), 10)
		d.createFile(blind, fmt.Sprint(i), 1)
	}

	d.createFile(d.createDir(group, "open", 0o755, 0), "f", 7)
	d.mustApply(meta.Link{Ino: d.createFile(listed, "f", 100), Dir: listed, Name: "again"})
	d.mustApply(meta.SetXattr{Ino: listed, Name: meta.AccessACL, Value: acl.ACL{{Tag: acl.UserObj, Perm: 7},
		{Tag: acl.User, Perm: 5, ID: 1001}, {Tag: acl.GroupObj}, {Tag: acl.Mask, Perm: 5},
		{Tag: acl.Other}}.Append(nil)})
	d.mustApply(meta.Create{Dir: meta.Root, Name: "link", Type: meta.Symlink, Target: "top/many"})
	d.mustApply(meta.Create{Dir: meta.Root, Name: "to file", Type: meta.Symlink, Target: "link/3"})

	holes := d.createDir(meta.Root, "holes", 0o755, 0)
	for i := range 130 {
		d.createFile(holes, fmt.Sprint(i), meta.SizeMax)
	}

	d.mustApply(meta.TakeSnapshot{Dir: top, Name: "s", Path: "/top"})
	v := meta.NewView(d.Machine().At(0))
	defer v.Close()
	if got, err := sizesOf(t.Context(), v, requestingUser{}, "/top/.snapshots", 1); err != nil || got.Bytes != 547 {
		t.Errorf("the snapshots: %+v, %v", got, err)
	}
	if _, err := watchedPath(v, requestingUser{}, "/top/.snapshots"); !errors.Is(err, fault.Invalid) {
		t.Errorf("watch of the snapshots: %v", err)
	}

	ann := newRequestingUser(admin.CallerCredentials{UID: 1000, Groups: []uint32{1000, 50}}, cluster.Admin)
	bob := newRequestingUser(admin.CallerCredentials{UID: 1001}, cluster.Admin)
	squashed := newRequestingUser(admin.CallerCredentials{Groups: []uint32{0, 50}}, cluster.User)
	size := func(bytes, files, dirs, unlisted int64) admin.Size {
		return admin.Size{Bytes: bytes, Used: 512 * files, Files: files, Directories: dirs, Unlisted: unlisted}
	}

	for i, c := range []struct {
		who   requestingUser
		path  string
		want  admin.Size
		first []string
		kind  fault.Kind
	}{
		{path: "/top", want: size(547, 82, 6, 0), first: []string{"/top/many", "/top/acl"}},
		{who: ann, path: "/top", want: size(407, 41, 6, 2), first: []string{"/top/many", "/top/group"}},
		{who: bob, path: "/top", want: size(500, 41, 5, 2), first: []string{"/top/many", "/top/acl"}},
		{who: squashed, path: "/top", want: size(400, 40, 5, 3), first: []string{"/top/many", "/top/acl"}},
		{path: "/link", want: size(440, 80, 2, 0), first: []string{"/link/blind", "/link/0"}},
		{path: "/holes", want: size(math.MaxInt64, 130, 1, 0), first: []string{"/holes/0", "/holes/1"}},
		{who: bob, path: "/top/many/blind/3", want: size(1, 1, 0, 0)},
		{who: bob, path: "/top/many/blind", kind: fault.Permission},
		{who: bob, path: "/top/group/open", kind: fault.Permission},
		{who: bob, path: "/top/group/absent", kind: fault.Permission},
		{path: "/top/absent", kind: fault.NotExist},
	} {
		got, err := sizesOf(t.Context(), v, c.who, c.path, 2)
		var first []string
		for _, e := range got.Entries {
			first = append(first, e.Path)
		}
		if (c.kind != 0 && !errors.Is(err, c.kind)) ||
			(c.kind == 0 && (err != nil || got.Size != c.want || !slices.Equal(first, c.first))) {
			t.Errorf("case %d: %+v (%v), want %+v %v (%v)", i, got, err, c.want, c.first, c.kind)
		}
		if _, err := watchedPath(v, c.who, c.path); fault.KindOf(err) != c.kind && (err != nil || c.kind != 0) {
			t.Errorf("case %d: watch: %v, want %v", i, err, c.kind)
		}
	}

	for path, want := range map[string]string{
		"/link":          "/top/many",
		"/to file":       "/top/many/3",
		"/":              "/",
		"/top/acl/again": "/top/acl/again",
	} {
		if got, err := watchedPath(v, requestingUser{}, path); err != nil || got != want {
			t.Errorf("%s is watched as %s (%v), want %s", path, got, err, want)
		}
	}
}

// BenchmarkSizes adds up a million small files in 20,000 directories, in an encrypted state on the disk.
func BenchmarkSizes(b *testing.B) {
	s, err := badger.Open(b.TempDir(), badger.Options{Key: &[32]byte{1}, Encrypt: func() bool { return true }})
	if err != nil {
		b.Fatal(err)
	}
	defer s.Close()

	d := newTreeBuilder(b, s)
	const files = 1_000_000
	next := d.mustApply(meta.ReserveInos{Count: meta.ReserveMax})
	for made := 0; made < files; {
		top := d.createDir(meta.Root, fmt.Sprint(made), 0o755, 0)
		batch := meta.Batch{For: d.Session()}
		for range 10 {
			dir := next
			batch.Ops = append(batch.Ops, meta.Create{Dir: top, Name: fmt.Sprint(dir), Type: meta.Dir, Ino: dir})
			for next++; next <= dir+50; next++ {
				data := extent.NewInline(1, fmt.Sprintf("%100d", next))
				batch.Ops = append(batch.Ops,
					meta.Create{Dir: dir, Name: fmt.Sprint("file-", next), Type: meta.File, Ino: next},
					meta.Commit{Ino: next, Extents: []extent.Extent{data}, End: 100})
				made++
			}
		}
		if failed, err := d.ApplyBatch(batch); err != nil || len(failed) > 0 {
			b.Fatal(failed, err)
		}
		s.SetFloor(s.Newest())
	}

	for b.Loop() {
		v := meta.NewView(d.Machine().At(0))
		got, err := sizesOf(b.Context(), v, requestingUser{}, "/", 10)
		v.Close()
		if err != nil || got.Files != files {
			b.Fatal(got.Files, err)
		}
	}
}
