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
	outDir, inDir := t.TempDir(), t.TempDir()
	os.WriteFile(filepath.Join(inDir, "a"), []byte("data"), 0o644)
	os.Symlink("/etc/passwd", filepath.Join(inDir, "leak"))
	tree, err := files.Open("/drive/out", []files.Bind{
		{Host: inDir, Inside: "/drive"},
		{Host: outDir, Inside: "/drive/out", Writable: true},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer tree.Close()
	drive := &driveFS{tree: tree}

	f, errno := drive.OpenFile("new", esys.O_CREAT|esys.O_RDWR|esys.O_EXCL, 0o644) // in the working directory
	if errno != 0 {
		t.Fatal(errno)
	}
	if n, errno := f.Write([]byte("hello")); n != 5 || errno != 0 {
		t.Error(n, errno)
	}
	if errno := f.SetAppend(true); errno != 0 || !f.IsAppend() {
		t.Error(errno)
	}
	f.Write([]byte("!"))

	b := make([]byte, 10)
	if n, errno := f.Pread(b, 1); string(b[:n]) != "ello!" || errno != 0 {
		t.Errorf("%q %v", b[:n], errno)
	}
	if st, errno := f.Stat(); st.Size != 6 || errno != 0 {
		t.Error(st, errno)
	}
	if errno := f.Close(); errno != 0 {
		t.Error(errno)
	}

	for name, tc := range map[string]struct{ got, want esys.Errno }{
		"an error of the disk":         {drive.toErrno(&os.PathError{Op: "read", Err: syscall.EIO}), esys.EIO},
		"rename":                       {drive.Rename("new", "drive/out/b"), 0},
		"mkdir":                        {drive.Mkdir("dir", 0o755), 0},
		"rmdir of a file":              {drive.Rmdir("b"), esys.ENOTDIR},
		"unlink of a directory":        {drive.Unlink("dir"), esys.EISDIR},
		"touch":                        {drive.Utimens("b", esys.UTIME_OMIT, 5e9), 0},
		"write where it may not":       {drive.Mkdir("drive/x", 0o755), esys.EROFS},
		"remove where it may not":      {drive.Unlink("drive/a"), esys.EROFS},
		"link between directories":     {drive.Link("b", "drive/b"), esys.EROFS},
		"a symbolic link out":          {tryOpen(drive, "drive/leak", 0), esys.EPERM},
		"not following a symlink":      {tryOpen(drive, "drive/leak", esys.O_NOFOLLOW), esys.ELOOP},
		"a file as a directory":        {tryOpen(drive, "b", esys.O_DIRECTORY), esys.ENOTDIR},
		"a name with dots":             {tryOpen(drive, "../../etc/passwd", 0), esys.ENOENT},
		"opening for writing, refused": {tryOpen(drive, "drive/a", esys.O_RDWR), esys.EROFS},
	} {
		if tc.got != tc.want {
			t.Errorf("%s: %v, want %v", name, tc.got, tc.want)
		}
	}

	if st, errno := drive.Stat("b"); st.Mtim != 5e9 || errno != 0 {
		t.Error(st, errno)
	}

	dir, errno := drive.OpenFile("drive", esys.O_DIRECTORY, 0)
	if errno != 0 {
		t.Fatal(errno)
	}
	defer dir.Close()
	for range 2 {
		if entries, errno := dir.Readdir(-1); len(entries) != 2 || errno != 0 {
			t.Error(entries, errno)
		}
		if rest, errno := dir.Readdir(-1); len(rest) != 0 || errno != 0 {
			t.Error(rest, errno)
		}
		if _, errno := dir.Seek(0, 0); errno != 0 {
			t.Error(errno)
		}
	}
}

func tryOpen(d *driveFS, name string, flag esys.Oflag) esys.Errno {
	f, errno := d.OpenFile(name, flag, 0)
	if errno == 0 {
		f.Close()
	}
	return errno
}
