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
	"dfs/cmd/dfsd/driveadmin/access"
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
	if err != nil {
		t.Fatal(err)
	}
	return treeBuilder{l, t}
}

func (tree treeBuilder) mustApply(op meta.Op) meta.Ino {
	tree.t.Helper()
	r, err := tree.Apply(tree.t.Context(), op)
	if err != nil {
		tree.t.Fatal(err)
	}
	return r.Inode.Ino
}

func (tree treeBuilder) createDir(parent meta.Ino, name string, mode, gid uint32) meta.Ino {
	return tree.mustApply(meta.Create{Dir: parent, Name: name, Type: meta.Dir, Mode: mode, GID: gid})
}

// createFile creates a file with one block.
func (tree treeBuilder) createFile(parent meta.Ino, name string, size int64) meta.Ino {
	ino := tree.mustApply(meta.Create{Dir: parent, Name: name, Type: meta.File})
	tree.mustApply(meta.Commit{Ino: ino, Extents: []extent.Extent{extent.NewInline(1, "x")}, End: 1})
	return tree.mustApply(meta.SetAttr{Ino: ino, Mask: meta.SetSize, Size: size})
}

func TestSizesCountOnlyFilesVisibleToUser(t *testing.T) {
	tree := newTreeBuilder(t, mem.New())
	top := tree.createDir(meta.Root, "top", 0o755, 0)
	manyDir := tree.createDir(top, "many", 0o755, 0)
	groupDir := tree.createDir(top, "group", 0o750, 50)
	aclDir := tree.createDir(top, "acl", 0o700, 0)
	unlistableDir := tree.createDir(manyDir, "blind", 0o711, 0)
	for i := range 40 { // the numbers of their inodes alternate
		tree.createFile(manyDir, fmt.Sprint(i), 10)
		tree.createFile(unlistableDir, fmt.Sprint(i), 1)
	}

	tree.createFile(tree.createDir(groupDir, "open", 0o755, 0), "f", 7)
	tree.mustApply(meta.Link{Ino: tree.createFile(aclDir, "f", 100), Dir: aclDir, Name: "again"})
	tree.mustApply(meta.SetXattr{Ino: aclDir, Name: meta.AccessACL, Value: acl.ACL{{Tag: acl.UserObj, Perm: 7},
		{Tag: acl.User, Perm: 5, ID: 1001}, {Tag: acl.GroupObj}, {Tag: acl.Mask, Perm: 5},
		{Tag: acl.Other}}.Append(nil)})
	tree.mustApply(meta.Create{Dir: meta.Root, Name: "link", Type: meta.Symlink, Target: "top/many"})
	tree.mustApply(meta.Create{Dir: meta.Root, Name: "to file", Type: meta.Symlink, Target: "link/3"})

	holesDir := tree.createDir(meta.Root, "holes", 0o755, 0)
	for i := range 130 {
		tree.createFile(holesDir, fmt.Sprint(i), meta.SizeMax)
	}

	tree.mustApply(meta.TakeSnapshot{Dir: top, Name: "s", Path: "/top"})
	view := meta.NewView(tree.Machine().At(0))
	defer view.Close()
	if got, err := sizesOf(t.Context(), view, access.User{}, "/top/.snapshots", 1); err != nil || got.Bytes != 547 {
		t.Errorf("the snapshots: %+v, %v", got, err)
	}
	if _, err := watchedPath(view, access.User{}, "/top/.snapshots"); !errors.Is(err, fault.Invalid) {
		t.Errorf("watch of the snapshots: %v", err)
	}

	ann := access.NewUser(admin.CallerCredentials{UID: 1000, Groups: []uint32{1000, 50}}, cluster.Admin)
	bob := access.NewUser(admin.CallerCredentials{UID: 1001}, cluster.Admin)
	squashed := access.NewUser(admin.CallerCredentials{Groups: []uint32{0, 50}}, cluster.User)
	sizeOf := func(bytes, files, dirs, unlisted int64) admin.Size {
		return admin.Size{Bytes: bytes, Used: 512 * files, Files: files, Directories: dirs, Unlisted: unlisted}
	}

	for i, c := range []struct {
		user      access.User
		path      string
		want      admin.Size
		wantFirst []string
		kind      fault.Kind
	}{
		{path: "/top", want: sizeOf(547, 82, 6, 0), wantFirst: []string{"/top/many", "/top/acl"}},
		{user: ann, path: "/top", want: sizeOf(407, 41, 6, 2), wantFirst: []string{"/top/many", "/top/group"}},
		{user: bob, path: "/top", want: sizeOf(500, 41, 5, 2), wantFirst: []string{"/top/many", "/top/acl"}},
		{user: squashed, path: "/top", want: sizeOf(400, 40, 5, 3), wantFirst: []string{"/top/many", "/top/acl"}},
		{path: "/link", want: sizeOf(440, 80, 2, 0), wantFirst: []string{"/link/blind", "/link/0"}},
		{path: "/holes", want: sizeOf(math.MaxInt64, 130, 1, 0), wantFirst: []string{"/holes/0", "/holes/1"}},
		{user: bob, path: "/top/many/blind/3", want: sizeOf(1, 1, 0, 0)},
		{user: bob, path: "/top/many/blind", kind: fault.Permission},
		{user: bob, path: "/top/group/open", kind: fault.Permission},
		{user: bob, path: "/top/group/absent", kind: fault.Permission},
		{path: "/top/absent", kind: fault.NotExist},
	} {
		got, err := sizesOf(t.Context(), view, c.user, c.path, 2)
		var firstPaths []string
		for _, e := range got.Entries {
			firstPaths = append(firstPaths, e.Path)
		}
		if (c.kind != 0 && !errors.Is(err, c.kind)) ||
			(c.kind == 0 && (err != nil || got.Size != c.want || !slices.Equal(firstPaths, c.wantFirst))) {
			t.Errorf("case %d: %+v (%v), want %+v %v (%v)", i, got, err, c.want, c.wantFirst, c.kind)
		}
		if _, err := watchedPath(view, c.user, c.path); fault.KindOf(err) != c.kind && (err != nil || c.kind != 0) {
			t.Errorf("case %d: watch: %v, want %v", i, err, c.kind)
		}
	}

	for path, want := range map[string]string{
		"/link":          "/top/many",
		"/to file":       "/top/many/3",
		"/":              "/",
		"/top/acl/again": "/top/acl/again",
	} {
		if got, err := watchedPath(view, access.User{}, path); err != nil || got != want {
			t.Errorf("%s is watched as %s (%v), want %s", path, got, err, want)
		}
	}
}

func TestOwnerSizesCountOnlyFilesVisibleToUser(t *testing.T) {
	const ann, bob, carl = 1000, 1001, 1002
	tree := newTreeBuilder(t, mem.New())
	give := func(ino meta.Ino, uid uint32) meta.Ino {
		return tree.mustApply(meta.SetAttr{Ino: ino, Mask: meta.SetUID, UID: uid})
	}
	top := tree.createDir(meta.Root, "top", 0o755, 0)
	private := give(tree.createDir(top, "private", 0o700, 0), bob)
	tree.mustApply(meta.Link{Ino: give(tree.createFile(top, "a", 100), ann), Dir: top, Name: "again"})
	give(tree.createFile(top, "b", 10), bob)
	give(tree.createFile(private, "b", 20), bob)
	give(tree.createFile(private, "c", 5), carl)
	view := meta.NewView(tree.Machine().At(0))
	defer view.Close()

	row := func(uid uint32, bytes, files, dirs, unlisted int64) admin.OwnerSize {
		size := admin.Size{Bytes: bytes, Used: 512 * files, Files: files, Directories: dirs, Unlisted: unlisted}
		return admin.OwnerSize{DriveUID: uid, Size: size}
	}
	asAnn := access.NewUser(admin.CallerCredentials{UID: ann}, cluster.Admin)
	squashed := access.NewUser(admin.CallerCredentials{}, cluster.User)
	all := []admin.OwnerSize{row(bob, 30, 2, 1, 0), row(ann, 100, 1, 0, 0), row(carl, 5, 1, 0, 0), row(0, 0, 0, 1, 0)}
	public := []admin.OwnerSize{row(ann, 100, 1, 0, 0), row(bob, 10, 1, 1, 1), row(0, 0, 0, 1, 0)}

	for name, c := range map[string]struct {
		user      access.User
		path      string
		top, more int
		want      []admin.OwnerSize
	}{
		"root":          {path: "/top", top: 9, want: all},
		"ordinary user": {user: asAnn, path: "/top", top: 9, want: public},
		"squashed root": {user: squashed, path: "/top", top: 9, want: public},
		"largest owner": {path: "/top", top: 1, more: 3, want: all[:1]},
		"single file":   {path: "/top/a", top: 9, want: public[:1]},
	} {
		got, err := ownerSizesOf(t.Context(), view, c.user, c.path, c.top)
		if err != nil || !slices.Equal(got.Owners, c.want) || got.More != c.more {
			t.Errorf("%s: got %+v (%v), want %+v and %d more", name, got, err, c.want, c.more)
		}
		if du, err := sizesOf(t.Context(), view, c.user, c.path, 0); err != nil || got.Size != du.Size {
			t.Errorf("%s: the total is %+v, and that of du %+v (%v)", name, got.Size, du.Size, err)
		}
	}

	if _, err := ownerSizesOf(t.Context(), view, asAnn, "/top/private", 9); !errors.Is(err, fault.Permission) {
		t.Errorf("another user's private directory: got %v, want Permission", err)
	}
}

// BenchmarkSizes adds up a million small files in 20,000 directories, in an encrypted state on the disk.
func BenchmarkSizes(b *testing.B) {
	s, err := badger.Open(b.TempDir(), badger.Options{Key: &[32]byte{1}, Encrypt: func() bool { return true }})
	if err != nil {
		b.Fatal(err)
	}
	defer s.Close()

	tree := newTreeBuilder(b, s)
	const files = 1_000_000
	nextIno := tree.mustApply(meta.ReserveInos{Count: meta.ReserveMax})
	for created := 0; created < files; {
		top := tree.createDir(meta.Root, fmt.Sprint(created), 0o755, 0)
		batch := meta.Batch{For: tree.Session()}
		for range 10 {
			dir := nextIno
			batch.Ops = append(batch.Ops, meta.Create{Dir: top, Name: fmt.Sprint(dir), Type: meta.Dir, Ino: dir})
			for nextIno++; nextIno <= dir+50; nextIno++ {
				data := extent.NewInline(1, fmt.Sprintf("%100d", nextIno))
				batch.Ops = append(batch.Ops,
					meta.Create{Dir: dir, Name: fmt.Sprint("file-", nextIno), Type: meta.File, Ino: nextIno},
					meta.Commit{Ino: nextIno, Extents: []extent.Extent{data}, End: 100})
				created++
			}
		}
		if failed, err := tree.ApplyBatch(batch); err != nil || len(failed) > 0 {
			b.Fatal(failed, err)
		}
		s.SetFloor(s.Newest())
	}

	for b.Loop() {
		v := meta.NewView(tree.Machine().At(0))
		got, err := sizesOf(b.Context(), v, access.User{}, "/", 10)
		v.Close()
		if err != nil || got.Files != files {
			b.Fatal(got.Files, err)
		}
	}
}
