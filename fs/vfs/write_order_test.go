package vfs_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs/fstest"
	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
	"dfs/net/procstat"
)

// The threads of orderFixture. Any other number cannot be seen.
const (
	shell uint32 = 200 + iota
	job          // a child of the shell
	jobThread
	stranger
	samba
	kthreadd
	nfsd
	otherNFSD
	hidden
)

var orderThreads = map[uint32]procstat.Process{
	shell:     {ID: shell, Name: "sh"},
	job:       {ID: job, Parent: shell, Name: "job"},
	jobThread: {ID: job, Parent: shell, Name: "worker"},
	stranger:  {ID: stranger, Name: "cp"},
	samba:     {ID: samba, Name: "smbd[10.0.0.2]"},
	kthreadd:  {ID: kthreadd, Name: "kthreadd"},
	nfsd:      {ID: nfsd, Parent: kthreadd, Name: "nfsd"},
	otherNFSD: {ID: otherNFSD, Parent: kthreadd, Name: "nfsd"},
}

// orderFixture is a drive with two mounts. The first has a file open that the second has created.
type orderFixture struct {
	*fstest.Drive
	t      *testing.T
	other  *vfs.FS
	log    meta.Ino
	handle vfs.Handle

	isCutOff atomic.Bool // the first mount
}

func newOrderFixture(t *testing.T) *orderFixture {
	f := &orderFixture{t: t}
	f.Drive = fstest.NewDrive(t, vfs.Options{
		Describe: func(thread uint32) procstat.Process { return orderThreads[thread] },
		CutOff: func() error {
			if f.isCutOff.Load() {
				return fault.CutOff
			}
			return nil
		},
	})
	f.other = f.Join(vfs.Options{})

	log, created := createFile(t, f.other, "log")
	must(t, f.other.Flush(bg, created))
	opened, err := f.FS.Open(bg, log, readWrite)
	must(t, err)
	f.log, f.handle = log, opened.Handle
	return f
}

func (f *orderFixture) write(thread uint32, text string) {
	f.t.Helper()
	must(f.t, errorOf(f.FS.Write(fstest.ContextOfThread(thread), f.handle, 0, []byte(text), false)))
}

func (f *orderFixture) mkdir(thread uint32, dir meta.Ino, name string) meta.Ino {
	f.t.Helper()
	entry, err := f.FS.Mkdir(fstest.ContextOfThread(thread), vfs.Caller{}, dir, name, 0o755, nil)
	must(f.t, err)
	return entry.Inode.Ino
}

// look makes the second mount look up a name, which recalls its directory.
func (f *orderFixture) look(dir meta.Ino, name string) {
	f.t.Helper()
	must(f.t, errorOf(f.other.Lookup(bg, dir, name, nil)))
}

func (f *orderFixture) wantSeen(want string) {
	f.t.Helper()
	if got := readContent(f.t, f.other, f.log); got != want {
		f.t.Errorf("the other mount reads %q, want %q", got, want)
	}
}

func TestEachNameChangePublishesEarlierWrites(t *testing.T) {
	var user vfs.Caller
	for name, change := range map[string]func(context.Context, *vfs.FS, meta.Ino) error{
		"create": func(ctx context.Context, fs *vfs.FS, _ meta.Ino) error {
			_, _, err := fs.Create(ctx, user, meta.Root, "done", 0o644, readWrite, nil)
			return err
		},
		"mkdir": func(ctx context.Context, fs *vfs.FS, _ meta.Ino) error {
			return errorOf(fs.Mkdir(ctx, user, meta.Root, "done", 0o755, nil))
		},
		"mknod": func(ctx context.Context, fs *vfs.FS, _ meta.Ino) error {
			return errorOf(fs.Mknod(ctx, user, meta.Root, "done", meta.File, 0o644, 0, nil))
		},
		"symlink": func(ctx context.Context, fs *vfs.FS, _ meta.Ino) error {
			return errorOf(fs.Symlink(ctx, user, meta.Root, "done", "log", nil))
		},
		"link": func(ctx context.Context, fs *vfs.FS, file meta.Ino) error {
			return errorOf(fs.Link(ctx, file, meta.Root, "done", nil))
		},
		"unlink": func(ctx context.Context, fs *vfs.FS, _ meta.Ino) error { return fs.Unlink(ctx, meta.Root, "file") },
		"rmdir":  func(ctx context.Context, fs *vfs.FS, _ meta.Ino) error { return fs.Rmdir(ctx, meta.Root, "dir") },
		"rename": func(ctx context.Context, fs *vfs.FS, _ meta.Ino) error {
			return fs.Rename(ctx, meta.Root, "dir", meta.Root, "done", 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newOrderFixture(t)
			file, _ := createFile(t, f.FS, "file")
			f.mkdir(job, meta.Root, "dir")

			f.write(job, "result")
			must(t, change(fstest.ContextOfThread(job), f.FS, file))

			f.wantSeen("result")
		})
	}
}

func TestNameChangeFlushesOnlyTheCallersWrites(t *testing.T) {
	const small, large = 1 << 10, 257 << 10
	for _, tc := range []struct {
		name           string
		writer, caller uint32
		bytes          int
		flushed        bool
	}{
		{"the same process", job, job, large, true},
		{"another thread", jobThread, job, large, true},
		{"an ancestor", shell, jobThread, large, true},
		{"a child", job, shell, small, false},
		{"another program", stranger, job, small, false},
		{"a file server's small file", samba, samba, small, true},
		{"a file server's large file", samba, samba, large, false},
		{"another program beside a file server", job, samba, small, false},
		{"two threads of the kernel", nfsd, otherNFSD, small, true},
		{"the kernel's large file", nfsd, nfsd, large, false},
		{"process 0's small file", 0, 0, small, true},
		{"process 0's large file", 0, 0, large, false},
		{"an unknown writer", 0, job, small, true},
		{"an unknown caller", job, 0, small, true},
		{"a hidden process", hidden, hidden, large, true},
	} {
		f := newOrderFixture(t)

		f.write(tc.writer, strings.Repeat("x", tc.bytes))
		f.mkdir(tc.caller, meta.Root, "done")

		if flushed := !f.FS.Unflushed(f.log); flushed != tc.flushed {
			t.Errorf("%s: flushed: %v, want %v", tc.name, flushed, tc.flushed)
		}
	}
}

func TestNameChangeSkipsMappedPages(t *testing.T) {
	f := newOrderFixture(t)

	must(t, errorOf(f.FS.WriteMapped(bg, f.handle, 0, []byte("page"), false)))
	f.mkdir(0, meta.Root, "done")

	f.wantSeen("")
}

func TestNameChangeSucceedsIfItsFlushFails(t *testing.T) {
	f := newOrderFixture(t)
	tries := 0
	f.Blocks.OnWrite = func([]byte) error {
		tries++
		return fault.NoSpace
	}
	text := strings.Repeat("x", 5000)

	f.write(job, text)
	f.mkdir(job, meta.Root, "first")
	f.mkdir(job, meta.Root, "second")
	if tries != 1 {
		t.Errorf("%d tries, want 1", tries)
	}

	f.Blocks.OnWrite = nil
	f.FS.FlushAll(bg)
	f.wantSeen(text)
}

func TestDelegatedDirectoryDefersTheFlushToItsRecall(t *testing.T) {
	f := newOrderFixture(t)
	dir := f.mkdir(job, meta.Root, "work")
	unrelated := f.mkdir(stranger, meta.Root, "unrelated")

	f.write(job, "result")
	f.mkdir(job, dir, "done")
	f.mkdir(stranger, unrelated, "done")
	f.look(unrelated, "done")
	f.wantSeen("")

	f.look(dir, "done")
	f.wantSeen("result")
}

// A recall also ends the delegations of idle directories nearby, and the second mount then reads those without asking.
func TestRecallOfAParentKeepsWritesBeforeNamesBelowIt(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		f := newOrderFixture(t)
		parent := f.mkdir(job, meta.Root, "parent")
		dir := f.mkdir(job, parent, "work")
		f.write(job, "result")
		f.mkdir(job, dir, "done")
		time.Sleep(2 * time.Second)

		f.look(parent, "work")
		f.look(dir, "done")

		f.wantSeen("result")
	})
}

func TestRemovalOfADirectoryFollowsTheWritesBeforeItsChanges(t *testing.T) {
	f := newOrderFixture(t)
	dir := f.mkdir(job, meta.Root, "work")
	f.mkdir(job, dir, "lock")

	f.write(job, "result")
	must(t, f.FS.Rmdir(fstest.ContextOfThread(job), dir, "lock"))
	must(t, f.FS.Rmdir(fstest.ContextOfThread(stranger), meta.Root, "work"))

	f.wantSeen("result")
}

func TestBusyFileDoesNotKeepADirectoryInUse(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		f := newOrderFixture(t)
		runInBackground(t, f.FS)
		dir := f.mkdir(job, meta.Root, "work")
		f.write(job, "first")
		f.mkdir(job, dir, "done")
		if !f.FS.InUse(dir) {
			t.Error("the directory does not wait for the flush")
		}

		for i := range 100 {
			f.write(job, fmt.Sprint(i))
			time.Sleep(70 * time.Millisecond)
		}

		if f.FS.InUse(dir) {
			t.Error("the directory still waits for a flush")
		}
	})
}

// loggedSize returns the size that the log gives a name, or -1. Like a snapshot, it recalls nothing.
func (f *orderFixture) loggedSize(dir meta.Ino, name string) int64 {
	f.t.Helper()
	v, err := f.Meta.At(0)
	must(f.t, err)
	defer v.Close()
	st, err := v.Lookup(dir, name)
	if err != nil {
		return -1
	}
	return st.Size
}

func (f *orderFixture) wantLogged(dir meta.Ino, name string, want int) {
	f.t.Helper()
	if got := f.loggedSize(dir, name); got != int64(want) {
		f.t.Errorf("the log gives %s the size %d, want %d", name, got, want)
	}
}

// create creates a file for a thread, writes size bytes, and leaves it open.
func (f *orderFixture) create(thread uint32, dir meta.Ino, name string, size int) vfs.Handle {
	f.t.Helper()
	ctx := fstest.ContextOfThread(thread)
	_, opened, err := f.FS.Create(ctx, vfs.Caller{}, dir, name, 0o644, vfs.OpenMode{Write: true, PID: thread}, nil)
	must(f.t, err)
	must(f.t, errorOf(f.FS.Write(ctx, opened.Handle, 0, make([]byte, size), false)))
	return opened.Handle
}

func (f *orderFixture) createClosed(thread uint32, dir meta.Ino, name string, size int) {
	f.t.Helper()
	handle := f.create(thread, dir, name, size)
	must(f.t, f.FS.Flush(fstest.ContextOfThread(thread), handle))
	f.FS.Release(handle)
}

const resultSize = 5000

func TestWriteThroughNameChangeLogsAnOpenNewFile(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		f := newOrderFixture(t)

		f.create(job, meta.Root, "result", resultSize)
		f.mkdir(job, meta.Root, "done")

		f.wantLogged(meta.Root, "result", resultSize)
	})
}

func TestSnapshotFlushLogsTheWritesThatANameHasFollowed(t *testing.T) {
	for _, isFileNew := range []bool{false, true} {
		clocktest.Run(t, func(t *testing.T) {
			f := newOrderFixture(t)
			work := f.mkdir(job, meta.Root, "work")
			dir := map[bool]meta.Ino{false: meta.Root, true: work}[isFileNew]
			f.create(job, dir, "result", resultSize)
			f.mkdir(job, work, "done")
			f.create(stranger, work, "unannounced", resultSize)

			must(t, f.FS.LogClosed(bg))

			f.wantLogged(dir, "result", resultSize)
			f.wantLogged(work, "unannounced", 0)
		})
	}
}

func TestNothingIsPostponedDuringASnapshot(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		f := newOrderFixture(t)
		work := f.mkdir(job, meta.Root, "work")
		defer f.FS.WriteThrough()()

		f.create(job, work, "result", resultSize)
		f.write(job, "line")
		f.mkdir(job, work, "done")

		f.wantLogged(work, "result", resultSize)
		f.wantLogged(meta.Root, "log", len("line"))
	})
}

func TestSnapshotFlushFailsWithoutThePostponedWrites(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		f := newOrderFixture(t)
		work := f.mkdir(job, meta.Root, "work")
		f.create(job, work, "result", resultSize)
		f.mkdir(job, work, "done")
		f.Blocks.OnWrite = func([]byte) error { return fault.Unreachable }

		requireKind(t, f.FS.LogClosed(bg), fault.Unreachable)
	})
}

func TestEndOfExclusiveLockLogsWriteBackChanges(t *testing.T) {
	exclusive := lock.Lock{Owner: lock.Owner{ID: 1}, PID: shell, Whole: true, Write: true, End: lock.EndOfAll}
	shared := exclusive
	shared.Write = false

	for name, end := range map[string]func(*orderFixture) error{
		"unlock":    func(f *orderFixture) error { return f.FS.Locks().Unlock(bg, f.handle, exclusive) },
		"downgrade": func(f *orderFixture) error { return f.FS.Locks().Lock(bg, f.handle, shared, false, nil) },
	} {
		t.Run(name, func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				f := newOrderFixture(t)
				work := f.mkdir(job, meta.Root, "work")
				must(t, f.FS.Locks().Lock(bg, f.handle, exclusive, false, nil))
				f.createClosed(job, work, "closed", resultSize)
				f.create(job, work, "open", 300<<10)
				f.create(stranger, work, "unrelated", resultSize)
				must(t, f.FS.Rename(fstest.ContextOfThread(job), work, "closed", work, "renamed", 0))

				must(t, end(f))

				f.wantLogged(work, "renamed", resultSize)
				f.wantLogged(work, "open", 300<<10)
				if got := f.loggedSize(work, "unrelated"); got > 0 {
					t.Errorf("the log has %d bytes of another program", got)
				}
			})
		})
	}
}

func TestUnlockLogsOnlyNameChangesOfItsHolder(t *testing.T) {
	for thread, wantLogged := range map[uint32]bool{job: true, stranger: false} {
		clocktest.Run(t, func(t *testing.T) {
			f := newOrderFixture(t)
			work := f.mkdir(job, meta.Root, "work")
			exclusive := lock.Lock{Owner: lock.Owner{ID: 1}, PID: shell, Whole: true, Write: true, End: lock.EndOfAll}
			must(t, f.FS.Locks().Lock(bg, f.handle, exclusive, false, nil))
			f.mkdir(thread, work, "done")

			must(t, f.FS.Locks().Unlock(bg, f.handle, exclusive))

			if isLogged := f.loggedSize(work, "done") >= 0; isLogged != wantLogged {
				t.Errorf("the change of thread %d is logged: %v, want %v", thread, isLogged, wantLogged)
			}
		})
	}
}

// slowCopy is a file whose flushes wait until the test lets them finish.
type slowCopy struct {
	*orderFixture
	finishFlushes func()
}

func newSlowCopy(t *testing.T) slowCopy {
	f := newOrderFixture(t)
	runInBackground(t, f.FS)
	synctest.Wait() // until then callers flush by themselves
	linkIsFree := make(chan struct{})
	f.Blocks.OnWrite = func([]byte) error {
		<-linkIsFree
		return nil
	}

	c := slowCopy{f, sync.OnceFunc(func() { close(linkIsFree) })}
	t.Cleanup(c.finishFlushes)
	return c
}

// fillBuffer starts a write that waits for space in the buffer.
func (c slowCopy) fillBuffer() {
	go func() {
		_, _ = c.FS.Write(fstest.ContextOfThread(jobThread), c.handle, 1<<20, make([]byte, 33<<20), false)
	}()
	synctest.Wait()
}

// start calls fn in the background, and returns a function that reports whether it has returned.
func (c slowCopy) start(fn func()) (hasReturned func() bool) {
	var returned atomic.Bool
	go func() {
		fn()
		returned.Store(true)
	}()
	return func() bool {
		time.Sleep(500 * time.Millisecond)
		return returned.Load()
	}
}

func TestNameChangeStopsWaitingForALargeFileThatIsBeingWritten(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		c := newSlowCopy(t)
		c.write(job, strings.Repeat("x", 1<<20))

		hasReturned := c.start(func() { c.mkdir(job, meta.Root, "first") })
		if hasReturned() {
			t.Error("mkdir has not waited for a finished write")
		}
		c.fillBuffer()
		if !hasReturned() {
			t.Error("mkdir still waits after a write has begun")
		}
		if !c.start(func() { c.mkdir(job, meta.Root, "second") })() {
			t.Error("mkdir waits during a write")
		}

		c.finishFlushes()
		synctest.Wait()
		c.mkdir(job, meta.Root, "done")
		c.wantLogged(meta.Root, "log", 34<<20)
	})
}

func TestRecallOfADirectoryDoesNotWaitForALargeFileThatIsBeingWritten(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		c := newSlowCopy(t)
		work := c.mkdir(job, meta.Root, "work")
		c.write(job, strings.Repeat("x", 1<<20))
		c.mkdir(job, work, "done")
		c.fillBuffer()

		if !c.start(func() { c.look(work, "done") })() {
			t.Error("the other mount waits for the copy")
		}
		c.finishFlushes()
		synctest.Wait()
	})
}

func TestRenameWaitsForItsOwnFileDuringAWrite(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		c := newSlowCopy(t)
		c.fillBuffer()

		hasReturned := c.start(func() {
			must(t, c.FS.Rename(fstest.ContextOfThread(job), meta.Root, "log", meta.Root, "renamed", 0))
		})
		if hasReturned() {
			t.Error("the rename has not waited for its file")
		}

		c.finishFlushes()
		if !hasReturned() {
			t.Error("the rename still waits")
		}
	})
}

func TestUnlockLogsEachKindOfEarlyChange(t *testing.T) {
	exclusive := lock.Lock{Owner: lock.Owner{ID: 1}, PID: shell, Whole: true, Write: true, End: lock.EndOfAll}
	ctx := fstest.ContextOfThread(job)
	for name, change := range map[string]func(f *orderFixture, dir, file meta.Ino) error{
		"unlink": func(f *orderFixture, dir, _ meta.Ino) error { return f.FS.Unlink(ctx, dir, "file") },
		"rmdir":  func(f *orderFixture, dir, _ meta.Ino) error { return f.FS.Rmdir(ctx, dir, "dir") },
		"rename": func(f *orderFixture, dir, _ meta.Ino) error { return f.FS.Rename(ctx, dir, "file", dir, "new", 0) },
		"rename of a directory": func(f *orderFixture, dir, _ meta.Ino) error {
			return f.FS.Rename(ctx, dir, "dir", dir, "new", 0)
		},
		"link": func(f *orderFixture, dir, file meta.Ino) error {
			return errorOf(f.FS.Link(ctx, file, dir, "new", nil))
		},
		"symlink": func(f *orderFixture, dir, _ meta.Ino) error {
			return errorOf(f.FS.Symlink(ctx, vfs.Caller{}, dir, "new", "file", nil))
		},
		"chmod": func(f *orderFixture, _, file meta.Ino) error {
			return errorOf(f.FS.Setattr(ctx, file, meta.SetAttr{Mask: meta.SetMode, Mode: 0o755}))
		},
		"truncate": func(f *orderFixture, _, file meta.Ino) error {
			return errorOf(f.FS.Setattr(ctx, file, meta.SetAttr{Mask: meta.SetSize, Size: 1}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				f := newOrderFixture(t)
				work := f.mkdir(job, meta.Root, "work")
				f.mkdir(job, work, "dir")
				f.createClosed(job, work, "file", resultSize)
				must(t, f.FS.LogClosed(bg))
				file, err := f.FS.Lookup(bg, work, "file", nil)
				must(t, err)
				must(t, f.FS.Locks().Lock(bg, f.handle, exclusive, false, nil))
				must(t, change(f, work, file.Inode.Ino))

				must(t, f.FS.Locks().Unlock(bg, f.handle, exclusive))

				afterUnlock := f.Meta.Index()
				must(t, f.FS.LogClosed(bg))
				if got := f.Meta.Index() - afterUnlock; got != 0 {
					t.Errorf("%d entries have reached the log after the unlock, want 0", got)
				}
			})
		})
	}
}

func TestRecallWhileCutOffKeepsThePostponedFlush(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		f := newOrderFixture(t)
		work := f.mkdir(job, meta.Root, "work")
		f.write(job, "result")
		f.mkdir(job, work, "done")

		f.isCutOff.Store(true)
		f.FS.FlushBeforeRecall(work)
		f.isCutOff.Store(false)
		f.look(work, "done")

		f.wantSeen("result")
	})
}
