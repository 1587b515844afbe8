package winfsp

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// pathFixture is a pathFS with helpers that fail the test.
type pathFixture struct {
	*pathFS
	t *testing.T
}

func newPathFixture(t *testing.T, windows bool) pathFixture {
	d := fstest.NewDrive(t, vfs.Options{})
	f := pathFixture{newPathFS(context.Background(), d.FS, windows), t}
	f.must("give the drive to root", f.setAttr("/", noHandle, meta.SetAttr{Mask: meta.SetUID | meta.SetGID}))
	return f
}

// writeFile creates a file.
func (f pathFixture) writeFile(path, text string) {
	f.t.Helper()
	fh, _, err := f.create(vfs.Caller{}, path, 0o600, vfs.OpenMode{Write: true, Trunc: true})
	if err != nil {
		f.t.Fatal(err)
	}
	defer f.release(fh)
	if _, err := f.fs.Write(f.ctx, vfs.Handle(fh), 0, []byte(text), false); err != nil {
		f.t.Fatal(err)
	}
	f.must("close "+path, f.fs.Flush(f.ctx, vfs.Handle(fh)))
}

func (f pathFixture) readFile(path string) string {
	f.t.Helper()
	fh, _, err := f.open(path, vfs.OpenMode{Read: true})
	f.must("open "+path, err)
	defer f.release(fh)
	b := make([]byte, 1000)
	n, err := f.fs.Read(f.ctx, vfs.Handle(fh), 0, b)
	f.must("read "+path, err)
	return string(b[:n])
}

func (f pathFixture) must(what string, err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatalf("%s: %v", what, err)
	}
}

func (f pathFixture) requireKind(what string, err error, want fault.Kind) {
	f.t.Helper()
	if !errors.Is(err, want) {
		f.t.Fatalf("%s: %v, want %v", what, err, want)
	}
}

func (f pathFixture) listNames(path string) (names []string) {
	f.t.Helper()
	fh, err := f.opendir(path)
	f.must("opendir "+path, err)
	defer f.release(fh)
	err = f.list(path, fh, 0, func(name string, st *meta.Inode, next int64) bool {
		if name != "." && name != ".." {
			names = append(names, name)
		}
		return true
	})
	f.must("list "+path, err)
	slices.Sort(names)
	return names
}

func (f pathFixture) requireShownPath(path, want string) {
	f.t.Helper()
	if got, err := f.walkExisting(path); err != nil || got.shownPath != want {
		f.t.Fatalf("%s is %q, %v; want %q", path, got.shownPath, err, want)
	}
}

func TestWindowsIgnoresCase(t *testing.T) {
	f := newPathFixture(t, true)
	f.must("mkdir", f.mkdir(vfs.Caller{}, "/Documents", 0))
	f.writeFile("/DOCUMENTS/ReadMe.txt", "one")
	f.requireShownPath("/documents/README.TXT", "/Documents/ReadMe.txt")
	if got := f.readFile("/documents/readme.TXT"); got != "one" {
		t.Fatalf("read %q", got)
	}

	f.requireKind("mkdir again", f.mkdir(vfs.Caller{}, "/dOCUMENTS", 0), fault.Exist)
	_, _, err := f.create(vfs.Caller{}, "/Documents/README.txt", 0, vfs.OpenMode{Write: true, Excl: true})
	f.requireKind("create again", err, fault.Exist)
	f.writeFile("/Documents/readme.txt", "two") // replaces the existing file, which keeps its name
	if got := f.listNames("/documents"); !slices.Equal(got, []string{"ReadMe.txt"}) {
		t.Fatalf("listed %q", got)
	}

	f.must("truncate", f.truncate("/DOCUMENTS/readme.txt", noHandle, 2, false))
	if got := f.readFile("/Documents/ReadMe.txt"); got != "tw" {
		t.Fatalf("read %q", got)
	}

	f.must("unlink", f.unlink("/documents/readme.txt"))
	f.must("rmdir", f.rmdir("/DOCUMENTS"))
	f.requireKind("stat", f.unlink("/Documents"), fault.NotExist)
}

func TestExactSpellingWinsAmongCaseVariants(t *testing.T) {
	f := newPathFixture(t, true)
	linux := pathFixture{newPathFS(f.ctx, f.fs, false), t} // with the rules of Linux
	for _, name := range []string{"File", "file"} {
		linux.writeFile("/"+name, name)
	}

	for _, name := range []string{"File", "file"} {
		if got := f.readFile("/" + name); got != name {
			t.Fatalf("%s holds %q", name, got)
		}
	}
	if got := f.listNames("/"); !slices.Equal(got, []string{"File", "file"}) {
		t.Fatalf("listed %q", got)
	}

	f.must("unlink", f.unlink("/File"))
	f.requireKind("unlink again", f.unlink("/FILE"), fault.NotExist)
	if got := (pathFixture{newPathFS(f.ctx, f.fs, true), t}).readFile("/FILE"); got != "file" {
		t.Fatalf("on the next mount, FILE holds %q", got)
	}
	if _, err := linux.stat("/FILE", noHandle); !errors.Is(err, fault.NotExist) {
		t.Fatalf("Linux ignores case: %v", err)
	}
}

func TestRenameOnWindowsIgnoresCase(t *testing.T) {
	f := newPathFixture(t, true)
	f.writeFile("/name", "1")
	f.must("another case", f.rename(vfs.Caller{}, "/NAME", "/Name", 0))
	f.requireShownPath("/name", "/Name")

	f.writeFile("/Other", "2")
	f.must("over another case", f.rename(vfs.Caller{}, "/name", "/OTHER", 0))
	if got := f.listNames("/"); !slices.Equal(got, []string{"Other"}) {
		t.Fatalf("listed %q", got)
	}
	if got := f.readFile("/other"); got != "1" {
		t.Fatalf("read %q", got)
	}

	f.requireKind("exchange with a missing name", f.rename(vfs.Caller{}, "/other", "/OTHER2", meta.RenameExchange),
		fault.NotExist)
	f.requireKind("onto the root", f.rename(vfs.Caller{}, "/other", "/", 0), fault.Busy)
	f.requireKind("to an invalid name", f.rename(vfs.Caller{}, "/other", "/\uf041", 0), fault.Invalid)

	f.must("mkdir", f.mkdir(vfs.Caller{}, "/dir", 0))
	f.must("into", f.rename(vfs.Caller{}, "/other", "/DIR/new:name", 0))
	f.requireShownPath("/dir/NEW:NAME", "/dir/new\uf03aname")
}

func TestReservedNamesAreReachableOnWindows(t *testing.T) {
	f := newPathFixture(t, true)
	linux := pathFixture{newPathFS(f.ctx, f.fs, false), t}
	names := []string{"a:b", "CON", "dot.", "space ", "what?", "\xff", "\uf03a", "tab\t", ".hidden", "nul.txt"}
	for _, name := range names {
		linux.writeFile("/"+name, name)
	}

	listed := f.listNames("/")
	if len(listed) != len(names) {
		t.Fatalf("listed %q", listed)
	}
	for _, escaped := range listed {
		name, _ := fromWindows(escaped)
		if got := f.readFile("/" + escaped); got != name {
			t.Errorf("%q holds %q", escaped, got)
		}
		f.requireShownPath("/"+escaped, "/"+escaped)
	}

	f.writeFile("/made\uf03f", "x") // like programs of WSL and Cygwin
	if got := linux.readFile("/made?"); got != "x" {
		t.Fatalf("read %q", got)
	}

	f.requireKind("unlink of an invalid name", f.unlink("/\uf041"), fault.NotExist)
	f.requireKind("mkdir with an invalid name", f.mkdir(vfs.Caller{}, "/\uf041", 0), fault.Invalid)
}

func TestSymlinkTargetsAreEscapedOnWindows(t *testing.T) {
	f := newPathFixture(t, true)
	linux := pathFixture{newPathFS(f.ctx, f.fs, false), t}
	f.must("mkdir", f.mkdir(vfs.Caller{}, "/dir", 0))
	f.must("symlink", f.symlink(vfs.Caller{}, "../dir/a\uf03ab", "/link"))
	if got, err := linux.readlink("/link"); got != "../dir/a:b" || err != nil {
		t.Fatalf("%q, %v", got, err)
	}
	if got, err := f.readlink("/LINK"); got != "../dir/a\uf03ab" || err != nil {
		t.Fatalf("%q, %v", got, err)
	}

	_, err := f.readlink("/dir")
	f.requireKind("readlink of a directory", err, fault.Invalid)
	// After any other error WinFsp would not look for links on the path.
	_, err = f.stat("/link/x", noHandle)
	f.requireKind("below a link", err, fault.NotExist)
	_, err = linux.stat("/link/x", noHandle)
	f.requireKind("below a link, on Linux", err, fault.NotDir)
}

func TestNewFilesOnWindowsInheritDirectoryOwner(t *testing.T) {
	f := newPathFixture(t, true)
	linux := pathFixture{newPathFS(f.ctx, f.fs, false), t}
	f.must("mkdir", linux.mkdir(vfs.Caller{UID: 1000, GID: 100}, "/home", 0o700))
	f.writeFile("/home/f", "x")
	f.must("mkdir", f.mkdir(vfs.Caller{UID: 197609}, "/home/d", 0))

	for path, mode := range map[string]uint32{"/home/f": 0o644, "/home/d": 0o755} {
		st, err := f.stat(path, noHandle)
		if err != nil || st.UID != 1000 || st.GID != 100 || st.Mode != mode {
			t.Errorf("%s: %+v, %v", path, st, err)
		}
	}
}

func TestUnlinkedOpenFileKeepsItsAttributes(t *testing.T) {
	f := newPathFixture(t, true)
	fh, _, err := f.create(vfs.Caller{}, "/f", 0, vfs.OpenMode{Write: true, Read: true})
	f.must("create", err)
	f.must("flags", f.setAttr("/F", noHandle, meta.SetAttr{
		Mask:  meta.SetFlags | meta.SetBtime,
		Flags: meta.Hidden,
		Btime: 5,
	}))

	f.must("unlink", f.unlink("/f"))
	st, err := f.stat("/f", fh) // the file has no path any more
	if err != nil || st.Flags != meta.Hidden || st.Btime != 5 || st.Nlink != 0 {
		t.Fatalf("%+v, %v", st, err)
	}

	f.must("truncate", f.truncate("/f", fh, 100, true))
	f.release(fh)
	f.requireKind("truncate a directory", f.truncate("/", noHandle, 1, false), fault.IsDir)
	_, err = f.stat("/f", noHandle)

	f.requireKind("stat", err, fault.NotExist)
	if n := len(f.openByHandle); n != 0 {
		t.Fatalf("%d handles are still open", n)
	}
}

// WinFsp asks two questions at its start. The answer that the root is not a link tells it that this file system has
// links. The answer that "/." does not exist tells it that the file system does not follow them.
func TestStartupProbesOfWinFspGetExpectedErrors(t *testing.T) {
	f := newPathFixture(t, true)
	_, err := f.readlink("/")
	f.requireKind("readlink of the root", err, fault.Invalid)
	_, err = f.stat("/.", noHandle)
	f.requireKind("stat of the root's dot", err, fault.NotExist)
	if st, err := f.stat("/", noHandle); err != nil || st.Type != meta.Dir || st.Btime == 0 {
		t.Fatalf("%+v, %v", st, err)
	}
}

func TestHardLinksAndFifosIgnoreCase(t *testing.T) {
	f := newPathFixture(t, true)
	f.writeFile("/One", "text")
	f.must("link", f.link("/ONE", "/Two"))
	f.requireKind("link again", f.link("/one", "/TWO"), fault.Exist)
	if got := f.readFile("/two"); got != "text" {
		t.Fatalf("read %q", got)
	}

	f.must("mknod", f.mknod(vfs.Caller{}, "/Pipe", meta.Fifo, 0, 0))
	if st, err := f.stat("/pipe", noHandle); err != nil || st.Type != meta.Fifo {
		t.Fatalf("%+v, %v", st, err)
	}
}

func TestPagedListingReturnsEachNameOnce(t *testing.T) {
	f := newPathFixture(t, false)
	f.must("mkdir", f.mkdir(vfs.Caller{}, "/d", 0o755))
	for i := range 1000 {
		f.must("symlink", f.symlink(vfs.Caller{}, "x", fmt.Sprintf("/d/%d", i)))
	}
	fh, err := f.opendir("/d")
	f.must("opendir", err)
	defer f.release(fh)

	seen := map[string]int{}
	offset := int64(0)
	more := true
	for more { // a few entries at a time, like a kernel with a small buffer
		n := 0
		more = false
		f.must("list", f.list("/d", fh, offset, func(name string, _ *meta.Inode, next int64) bool {
			if more = n == 7; more {
				return false
			}
			n++
			seen[name]++
			offset = next
			return true
		}))
	}

	if len(seen) != 1002 {
		t.Fatalf("%d names", len(seen))
	}
	for name, n := range seen {
		if n != 1 {
			t.Fatalf("%s was listed %d times", name, n)
		}
	}

	_, err = f.opendir("/d/1")
	f.requireKind("opendir of a link", err, fault.NotDir)
}

func TestChangesBecomeWindowsNotifications(t *testing.T) {
	f := newPathFixture(t, true)
	type notification struct {
		path string
		what eventKind
	}
	notifications := make(chan notification, 10)
	notifier := newChangeNotifier(f.pathFS, func(path string, kind eventKind) {
		notifications <- notification{path, kind}
	})

	ctx, cancel := context.WithCancel(f.ctx)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		notifier.run(ctx)
	}()

	f.must("mkdir", f.mkdir(vfs.Caller{}, "/Dir", 0))
	f.must("mkdir", f.mkdir(vfs.Caller{}, "/Dir/sub", 0))
	f.writeFile("/Dir/a:b", "")
	dir, err := f.stat("/dir", noHandle)
	f.must("stat", err)

	for _, e := range []changeEvent{
		{dir.Ino, "a:b"}, {dir.Ino, "sub"}, {dir.Ino, "gone"}, {dir.Ino, ""}, {12345, "unknown"}, {meta.Root, "Dir"},
	} {
		notifier.enqueue(e)
	}

	for _, want := range []notification{
		{"/Dir/a\uf03ab", eventFileCreated}, {"/Dir/sub", eventDirCreated}, {"/Dir/gone", eventFileRemoved},
		{"/Dir/gone", eventDirRemoved},
		{"/Dir", eventChanged}, {"/Dir", eventDirCreated},
	} {
		if got := <-notifications; got != want {
			t.Fatalf("%v, want %v", got, want)
		}
	}

	cancel()
	<-stopped
	for range 2 * eventsMax { // the queue is full, and enqueue does not block
		notifier.enqueue(changeEvent{ino: dir.Ino})
	}
}

func TestPathCacheIsBoundedAndKeepsNewestPaths(t *testing.T) {
	cache := newPathCache()
	for i := range 5 * pathCacheMax {
		cache.add(meta.Ino(i), fmt.Sprint(i))
	}

	if n := cache.len(); n > 2*pathCacheMax {
		t.Fatalf("%d paths", n)
	}
	for i := 4 * pathCacheMax; i < 5*pathCacheMax; i++ {
		if p, ok := cache.path(meta.Ino(i)); !ok || p != fmt.Sprint(i) {
			t.Fatalf("%d: %q, %v", i, p, ok)
		}
	}
}

func TestWriteThatFitsOnlyInPartFails(t *testing.T) {
	const partBytes = 32 << 10 // vfs splits a write into halves of the file's buffer
	d := fstest.NewDrive(t, vfs.Options{FileBytes: 2 * partBytes})
	f := pathFixture{newPathFS(t.Context(), d.FS, true), t}
	_, err := d.Meta.Apply(f.ctx, meta.SetQuota{Dir: meta.Root, MaxBytes: 4 * partBytes, MaxFiles: meta.NoLimit})
	f.must("set the quota", err)
	fh, _, err := f.create(vfs.Caller{}, "/large", 0o600, vfs.OpenMode{Read: true, Write: true})
	f.must("create", err)
	defer f.release(fh)

	n, err := f.writeAt(fh, 0, make([]byte, 6*partBytes), false)

	f.requireKind("write", err, fault.Quota)
	if n != 4*partBytes {
		t.Errorf("%d bytes were written before the error, want %d", n, 4*partBytes)
	}
}
