package vfs_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// createFiles creates all files before any is written, because a creation flushes the earlier writes.
func createFiles(t *testing.T, fs *vfs.FS, names ...string) map[string]vfs.Handle {
	handles := map[string]vfs.Handle{}
	for _, name := range names {
		_, handles[name] = createFile(t, fs, name)
	}
	return handles
}

// A writer does not get NoSpace because another writer has taken the room that it made.
func TestWriteSucceedsIfAnotherTakesItsBufferRoom(t *testing.T) {
	opts := vfs.Options{DirtyBytes: 160 << 10, FileBytes: 80 << 10}
	d := fstest.NewDrive(t, opts)
	s := newGatedStore(d.Meta)
	opts.Proposer = s
	fs := d.NewPlainFSOn(s, d.Blocks, coherencetest.SingleMount{Store: d.Meta}, opts)
	_, writer := createFile(t, fs, "writer")
	_, rival := createFile(t, fs, "rival")
	for _, h := range createFiles(t, fs, "a", "b", "c", "d", "e") {
		writeString(t, fs, h, 0, strings.Repeat("x", 25<<10))
	}

	// During the first flush, the rival buffers more than that flush frees.
	var rivalWrote atomic.Bool
	s.onApplied = func(meta.Op) {
		if rivalWrote.CompareAndSwap(false, true) {
			if _, err := fs.Write(bg, rival, 0, make([]byte, 30<<10), false); err != nil {
				t.Errorf("the rival's write: %v", err)
			}
		}
	}
	writeString(t, fs, writer, 0, strings.Repeat("x", 40<<10))

	if !rivalWrote.Load() {
		t.Error("the write flushed no file, so the rival did not write")
	}
}

// A writer that makes room skips files whose flushes fail. It gets an error only if no file can be flushed.
func TestMakingBufferRoomSkipsFailingFiles(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{DirtyBytes: 16 << 10, FileBytes: 8 << 10})
	failingFiles := "a"
	d.Blocks.OnWrite = func(p []byte) error {
		if strings.Contains(failingFiles, string(p[:1])) {
			return fault.Damaged
		}
		return nil
	}

	handles := createFiles(t, d.FS, "a", "b", "c", "d", "e")
	write := func(name string, size int) error {
		_, err := d.FS.Write(bg, handles[name], 0, []byte(strings.Repeat(name, size)), false)
		return err
	}

	must(t, write("a", 7<<10))
	must(t, write("b", 6<<10))
	must(t, write("c", 7<<10))

	failingFiles = "ac"
	if err := write("d", 7<<10); !errors.Is(err, fault.Damaged) {
		t.Errorf("where nothing can be flushed: %v", err)
	}
	if err := write("e", 7<<10); err == nil || !strings.Contains(err.Error(), fault.Damaged.String()) {
		t.Errorf("where nothing could be flushed before: %v, without the cause", err)
	}
}
