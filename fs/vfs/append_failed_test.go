package vfs_test

import (
	"errors"
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// Bytes that are written while an append fails are not lost when both are repeated, whoever repeats them.
func TestWriteDuringAFailedAppendIsKept(t *testing.T) {
	for name, retry := range map[string]func(*vfs.FS, meta.Ino, vfs.Handle) error{
		"fsync": func(fs *vfs.FS, _ meta.Ino, h vfs.Handle) error { return fs.Fsync(bg, h) },
		"truncate": func(fs *vfs.FS, ino meta.Ino, _ vfs.Handle) error {
			_, err := fs.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetSize, Size: 8, Time: 1})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := fstest.NewDrive(t, vfs.Options{})
			ino, h := createFile(t, d.FS, "f")
			writeString(t, d.FS, h, 0, "head")
			must(t, d.FS.Flush(bg, h))

			appender, err := d.FS.Open(bg, ino, appendMode)
			must(t, err)
			writeString(t, d.FS, appender.Handle, 0, "tail")
			d.Blocks.OnWrite = func([]byte) error {
				writeString(t, d.FS, h, 0, "HEAD")
				return fault.NoSpace
			}

			if err := d.FS.Flush(bg, appender.Handle); !errors.Is(err, fault.NoSpace) {
				t.Fatalf("close: %v", err)
			}

			d.Blocks.OnWrite = nil
			must(t, retry(d.FS, ino, appender.Handle))
			if got := readContent(t, d.FS, ino); got != "HEADtail" {
				t.Fatalf("got %q", got)
			}
			must(t, d.FS.Fsync(bg, appender.Handle))
			if n := d.FS.DirtyBytes(); n != 0 {
				t.Fatalf("%d bytes are still charged", n)
			}
		})
	}
}

// Appended bytes can be read from memory if the drive has no room for them.
func TestUnstoredAppendIsReadFromMemory(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, h := createFile(t, d.FS, "log")
	writeString(t, d.FS, h, 0, "one ")
	must(t, d.FS.Flush(bg, h))
	appender, err := d.FS.Open(bg, ino, appendMode)
	must(t, err)

	d.Blocks.OnWrite = func([]byte) error { return fault.NoSpace }
	writeString(t, d.FS, appender.Handle, 0, "two ")
	for range 2 {
		if got := readContent(t, d.FS, ino); got != "one two " {
			t.Fatalf("got %q", got)
		}
	}

	d.Blocks.OnWrite = nil
	if got := readContent(t, d.FS, ino); got != "one two " {
		t.Fatalf("in the end %q", got)
	}
}
