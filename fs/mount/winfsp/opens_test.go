package winfsp

import (
	"fmt"
	"slices"
	"testing"
	"unicode/utf16"
	"unsafe"

	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

func TestRequestsByPathFollowTheOpenFile(t *testing.T) {
	f := newPathFixture(t, true)
	linux := pathFixture{newPathFS(f.ctx, f.fs, false), t}
	f.writeFile("/a", "open")
	fh, _, err := f.open("/a", vfs.OpenMode{Read: true})
	f.must("open", err)

	f.must("rename", f.rename(vfs.Caller{}, "/a", "/b", meta.RenameNoReplace))
	linux.writeFile("/a", "new")
	f.must("hide", f.setFlags("/a", meta.Hidden))
	if linux.attrs("/a").Flags != 0 || linux.attrs("/b").Flags != meta.Hidden {
		t.Error("the wrong file was hidden")
	}

	f.must("rename again", f.rename(vfs.Caller{}, "/a", "/c", meta.RenameNoReplace))
	f.must("rename to the same name", f.rename(vfs.Caller{}, "/a", "/c", meta.RenameNoReplace))
	f.must("unlink", f.unlink("/a"))
	if got := f.listNames("/"); !slices.Equal(got, []string{"a"}) {
		t.Fatalf("listed %q", got)
	}

	linux.writeFile("/c", "new, too")
	f.requireKind("unlink of a replaced file", f.unlink("/a"), fault.Stale)
	f.requireKind("rename of a replaced file", f.rename(vfs.Caller{}, "/a", "/d", 0), fault.Stale)

	secondHandle, _, err := f.open("/a", vfs.OpenMode{Read: true})
	f.must("open", err)
	f.must("unlink of the file that has the name", f.unlink("/a"))
	f.requireKind("two files were opened under the path", f.setFlags("/a", 0), fault.Stale)

	f.release(fh)
	f.release(secondHandle)
	if len(f.openByPath)+len(f.paths.openPaths) != 0 {
		t.Errorf("left behind: %v, %v", f.openByPath, f.paths.openPaths)
	}
}

func TestPathsOfWatchedDirectoriesAreKept(t *testing.T) {
	f := newPathFixture(t, true)
	linux := pathFixture{newPathFS(f.ctx, f.fs, false), t}
	linux.must("mkdir", linux.mkdir(vfs.Caller{}, "/Dir", 0o755))
	linux.writeFile("/Dir/File", "")
	fh, err := f.opendir("/dir")
	f.must("opendir", err)
	defer f.release(fh)

	f.listNames("/dir")
	if got, _ := f.paths.path(linux.attrs("/Dir/File").Ino); got != "/Dir/File" {
		t.Errorf("a listed file is at %q", got)
	}

	for i := range 2 * pathCacheMax {
		f.paths.add(meta.Ino(1<<40+i), fmt.Sprint(i))
	}
	if got, _ := f.paths.path(linux.attrs("/Dir").Ino); got != "/Dir" {
		t.Errorf("an open directory is at %q", got)
	}
}

func TestChangesOfKnownPathsAreQueued(t *testing.T) {
	f := newPathFixture(t, true)
	f.writeFile("/f", "")
	ino := f.attrs("/f").Ino
	notifier := newChangeNotifier(f.pathFS, nil)

	notifier.enqueueChange(&meta.Change{
		Attrs: []meta.Ino{1 << 40, ino},
		Names: []meta.NameChange{{Dir: 1 << 40}, {Dir: meta.Root, Name: "g"}},
	})
	if len(notifier.events) != 2 || <-notifier.events != (changeEvent{meta.Root, "g"}) ||
		<-notifier.events != (changeEvent{ino: ino}) {
		t.Error("other events were queued")
	}
}

func TestDriverRequestYieldsOpenAndRenameFlags(t *testing.T) {
	var r driverRequest
	if got := [...]uintptr{unsafe.Offsetof(r.kind), unsafe.Offsetof(r.options), unsafe.Offsetof(r.access)}; got !=
		[...]uintptr{4, 16, 48} {
		t.Errorf("offsets %v differ from those in WinFsp's fsctl.h", got)
	}
	if nameOffset, size := unsafe.Offsetof(r.nameOffset), unsafe.Sizeof(r); nameOffset != 80 || size != 88 {
		t.Errorf("the name at %d and the buffer at %d differ from WinFsp's fsctl.h", nameOffset, size)
	}

	for r, want := range map[driverRequest]vfs.OpenMode{
		{kind: openRequest, access: appendData}:                                    {Write: true, Append: true},
		{kind: openRequest, access: appendData | readData}:                         {Read: true, Write: true},
		{kind: openRequest, access: appendData | writeData, options: writeThrough}: {Write: true, Sync: true},
		{kind: setInfoRequest, access: appendData, options: writeThrough}:          {Write: true},
	} {
		if got := r.refineMode(vfs.OpenMode{Write: true}); got != want {
			t.Errorf("%+v: %+v", r, got)
		}
	}

	rename := driverRequest{kind: setInfoRequest}
	anonymous := ^uint32(0)
	if !rename.keepsTarget(anonymous) || rename.keepsTarget(18) || (driverRequest{}).keepsTarget(anonymous) {
		t.Error("only a rename without an identity keeps its target")
	}
}

// A program renames a document, puts a new one in its place, and deletes the old one through its handle. Meanwhile a
// virus scanner has opened the new one.
func TestDeletionThroughARenamedHandleKeepsTheNewFile(t *testing.T) {
	f := newPathFixture(t, true)
	linux := pathFixture{newPathFS(f.ctx, f.fs, false), t}
	f.writeFile("/doc", "old")
	_, _, err := f.open("/doc", vfs.OpenMode{Read: true})
	f.must("open", err)
	f.must("rename", f.rename(vfs.Caller{}, "/doc", "/backup", 0))
	f.writeFile("/doc", "new")
	_, _, err = f.open("/doc", vfs.OpenMode{Read: true})
	f.must("open", err)

	f.driverPath = func() string { return "/backup" }
	f.must("unlink", f.unlink("/doc"))
	if got := f.listNames("/"); !slices.Equal(got, []string{"doc"}) {
		t.Fatalf("listed %q", got)
	}

	linux.writeFile("/backup", "another")
	f.requireKind("unlink of a replaced file", f.unlink("/doc"), fault.Stale)
}

func TestMappedPagesAreWrittenThroughAReadersHandle(t *testing.T) {
	f := newPathFixture(t, true)
	f.writeFile("/f", "old")
	fh, _, err := f.open("/f", vfs.OpenMode{Read: true})
	f.must("open", err)
	defer f.release(fh)

	_, err = f.writeAt(fh, 0, []byte("new"), true)
	f.must("write", err)
	if got := f.readFile("/f"); got != "new" {
		t.Errorf("read %q", got)
	}
}

func TestDriverRequestYieldsItsPath(t *testing.T) {
	var request struct {
		driverRequest
		buffer [16]uint16
	}
	name := utf16.Encode([]rune(`\Büro\a.txt` + "\x00"))
	copy(request.buffer[2:], name)
	request.nameOffset = 4
	request.nameBytes = uint16(2 * len(name))

	for kind, want := range map[uint32]string{
		cleanupRequest: "/Büro/a.txt",
		setInfoRequest: "/Büro/a.txt",
		openRequest:    "",
	} {
		request.kind = kind
		if request.path() != want {
			t.Errorf("request of kind %d: %q, want %q", kind, request.path(), want)
		}
	}
}
