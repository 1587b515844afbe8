package wasm

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	esys "github.com/tetratelabs/wazero/experimental/sys"

	"dfs/sched/runner/files"
)

func TestDriveFSDoesFileOpsOnlyWithinBinds(t *testing.T) {
	out, in := t.TempDir(), t.TempDir()
	os.WriteFile(filepath.Join(in, "a"), []byte("data"), 0o644)
	os.Symlink("/etc/passwd", filepath.Join(in, "leak"))
	tree, err := files.Open("/drive/out", []files.Bind{
		{Host: in, Inside: "/drive"},
		{Host: out, Inside: "/drive/out", Writable: true},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer tree.Close()
	d := &driveFS{tree: tree}

	f, e := d.OpenFile("new", esys.O_CREAT|esys.O_RDWR|esys.O_EXCL, 0o644) // in the working directory
	if e != 0 {
		t.Fatal(e)
	}
	if n, e := f.Write([]byte("hello")); n != 5 || e != 0 {
		t.Error(n, e)
	}
	if e := f.SetAppend(true); e != 0 || !f.IsAppend() {
		t.Error(e)
	}
	f.Write([]byte("!"))

	b := make([]byte, 10)
	if n, e := f.Pread(b, 1); string(b[:n]) != "ello!" || e != 0 {
		t.Errorf("%q %v", b[:n], e)
	}
	if st, e := f.Stat(); st.Size != 6 || e != 0 {
		t.Error(st, e)
	}
	if e := f.Close(); e != 0 {
		t.Error(e)
	}

	for what, c := range map[string]struct{ got, want esys.Errno }{
		"an error of the disk":         {d.toErrno(&os.PathError{Op: "read", Err: syscall.EIO}), esys.EIO},
		"rename":                       {d.Rename("new", "drive/out/b"), 0},
		"mkdir":                        {d.Mkdir("dir", 0o755), 0},
		"rmdir of a file":              {d.Rmdir("b"), esys.ENOTDIR},
		"unlink of a directory":        {d.Unlink("dir"), esys.EISDIR},
		"touch":                        {d.Utimens("b", esys.UTIME_OMIT, 5e9), 0},
		"write where it may not":       {d.Mkdir("drive/x", 0o755), esys.EROFS},
		"remove where it may not":      {d.Unlink("drive/a"), esys.EROFS},
		"link between directories":     {d.Link("b", "drive/b"), esys.EROFS},
		"a symbolic link out":          {tryOpen(d, "drive/leak", 0), esys.EPERM},
		"not following a symlink":      {tryOpen(d, "drive/leak", esys.O_NOFOLLOW), esys.ELOOP},
		"a file as a directory":        {tryOpen(d, "b", esys.O_DIRECTORY), esys.ENOTDIR},
		"a name with dots":             {tryOpen(d, "../../etc/passwd", 0), esys.ENOENT},
		"opening for writing, refused": {tryOpen(d, "drive/a", esys.O_RDWR), esys.EROFS},
	} {
		if c.got != c.want {
			t.Errorf("%s: %v, want %v", what, c.got, c.want)
		}
	}

	if st, e := d.Stat("b"); st.Mtim != 5e9 || e != 0 {
		t.Error(st, e)
	}

	dir, e := d.OpenFile("drive", esys.O_DIRECTORY, 0)
	if e != 0 {
		t.Fatal(e)
	}
	defer dir.Close()
	for range 2 {
		if all, e := dir.Readdir(-1); len(all) != 2 || e != 0 {
			t.Error(all, e)
		}
		if none, e := dir.Readdir(-1); len(none) != 0 || e != 0 {
			t.Error(none, e)
		}
		if _, e := dir.Seek(0, 0); e != 0 {
			t.Error(e)
		}
	}
}

func tryOpen(d *driveFS, name string, flag esys.Oflag) esys.Errno {
	f, e := d.OpenFile(name, flag, 0)
	if e == 0 {
		f.Close()
	}
	return e
}
