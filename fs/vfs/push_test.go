package vfs_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
)

// pushRecorder is a mount whose kernel accepts pushed pages.
type pushRecorder struct {
	coherencetest.SingleMount
	mu       sync.Mutex
	pages    map[int64][]byte // by offset
	landGate chan struct{}    // not nil: a push waits for it before it lands
}

func (r *pushRecorder) Push(_ meta.Ino, read func() (int64, []byte, error)) error {
	off, p, err := read()
	if err != nil {
		return err
	}
	if r.landGate != nil {
		<-r.landGate
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pages[off] = bytes.Clone(p)
	return nil
}

func (r *pushRecorder) takePages() map[int64][]byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	got := r.pages
	r.pages = map[int64][]byte{}
	return got
}

// newPushFS returns a file system with a pushRecorder on a drive of newPushDrive. Its pages have the given size.
func newPushFS(t *testing.T, page int) (*vfs.FS, *pushRecorder, meta.Ino, []byte) {
	d, kernel, ino, data := newPushDrive(t)
	fs := d.Remount(d.Meta, d.Blocks, kernel, vfs.Options{Self: d.Blocks.Peer, Pusher: kernel, PageBytes: page})
	runInBackground(t, fs)
	synctest.Wait()
	return fs, kernel, ino, data
}

// newPushDrive returns a drive with a file of 3.5 MiB and a little more than a page, and a pushRecorder on it.
func newPushDrive(t *testing.T) (*fstest.Drive, *pushRecorder, meta.Ino, []byte) {
	data := make([]byte, 7<<19+70_000)
	src := rand.NewChaCha8([32]byte{2})
	src.Read(data)
	d := fstest.NewDrive(t, vfs.Options{})
	ino, h := createFile(t, d.FS, "f")
	_, err := d.FS.Write(bg, h, 0, data, false)
	must(t, err)
	must(t, d.FS.Flush(bg, h))
	return d, &pushRecorder{SingleMount: coherencetest.SingleMount{Store: d.Meta}, pages: map[int64][]byte{}}, ino, data
}

// readPages reads n scattered pages of the second megabyte.
func readPages(t *testing.T, fs *vfs.FS, h vfs.Handle, first, n int) {
	t.Helper()
	readPagesOf(t, fs, h, 4096, first, n)
}

func readPagesOf(t *testing.T, fs *vfs.FS, h vfs.Handle, page, first, n int) {
	t.Helper()
	p := make([]byte, page)
	for i := range n {
		_, err := fs.Read(bg, h, 2<<20-int64(first+i+1)*3*int64(page), p)
		must(t, err)
	}
}

func TestScatteredReadsPushPagesToTheKernel(t *testing.T) {
	for _, page := range []int{4 << 10, 16 << 10, 64 << 10} {
		t.Run(fmt.Sprintf("pages of %d bytes", page), func(t *testing.T) { checkScatteredReadsPush(t, page) })
	}
}

func checkScatteredReadsPush(t *testing.T, page int) {
	clocktest.Run(t, func(t *testing.T) {
		fs, kernel, ino, data := newPushFS(t, page)
		opened, err := fs.Open(bg, ino, vfs.OpenMode{Read: true})
		must(t, err)
		defer fs.Release(opened.Handle)

		readPagesOf(t, fs, opened.Handle, page, 0, 3)
		synctest.Wait()
		if len(kernel.takePages()) > 0 {
			t.Fatal("given after three reads")
		}

		readPagesOf(t, fs, opened.Handle, page, 3, 1)
		synctest.Wait()
		if got := kernel.takePages(); len(got) != 1 || !bytes.Equal(got[1<<20], data[1<<20:2<<20]) {
			t.Fatalf("%d pieces given after four reads, or other bytes", len(got))
		}

		for i := range 4 { // of the last one only whole pages
			_, err := fs.Read(bg, opened.Handle, int64(len(data)-70_000-i*9000), make([]byte, 512))
			must(t, err)
		}
		synctest.Wait()
		if got := kernel.takePages(); len(got) != 1 || !bytes.Equal(got[3<<20], data[3<<20:len(data)&^(page-1)]) {
			t.Fatalf("%d pieces given at the end, or other bytes", len(got))
		}
	})
}

// Pages of files that programs here may write are not pushed, because they could replace newly written bytes.
func TestPushesAndWritersExcludeEachOther(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fs, kernel, ino, _ := newPushFS(t, 4096)
		reader, err := fs.Open(bg, ino, vfs.OpenMode{Read: true})
		must(t, err)
		defer fs.Release(reader.Handle)
		writer, err := fs.Open(bg, ino, vfs.OpenMode{Read: true, Write: true})
		must(t, err)
		readPages(t, fs, reader.Handle, 0, 20)
		synctest.Wait()
		if len(kernel.takePages()) > 0 {
			t.Fatal("given while the file is open for writing")
		}
		fs.Release(writer.Handle)

		kernel.landGate = make(chan struct{})
		readPages(t, fs, reader.Handle, 0, 4)
		synctest.Wait()
		for name, change := range map[string]func() error{
			"open to write": func() error {
				writer, err := fs.Open(bg, ino, vfs.OpenMode{Write: true})
				fs.Release(writer.Handle)
				return err
			},
			"truncate": func() error {
				_, err := fs.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetSize, Size: 1 << 20})
				return err
			},
		} {
			done := make(chan error, 1)
			go func() { done <- change() }()
			select {
			case err := <-done:
				t.Fatalf("%s: %v while a piece is on its way", name, err)
			case <-time.After(time.Millisecond):
			}
			defer func() { must(t, <-done) }()
		}
		close(kernel.landGate)
	})
}

func TestUncachedReadsPushNoPages(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fs, kernel, ino, _ := newPushFS(t, 4096)
		opened, err := fs.Open(bg, ino, vfs.OpenMode{Read: true, Uncached: true})
		must(t, err)
		defer fs.Release(opened.Handle)
		readPages(t, fs, opened.Handle, 0, 20)
		synctest.Wait()
		if len(kernel.takePages()) > 0 {
			t.Fatal("given")
		}
	})
}

// A push continues after the reader that caused it has closed the file.
func TestPushContinuesAfterItsReaderCloses(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fs, kernel, ino, _ := newPushFS(t, 4096)
		reader, err := fs.Open(bg, ino, vfs.OpenMode{Read: true})
		must(t, err)

		kernel.landGate = make(chan struct{})
		readPages(t, fs, reader.Handle, 0, 4)
		synctest.Wait()
		fs.Release(reader.Handle)

		opened := startAsync(func() error {
			writer, err := fs.Open(bg, ino, vfs.OpenMode{Write: true})
			fs.Release(writer.Handle)
			return err
		})
		synctest.Wait()
		select {
		case err := <-opened:
			t.Errorf("open to write: %v while a piece is on its way", err)
			opened = startAsync(func() error { return nil })
		default:
		}

		close(kernel.landGate)
		must(t, <-opened)
	})
}

// A request that must wait for pushes stops those that are still reading, perhaps from a peer that does not answer.
func TestOpenForWritingCancelsAPushThatStillReads(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d, kernel, ino, _ := newPushDrive(t)
		fs := d.Remount(d.Meta, hangingBlocks{d.Blocks}, kernel, vfs.Options{Self: d.Blocks.Peer, Pusher: kernel})
		runInBackground(t, fs)
		reader, err := fs.Open(bg, ino, vfs.OpenMode{Read: true})
		must(t, err)
		defer fs.Release(reader.Handle)

		readPages(t, fs, reader.Handle, 0, 4)
		synctest.Wait()

		start := time.Now()
		writer, err := fs.Open(bg, ino, vfs.OpenMode{Write: true})
		must(t, err)
		defer fs.Release(writer.Handle)
		if waited := time.Since(start); waited > 0 || len(kernel.takePages()) > 0 {
			t.Fatalf("open to write has waited for %v", waited)
		}
	})
}

// A size that arrived after a truncation would undo it in the kernel.
func TestTruncationWaitsForAPushedSize(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fs, kernel, ino, data := newPushFS(t, 4096)
		writer, err := fs.Open(bg, ino, vfs.OpenMode{Write: true})
		must(t, err)
		defer fs.Release(writer.Handle)
		_, err = fs.Write(bg, writer.Handle, vfs.AtEnd, []byte("x"), false)
		must(t, err)

		kernel.landGate = make(chan struct{})
		go fs.PushSize(bg, ino)
		synctest.Wait()
		truncated := make(chan error, 1)
		go func() {
			_, err := fs.Open(bg, ino, vfs.OpenMode{Write: true, Trunc: true})
			truncated <- err
		}()

		time.Sleep(time.Second)
		if a, _ := fs.Getattr(bg, ino); a.Inode.Size == 0 {
			t.Error("the truncation has overtaken the push")
		}

		close(kernel.landGate)
		must(t, <-truncated)
		if p, ok := kernel.takePages()[int64(len(data))+1]; !ok || len(p) > 0 {
			t.Error("the kernel has not got the size with the unflushed byte")
		}
	})
}

// hangingBlocks is a data plane that does not answer large reads.
type hangingBlocks struct{ *fstest.Blocks }

func (b hangingBlocks) Read(ctx context.Context, s blockstore.Span, l placement.ExtentLocation, p []byte) error {
	if len(p) > 64<<10 {
		<-ctx.Done()
		return ctx.Err()
	}
	return b.Blocks.Read(ctx, s, l, p)
}
