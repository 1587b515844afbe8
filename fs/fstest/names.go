package fstest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"dfs/net/fault"
	"dfs/net/testenv"
)

var nameCases = []Case{
	{"exclusive creation needs a new name", testExcl},
	{"invalid names are refused", testBadNames},
	{"names may have any bytes", testNames},
	{"a directory with entries is not removed", testRmdir},
	{"rename follows rename(2)", testRename},
	{"a rename replaces a file in one step, even an open one", testRenameOpen},
	{"hard links are one file", testLinks},
	{"symbolic links keep their target", testSymlinks},
	{"directories count their subdirectories", testDirLinks},
	{"a listing of several pages has each entry exactly once", testListing},
	{"a listing has each entry once while others are removed", testListingChanges},
}

func testExcl(t *testing.T, fs Tree) {
	writeFile(t, fs, "f", nil)
	_, err := fs.Open("f", Flags{Write: true, Create: true, Excl: true})
	requireKind(t, "create again", err, fault.Exist)
	requireKind(t, "mkdir over it", fs.Mkdir("f"), fault.Exist)
	requireKind(t, "symlink over it", fs.Symlink("x", "f"), fault.Exist)
	requireKind(t, "link over it", fs.Link("f", "f"), fault.Exist)
}

func testBadNames(t *testing.T, fs Tree) {
	writeFile(t, fs, "f", nil)
	long := strings.Repeat("n", 256)
	requireKind(t, "mkdir of a long name", fs.Mkdir(long), fault.NameTooLong)
	_, err := fs.Stat(long)
	requireKind(t, "stat of a long name", err, fault.NameTooLong)
	must(t, "mkdir of the longest name", fs.Mkdir(long[:255]))

	_, err = fs.Stat("nowhere/f")
	requireKind(t, "stat below nothing", err, fault.NotExist)
	_, err = fs.Stat("f/f")
	requireKind(t, "stat below a file", err, fault.NotDir)
	requireKind(t, "remove of nothing", fs.Remove("nothing"), fault.NotExist)
	requireKind(t, "rmdir of nothing", fs.Rmdir("nothing"), fault.NotExist)
	requireKind(t, "rmdir of a file", fs.Rmdir("f"), fault.NotDir)
	requireKind(t, "rename of nothing", fs.Rename("nothing", "x"), fault.NotExist)
}

func testNames(t *testing.T, fs Tree) {
	names := []string{"a b", "tab\there", "ümlaut", "\xff\xfe", "-dash", "new\nline", "...", "C:", "日本"}
	for _, n := range names {
		writeFile(t, fs, n, []byte(n))
	}

	got, err := fs.List("")
	must(t, "list", err)
	slices.Sort(names)
	slices.Sort(got)
	if !slices.Equal(got, names) {
		t.Fatalf("listed %q, want %q", got, names)
	}
	for _, n := range names {
		requireBytes(t, n, readFile(t, fs, n), []byte(n))
	}
}

func testRmdir(t *testing.T, fs Tree) {
	must(t, "mkdir", fs.Mkdir("d"))
	writeFile(t, fs, "d/f", nil)
	requireKind(t, "rmdir", fs.Rmdir("d"), fault.NotEmpty)
	requireKind(t, "unlink of a directory", fs.Remove("d"), fault.IsDir)
	must(t, "remove", fs.Remove("d/f"))
	must(t, "rmdir", fs.Rmdir("d"))
	_, err := fs.Stat("d")
	requireKind(t, "stat", err, fault.NotExist)
}

// renameTable lists the expected result of rename for each type of source and target; nil is success.
var renameTable = []struct {
	from, to string
	want     []fault.Kind
}{
	{"file", "new", nil},
	{"file", "file2", nil},
	{"file", "dir", []fault.Kind{fault.IsDir}},
	{"file", "file", nil},
	{"dir", "new", nil},
	{"dir", "empty", nil},
	{"dir", "full", []fault.Kind{fault.NotEmpty, fault.Exist}},
	{"dir", "file", []fault.Kind{fault.NotDir}},
	{"dir", "dir/sub", []fault.Kind{fault.Invalid, fault.Loop}},
	{"dir", "dir", nil},
	{"link", "file", nil},
	{"file", "link", nil},
	{"file", "twin", nil}, // two names of one file: nothing happens
	{"none", "new", []fault.Kind{fault.NotExist}},
	{"file", "none/new", []fault.Kind{fault.NotExist}},
	{"file", "full/new", nil},
	{"full/file", "new", nil},
	{"full", "dir/full", nil},
}

func testRename(t *testing.T, fs Tree) {
	for i, tc := range renameTable {
		root := fmt.Sprintf("case%d", i)
		must(t, "mkdir", fs.Mkdir(root))
		pathOf := func(p string) string { return root + "/" + p }
		for _, d := range []string{"dir", "empty", "full"} {
			must(t, "mkdir", fs.Mkdir(pathOf(d)))
		}
		for _, f := range []string{"file", "file2", "full/file"} {
			writeFile(t, fs, pathOf(f), []byte(f))
		}
		must(t, "symlink", fs.Symlink("target", pathOf("link")))
		must(t, "link", fs.Link(pathOf("file"), pathOf("twin")))

		before, _ := fs.Stat(pathOf(tc.from))
		err := fs.Rename(pathOf(tc.from), pathOf(tc.to))
		what := fmt.Sprintf("rename %s to %s", tc.from, tc.to)
		if tc.want != nil {
			requireKind(t, what, err, tc.want...)
			continue
		}
		must(t, what, err)

		after, err := fs.Stat(pathOf(tc.to))
		must(t, what+": stat", err)
		if after.Ino != before.Ino {
			t.Fatalf("%s: inode %d, was %d", what, after.Ino, before.Ino)
		}
		_, err = fs.Stat(pathOf(tc.from))
		if stays := tc.from == tc.to || tc.to == "twin"; stays {
			must(t, what+": the source stays", err)
		} else {
			requireKind(t, what+": the source", err, fault.NotExist)
		}
	}
}

func testRenameOpen(t *testing.T, fs Tree) {
	writeFile(t, fs, "old", []byte("old"))
	writeFile(t, fs, "new", []byte("new"))
	f, err := fs.Open("old", ReadOnly)
	must(t, "open", err)
	defer f.Close()

	must(t, "rename", fs.Rename("new", "old"))
	requireBytes(t, "by name", readFile(t, fs, "old"), []byte("new"))
	requireBytes(t, "by the open handle", readAll(t, f), []byte("old"))
	_, err = fs.Stat("new")
	requireKind(t, "the source", err, fault.NotExist)
}

func testLinks(t *testing.T, fs Tree) {
	writeFile(t, fs, "a", []byte("one"))
	must(t, "mkdir", fs.Mkdir("d"))
	must(t, "link", fs.Link("a", "d/b"))
	a, err := fs.Stat("a")
	must(t, "stat", err)
	b, err := fs.Stat("d/b")
	must(t, "stat", err)
	if a.Ino != b.Ino || a.Nlink != 2 || b.Nlink != 2 {
		t.Fatalf("%+v and %+v", a, b)
	}

	writeFile(t, fs, "d/b", []byte("two"))
	requireBytes(t, "the other name", readFile(t, fs, "a"), []byte("two"))
	must(t, "remove", fs.Remove("a"))
	b, err = fs.Stat("d/b")
	must(t, "stat", err)
	if b.Nlink != 1 {
		t.Fatalf("%d links", b.Nlink)
	}
	requireKind(t, "link to a directory", fs.Link("d", "e"), fault.Permission, fault.IsDir)
}

func testSymlinks(t *testing.T, fs Tree) {
	for _, target := range []string{"f", "../up", "/abs/olute", strings.Repeat("long/", 800)} {
		must(t, "symlink", fs.Symlink(target, "l"))
		got, err := fs.Readlink("l")
		must(t, "readlink", err)
		if got != target {
			t.Fatalf("target %q, want %q", got, target)
		}
		st, err := fs.Stat("l")
		must(t, "stat", err)
		if !st.Link {
			t.Fatalf("%+v is no symbolic link", st)
		}
		must(t, "remove", fs.Remove("l"))
	}

	writeFile(t, fs, "f", nil)
	_, err := fs.Readlink("f")
	requireKind(t, "readlink of a file", err, fault.Invalid)
}

func testDirLinks(t *testing.T, fs Tree) {
	requireLinks := func(p string, n uint32) {
		t.Helper()
		st, err := fs.Stat(p)
		must(t, "stat", err)
		if st.Nlink != n {
			t.Fatalf("%s has %d links, want %d", p, st.Nlink, n)
		}
	}

	must(t, "mkdir", fs.Mkdir("d"))
	must(t, "mkdir", fs.Mkdir("e"))
	requireLinks("d", 2)
	must(t, "mkdir", fs.Mkdir("d/s"))
	requireLinks("d", 3)
	must(t, "rename", fs.Rename("d/s", "e/s"))
	requireLinks("d", 2)
	requireLinks("e", 3)
	must(t, "rmdir", fs.Rmdir("e/s"))
	requireLinks("e", 2)
}

func testListing(t *testing.T, fs Tree) {
	n := testenv.ByTier(450, 3000, 3000)
	must(t, "mkdir", fs.Mkdir("d"))
	for i := range n {
		must(t, "symlink", fs.Symlink("t", fmt.Sprintf("d/%d", i)))
	}
	got, err := fs.List("d")
	must(t, "list", err)
	slices.Sort(got)
	if len(got) != n || len(slices.Compact(got)) != n {
		t.Fatalf("%d entries, %d different, want %d", len(got), len(slices.Compact(got)), n)
	}
}

func testListingChanges(t *testing.T, fs Tree) {
	must(t, "mkdir", fs.Mkdir("d"))
	for i := range 300 {
		must(t, "symlink", fs.Symlink("t", fmt.Sprintf("d/%d", i)))
	}

	for remaining := 300; remaining > 0; {
		got, err := fs.List("d")
		must(t, "list", err)
		if len(got) != remaining {
			t.Fatalf("%d entries, want %d", len(got), remaining)
		}
		for _, name := range got[:100] {
			must(t, "remove", fs.Remove("d/"+name))
		}
		remaining -= 100
	}
}
