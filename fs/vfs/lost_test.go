package vfs_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

var appendMode = vfs.OpenMode{Read: true, Write: true, Append: true}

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

// observedContext is a context that reports when somebody begins to wait for its end.
type observedContext struct {
	context.Context
	onWait func()
}

func (c observedContext) Done() <-chan struct{} {
	c.onWait()
	return c.Context.Done()
}

// If a mount appends to a delegated file while another one recalls it, its bytes replace none that the other appends.
func TestAppendDuringARecallLosesNoBytes(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	other := d.Join(vfs.Options{})
	e, opened, err := d.FS.Create(bg, vfs.Caller{}, meta.Root, "log", 0o644, appendMode, nil)
	must(t, err)
	writeString(t, d.FS, opened.Handle, 0, "one ")

	var once sync.Once
	var wrote <-chan error
	d.Blocks.OnWrite = func([]byte) error {
		once.Do(func() {
			writeStarted := make(chan struct{})
			ctx := observedContext{bg, sync.OnceFunc(func() { close(writeStarted) })}
			wrote = startAsync(func() error {
				_, err := d.FS.Write(ctx, opened.Handle, 0, []byte("two "), false)
				ctx.onWait()
				return err
			})
			<-writeStarted
		})
		return nil
	}

	otherOpened, err := other.Open(bg, e.Inode.Ino, appendMode)
	must(t, err)
	writeString(t, other, otherOpened.Handle, 0, "other ")
	must(t, other.Flush(bg, otherOpened.Handle))
	must(t, <-wrote)
	must(t, d.FS.Flush(bg, opened.Handle))

	got := readContent(t, other, e.Inode.Ino)
	for _, s := range []string{"one ", "two ", "other "} {
		if !strings.Contains(got, s) {
			t.Fatalf("got %q", got)
		}
	}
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
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		_, h := createFile(t, fs, name)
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

	createAndWrite := func(name string, size int) error {
		_, h := createFile(t, d.FS, name)
		_, err := d.FS.Write(bg, h, 0, []byte(strings.Repeat(name, size)), false)
		return err
	}

	must(t, createAndWrite("a", 7<<10))
	must(t, createAndWrite("b", 6<<10))
	must(t, createAndWrite("c", 7<<10))

	failingFiles = "ac"
	if err := createAndWrite("d", 7<<10); !errors.Is(err, fault.Damaged) {
		t.Errorf("where nothing can be flushed: %v", err)
	}
	if err := createAndWrite("e", 7<<10); err == nil || !strings.Contains(err.Error(), fault.Damaged.String()) {
		t.Errorf("where nothing could be flushed before: %v, without the cause", err)
	}
}

// The commit of a write removes bits of the mode, but does not undo a later chmod.
func TestCommitKeepsALaterChmod(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, h := createFile(t, d.FS, "tool")
	must(t, d.FS.Flush(bg, h))
	d.FS.FlushAll(bg)

	chmod := func() {
		t.Helper()
		attr, err := d.FS.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetMode, Mode: 0o4755, Time: 1})
		must(t, err)
		if attr.Inode.Mode != 0o4755 {
			t.Errorf("chmod answers %o", attr.Inode.Mode)
		}
	}

	chmod()
	_, err := d.FS.Write(bg, h, 0, []byte("new"), true)
	must(t, err)
	chmod()
	must(t, d.FS.Flush(bg, h))
	if attr, err := d.FS.Getattr(bg, ino); err != nil || attr.Inode.Mode != 0o4755 {
		t.Fatalf("mode %o, %v", attr.Inode.Mode, err)
	}
}

// The commit of a write does not undo a chmod on another mount.
func TestCommitKeepsALaterChmodOfAnotherMount(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	other := d.Join(vfs.Options{})
	ino, h := createFile(t, d.FS, "tool")
	must(t, d.FS.Flush(bg, h))
	for _, tc := range []struct{ mode, want uint32 }{{0o6755, 0o755}, {0o600, 0o600}} {
		_, err := other.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetMode, Mode: 0o6755, Time: 1})
		must(t, err)
		_, err = d.FS.Write(bg, h, 0, []byte("new"), true)
		must(t, err)
		_, err = other.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetMode, Mode: tc.mode, Time: 1})
		must(t, err)
		if attr, err := d.FS.Getattr(bg, ino); err != nil || attr.Inode.Mode != tc.want {
			t.Errorf("%o before the commit: %o, %v", tc.mode, attr.Inode.Mode, err)
		}
		must(t, d.FS.Flush(bg, h))
		if attr, err := other.Getattr(bg, ino); err != nil || attr.Inode.Mode != tc.want {
			t.Errorf("%o became %o, %v", tc.mode, attr.Inode.Mode, err)
		}
	}
}

// resizeRefusingStore is a store that refuses changes of size while refusalErr is set.
type resizeRefusingStore struct {
	*metatest.Local
	refusalErr error
}

func (r *resizeRefusingStore) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	if s, ok := op.(meta.SetAttr); ok && s.Mask&meta.SetSize != 0 && r.refusalErr != nil {
		return meta.Result{}, r.refusalErr
	}
	return r.Local.Apply(ctx, op)
}

// A refused change of size changes neither the size nor unflushed bytes.
func TestRefusedSizeChangesNothing(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	s := &resizeRefusingStore{Local: d.Meta}
	fs := d.Remount(s, d.Blocks, coherencetest.SingleMount{Store: d.Meta}, vfs.Options{})
	ino, h := createFile(t, fs, "f")
	resize := func(size int64) error {
		_, err := fs.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetSize, Size: size, Time: 1})
		return err
	}

	writeString(t, fs, h, 0, "committed, and cut")
	must(t, fs.Flush(bg, h))
	must(t, resize(9))

	for _, size := range []int64{2, 100} {
		s.refusalErr = fault.NoSpace
		if err := resize(size); !errors.Is(err, fault.NoSpace) {
			t.Fatalf("to %d bytes: %v", size, err)
		}
		if attr, err := fs.Getattr(bg, ino); err != nil || attr.Inode.Size != 9 {
			t.Errorf("after %d were refused there are %d bytes, %v", size, attr.Inode.Size, err)
		}
		s.refusalErr = nil
		must(t, resize(9))
	}

	writeString(t, fs, h, 9, " and written")
	s.refusalErr = fault.NoSpace
	if err := resize(2); !errors.Is(err, fault.NoSpace) {
		t.Fatal(err)
	}
	must(t, fs.Fsync(bg, h))
	if got := readContent(t, fs, ino); got != "committed and written" {
		t.Errorf("after a refused truncation the file has %q", got)
	}
}

// A caller that waits until no flush is in progress does not wait for one that has failed already.
func TestWaitForFlushesDoesNotSpinOnAFailedOne(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := fstest.NewDrive(t, vfs.Options{})
		ino, h := createFile(t, d.FS, "f")
		writeString(t, d.FS, h, 0, "committed")
		must(t, d.FS.Flush(bg, h))

		writeGate := make(chan struct{})
		d.Blocks.OnWrite = func(p []byte) error {
			if p[0] == 'b' {
				return fault.NoSpace
			}
			<-writeGate
			return nil
		}

		writeAndFlush := func(c string) <-chan error {
			writeString(t, d.FS, h, 0, strings.Repeat(c, 512))
			done := startAsync(func() error { return d.FS.Flush(bg, h) })
			synctest.Wait()
			return done
		}

		first, second := writeAndFlush("a"), writeAndFlush("b")
		if err := <-second; !errors.Is(err, fault.NoSpace) {
			t.Fatal(err)
		}

		waits := 0
		ctx := observedContext{bg, func() {
			waits++
			if waits == 100 {
				close(writeGate)
			}
		}}
		done := startAsync(func() error {
			_, err := d.FS.Setattr(ctx, ino, meta.SetAttr{Mask: meta.SetSize, Size: 1, Time: 1})
			return err
		})

		synctest.Wait()
		if waits >= 100 {
			t.Error("it looks again and again")
		} else {
			close(writeGate)
		}

		must(t, <-first)
		must(t, <-done)
	})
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

// loseLeaseToAppender makes the drive's mount lose its lease and the delegation of a file. Another mount appends to the
// file before the first one notices.
func loseLeaseToAppender(t *testing.T, d *fstest.Drive, other *vfs.FS, ino meta.Ino) {
	t.Helper()
	// As the leader does.
	_, err := d.Meta.Apply(bg, meta.EndDelegation{Session: d.Meta.Session(), Inos: []meta.Ino{ino}})
	must(t, err)
	opened, err := other.Open(bg, ino, appendMode)
	must(t, err)
	writeString(t, other, opened.Handle, 0, "other ")
	must(t, other.Flush(bg, opened.Handle))
	d.FS.LoseDelegations()
}

// If the lease is lost while an append of any size is being committed, its bytes replace none that other mounts append.
func TestInFlightAppendSurvivesALostLease(t *testing.T) {
	for name, tc := range map[string]struct {
		size int
		unit uint32
	}{
		"little":          {size: 4},
		"several windows": {size: 3 * blockstore.MaxBlocks * blockstore.Size},
		"several ops":     {size: 1 << 20, unit: 1},
	} {
		clocktest.Run(t, func(t *testing.T) {
			d := fstest.NewDrive(t, vfs.Options{})
			runInBackground(t, d.FS)
			synctest.Wait() // Run has begun: from now on work is done in the background
			_, err := d.FS.Setattr(bg, meta.Root,
				meta.SetAttr{Mask: meta.SetLayout, Layout: placement.Layout{Copies: 1, UnitBlocks: tc.unit}})
			must(t, err)

			other := d.Join(vfs.Options{})
			e, opened, err := d.FS.Create(bg, vfs.Caller{}, meta.Root, "log", 0o644, appendMode, nil)
			must(t, err)

			var lost atomic.Bool
			d.Blocks.OnWrite = func([]byte) error {
				if !lost.CompareAndSwap(false, true) {
					return nil
				}
				// Earlier windows reach the log first. A commit that is still queued would become a conflict copy.
				time.Sleep(time.Second / 2)
				synctest.Wait()
				loseLeaseToAppender(t, d, other, e.Inode.Ino)
				return nil
			}

			ownText := strings.Repeat("one ", tc.size/4)
			writeString(t, d.FS, opened.Handle, 0, ownText)
			must(t, d.FS.Flush(bg, opened.Handle))

			buf := make([]byte, len(ownText)+100)
			reader, err := other.Open(bg, e.Inode.Ino, vfs.OpenMode{Read: true})
			must(t, err)
			n, err := other.Read(bg, reader.Handle, 0, buf)
			must(t, err)
			// The others' bytes follow the windows that were committed before.
			before, after, _ := strings.Cut(string(buf[:n]), "other ")
			if before+after != ownText || n == len(ownText) || len(before)%(blockstore.MaxBlocks*blockstore.Size) != 0 {
				t.Fatalf("%s: %d bytes, the others' after %d, %.60q", name, n, len(before), buf)
			}
		})
	}
}

// An append whose flush fails, before or after the lease is lost, replaces no bytes that other mounts append.
func TestFailedAppendSurvivesALostLease(t *testing.T) {
	for name, duringFlush := range map[string]bool{"during the flush": true, "after it": false} {
		clocktest.Run(t, func(t *testing.T) {
			d := fstest.NewDrive(t, vfs.Options{})
			runInBackground(t, d.FS)
			synctest.Wait()
			other := d.Join(vfs.Options{})
			e, opened, err := d.FS.Create(bg, vfs.Caller{}, meta.Root, "log", 0o644, appendMode, nil)
			must(t, err)

			loseLease := func() {
				d.Blocks.OnWrite = nil
				loseLeaseToAppender(t, d, other, e.Inode.Ino)
			}
			d.Blocks.OnWrite = func([]byte) error {
				writeString(t, d.FS, opened.Handle, 0, "two ")
				if duringFlush {
					loseLease()
				}
				return fault.NoSpace
			}

			writeString(t, d.FS, opened.Handle, 0, "one ")
			if err := d.FS.Fsync(bg, opened.Handle); !errors.Is(err, fault.NoSpace) {
				t.Fatal(err)
			}
			if !duringFlush {
				loseLease()
			}
			synctest.Wait()

			// The flush that the lost lease started may have failed behind the first one, after the fsync had returned.
			// The old handle would report that, too.
			opened, err = d.FS.Open(bg, e.Inode.Ino, appendMode)
			must(t, err)
			must(t, d.FS.Fsync(bg, opened.Handle))
			if got := readContent(t, other, e.Inode.Ino); got != "other one two " {
				t.Errorf("%s: got %q", name, got)
			}
			if n := d.FS.DirtyBytes(); n != 0 {
				t.Errorf("%s: %d bytes are still charged", name, n)
			}
		})
	}
}

// If a mount appends to a delegated file and loses its lease, its bytes replace none that other mounts have appended
// meanwhile.
func TestAppendFollowsOthersAfterALostLease(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	other := d.Join(vfs.Options{})
	e, opened, err := d.FS.Create(bg, vfs.Caller{}, meta.Root, "log", 0o644, appendMode, nil)
	must(t, err)
	writeString(t, d.FS, opened.Handle, 0, "one ")

	loseLeaseToAppender(t, d, other, e.Inode.Ino)
	must(t, d.FS.Flush(bg, opened.Handle))
	if got := readContent(t, other, e.Inode.Ino); got != "other one " {
		t.Fatalf("got %q", got)
	}
}

// cutOffStore is a store whose mount is cut off during an append, so its outcome is unknown.
type cutOffStore struct {
	*metatest.Local
	cutOff, applies bool
}

func (s *cutOffStore) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	c, ok := op.(meta.Commit)
	if !s.cutOff || !ok || !c.Appends() {
		return s.Local.Apply(ctx, op)
	}
	if s.applies {
		if _, err := s.Local.Apply(ctx, op); err != nil {
			return meta.Result{}, err
		}
	}
	return meta.Result{}, &meta.UnknownOutcome{Err: fault.CutOff, Outcome: func(context.Context) (bool, uint64, error) {
		if s.cutOff {
			return false, 0, fault.CutOff
		}
		return s.applies, 0, nil
	}}
}

// An append with an unknown outcome is in the file exactly once, whether the log had it or not, and whatever other
// mounts have appended since.
func TestAppendWithUnknownOutcomeHappensOnce(t *testing.T) {
	for _, applied := range []bool{true, false} {
		for _, delegated := range []bool{true, false} {
			d := fstest.NewDrive(t, vfs.Options{})
			s := &cutOffStore{Local: d.Meta, applies: applied}
			d.Remount(s, d.Blocks, coherencetest.SingleMount{Store: d.Meta}, vfs.Options{})
			other := d.Join(vfs.Options{})
			e, opened, err := d.FS.Create(bg, vfs.Caller{}, meta.Root, "log", 0o644, appendMode, nil)
			must(t, err)
			if !delegated {
				d.FS.FlushAll(bg)
			}

			writeString(t, d.FS, opened.Handle, 0, "one ")
			s.cutOff = true
			for range 2 {
				if err := d.FS.Flush(bg, opened.Handle); !errors.Is(err, fault.CutOff) {
					t.Fatal(err)
				}
			}

			writeString(t, d.FS, opened.Handle, 0, "two ")
			loseLeaseToAppender(t, d, other, e.Inode.Ino)
			s.cutOff = false
			must(t, d.FS.Fsync(bg, opened.Handle))

			want := "other one two "
			if applied {
				want = "one other two "
			}
			if got := readContent(t, other, e.Inode.Ino); got != want {
				t.Errorf("happens: %v, own: %v: got %q", applied, delegated, got)
			}
			if n := d.FS.DirtyBytes(); n != 0 {
				t.Errorf("happens: %v, own: %v: %d bytes are still charged", applied, delegated, n)
			}
		}
	}
}

// A file that was removed while the drive was full is dropped with its unflushed bytes.
func TestRemovedFileDropsDirtyBytesOnAFullDrive(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := fstest.NewDrive(t, vfs.Options{})
		d.Blocks.OnWrite = func([]byte) error { return fault.NoSpace }
		runInBackground(t, d.FS)

		ino, h := createFile(t, d.FS, "f")
		writeString(t, d.FS, h, 0, "bytes")
		if err := d.FS.Flush(bg, h); !errors.Is(err, fault.NoSpace) {
			t.Fatal(err)
		}

		must(t, d.FS.Unlink(bg, meta.Root, "f"))
		d.FS.Release(h)
		time.Sleep(time.Minute)

		if held := d.FS.OpenOrphans(); len(held) != 0 || d.FS.DirtyBytes() != 0 {
			t.Errorf("held: %v, %d bytes", held, d.FS.DirtyBytes())
		}
		if attr, err := d.FS.Getattr(bg, ino); err != nil || attr.Inode.DelegatedTo != 0 {
			t.Errorf("%+v, %v", attr.Inode, err)
		}
	})
}

// An append that was applied but whose answer was lost is read once, not twice.
func TestAppendWithLostAnswerIsReadOnce(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	s := &cutOffStore{Local: d.Meta, applies: true}
	d.Remount(s, d.Blocks, coherencetest.SingleMount{Store: d.Meta}, vfs.Options{})
	e, opened, err := d.FS.Create(bg, vfs.Caller{}, meta.Root, "log", 0o644, appendMode, nil)
	must(t, err)
	d.FS.FlushAll(bg) // not delegated

	writeString(t, d.FS, opened.Handle, 0, "once ")
	s.cutOff = true
	if err := d.FS.Flush(bg, opened.Handle); !errors.Is(err, fault.CutOff) {
		t.Fatal(err)
	}

	attr, err := d.FS.Getattr(bg, e.Inode.Ino)
	must(t, err)
	if got := readContent(t, d.FS, e.Inode.Ino); got != "once " || attr.Inode.Size != 5 {
		t.Errorf("stat: %d bytes; read: %q", attr.Inode.Size, got)
	}
}

// Bytes for which there was no room do not replace those that another mount has written since. Their writer got an
// error.
func TestBytesWithoutRoomDoNotReplaceNewerOnes(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	ino, h := createFile(t, mounts.A, "f")
	writeString(t, mounts.A, h, 0, "too much")
	mounts.Blocks.OnWrite = func([]byte) error { return fault.NoSpace }
	requireKind(t, mounts.A.Flush(bg, h), fault.NoSpace)
	mounts.A.Release(h)

	opened, err := mounts.B.Open(bg, ino, readWrite) // recalls it
	must(t, err)
	mounts.Blocks.OnWrite = nil // there is room again
	writeString(t, mounts.B, opened.Handle, 0, "B's bytes")
	must(t, mounts.B.Fsync(bg, opened.Handle))
	mounts.A.FlushAll(bg) // as Run does by itself

	if got := readContent(t, mounts.B, ino); got != "B's bytes" {
		t.Errorf("b has synced its bytes, and reads %q", got)
	}
}

// Appended bytes follow those of other mounts, even if the beginning of the file was also written when the lease was
// lost.
func TestAppendAndOverwriteSurviveALostLease(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	other := d.Join(vfs.Options{})
	e, opened, err := d.FS.Create(bg, vfs.Caller{}, meta.Root, "log", 0o644, appendMode, nil)
	must(t, err)

	writeString(t, d.FS, opened.Handle, 0, "one ")
	must(t, d.FS.Fsync(bg, opened.Handle))
	writeString(t, d.FS, opened.Handle, 0, "two ")
	overwriter, err := d.FS.Open(bg, e.Inode.Ino, readWrite)
	must(t, err)
	writeString(t, d.FS, overwriter.Handle, 0, "ONE ")

	loseLeaseToAppender(t, d, other, e.Inode.Ino)
	must(t, d.FS.Flush(bg, opened.Handle))
	if got := readContent(t, other, e.Inode.Ino); got != "ONE other two " {
		t.Errorf("got %q", got)
	}
}
