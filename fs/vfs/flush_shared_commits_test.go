package vfs_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
)

// The windows of a stream share their commits. No call waits for that, and a pause commits them.
func TestStreamSharesCommits(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := fstest.NewDrive(t, vfs.Options{})
		var commits atomic.Int64
		s := newGatedStore(d.Meta)
		s.onApplied = func(op meta.Op) {
			if _, ok := op.(meta.Commit); ok {
				commits.Add(1)
			}
		}
		runInBackground(t, d.Remount(s, d.Blocks, coherencetest.SingleMount{Store: s}, vfs.Options{Proposer: s}))

		ino, h := createFile(t, d.FS, "film")
		must(t, d.FS.AnswerRecall(bg, ino)) // otherwise commits would also wait in the queue of ops
		var want strings.Builder
		write := func(mib int) {
			for range mib {
				synctest.Wait()
				text := strings.Repeat(string(rune('0'+want.Len()>>20)), 1<<20)
				writeString(t, d.FS, h, int64(want.Len()), text)
				want.WriteString(text)
			}
			synctest.Wait()
		}

		requireAllCommitted := func() int64 {
			t.Helper()
			v, err := d.Meta.At(0)
			must(t, err)
			defer v.Close()
			if st, err := v.Stat(ino); err != nil || st.Size != int64(want.Len()) {
				t.Fatalf("%d of %d bytes are committed: %v", st.Size, want.Len(), err)
			}
			return commits.Load()
		}

		commitsBefore := requireAllCommitted()
		start := time.Now()
		write(36)
		if string(readBytes(t, d.FS, ino, want.Len())) != want.String() {
			t.Error("the writer reads other bytes")
		}

		must(t, d.FS.Fsync(bg, h))
		if n := requireAllCommitted() - commitsBefore; n != 2 {
			t.Errorf("%d commits for nine windows", n)
		}

		write(4)
		must(t, d.FS.Flush(bg, h))
		requireAllCommitted()

		write(4)
		_, err := d.FS.Setattr(bg, ino, meta.SetAttr{Ino: ino, Mask: meta.SetSize, Size: int64(want.Len())})
		must(t, err)
		if waited := time.Since(start); waited > 0 {
			t.Errorf("the calls waited for %v", waited)
		}

		write(8)
		time.Sleep(time.Second)
		synctest.Wait()
		requireAllCommitted()
		if string(readBytes(t, d.FS, ino, want.Len())) != want.String() {
			t.Error("other bytes are committed")
		}
	})
}
