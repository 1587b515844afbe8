package vfs_test

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
)

// streamFixture is a file on this peer's own disk, and a mount whose kernel accepts pushed pages.
type streamFixture struct {
	t      *testing.T
	fs     *vfs.FS
	writer *vfs.FS // another mount
	kernel *delayedPushKernel
	ino    meta.Ino
	data   []byte
}

// delayedPushKernel can delay pushes before they have looked at the file.
type delayedPushKernel struct {
	pushRecorder
	startGate chan struct{} // not nil: a push waits for it
}

func (k *delayedPushKernel) Push(ino meta.Ino, read func() (int64, []byte, error)) error {
	if k.startGate != nil {
		<-k.startGate
	}
	return k.pushRecorder.Push(ino, read)
}

func runWithStream(t *testing.T, name string, test func(*streamFixture)) {
	t.Run(name, func(t *testing.T) {
		clocktest.Run(t, func(t *testing.T) {
			d := fstest.NewDrive(t, vfs.Options{})
			s := &streamFixture{t: t, writer: d.FS, data: make([]byte, 15<<19+1000)}
			rand.NewChaCha8([32]byte{3}).Read(s.data)
			var h vfs.Handle
			s.ino, h = createFile(t, d.FS, "f")
			_, err := d.FS.Write(bg, h, 0, s.data, false)
			must(t, err)
			must(t, d.FS.Flush(bg, h))
			s.kernel = &delayedPushKernel{pushRecorder: pushRecorder{
				SingleMount: coherencetest.SingleMount{Store: d.Meta},
				pages:       map[int64][]byte{},
			}}
			s.fs = d.Remount(d.Meta, d.Blocks, s.kernel,
				vfs.Options{Self: d.Blocks.Peer, Pusher: s.kernel, PageBytes: 4096})
			runInBackground(t, s.fs)
			synctest.Wait()
			test(s)
		})
	})
}

// readLikeKernel reads n bytes at every stride, unless their last page was pushed. It returns the number of requests
// and the pushed pages.
func (s *streamFixture) readLikeKernel(mode vfs.OpenMode, n, stride, end int) (requests int, pushed map[int64][]byte) {
	opened, err := s.fs.Open(bg, s.ino, mode)
	must(s.t, err)
	s.t.Cleanup(func() { s.fs.Release(opened.Handle) })
	pushed = map[int64][]byte{}

	for off := 0; off < end; {
		p := make([]byte, n)
		for at := range pushed {
			if distance := int(at) - off; distance > 0 && distance < len(p) {
				p = p[:distance]
			}
		}

		got, err := s.fs.Read(bg, opened.Handle, int64(off), p)
		must(s.t, err)
		if !bytes.Equal(p[:got], s.data[off:min(off+len(p), len(s.data))]) {
			s.t.Fatalf("wrong bytes at %d", off)
		}
		requests++
		synctest.Wait()
		maps.Copy(pushed, s.kernel.takePages())
		off += len(p) + stride - n
		off += len(pushed[int64(off)])
	}
	return requests, pushed
}

// checkPushedPages compares pushed pages with the file.
func (s *streamFixture) checkPushedPages(pushed map[int64][]byte) {
	for off, p := range pushed {
		if len(p) == 0 || off%4096 != 0 || len(p)%4096 != 0 || !bytes.HasPrefix(s.data[off:], p) {
			s.t.Errorf("%d bytes that were pushed at %d are not whole pages of the file", len(p), off)
		}
	}
}

func TestNarrowReaderGetsItsPagesPushed(t *testing.T) {
	const narrow = 128 << 10
	reading := vfs.OpenMode{Read: true}
	runWithStream(t, "narrow", func(s *streamFixture) {
		requests, pushed := s.readLikeKernel(reading, narrow, narrow, len(s.data))
		s.checkPushedPages(pushed)
		// The first MiB, the first page of each further one, the partial page at the end, and the read that shows that
		// the reader wants more than a header.
		if want := 8 + 7 + 1 + 1; requests != want {
			s.t.Errorf("%d requests, want %d; pushed at %v", requests, want, slices.Sorted(maps.Keys(pushed)))
		}
	})

	for name, tc := range map[string]struct {
		m         vfs.OpenMode
		n, stride int
	}{
		"wide":     {reading, 1 << 20, 1 << 20},
		"strided":  {reading, narrow, 3 * narrow},
		"uncached": {vfs.OpenMode{Read: true, Uncached: true}, narrow, narrow},
		"writable": {vfs.OpenMode{Read: true, Write: true}, narrow, narrow},
	} {
		runWithStream(t, name, func(s *streamFixture) {
			if _, pushed := s.readLikeKernel(tc.m, tc.n, tc.stride, len(s.data)); len(pushed) > 0 {
				s.t.Errorf("pushed at %v", slices.Sorted(maps.Keys(pushed)))
			}
		})
	}

	// The steps were read before these changes, and their pushes begin after them.
	for name, change := range map[string]func(s *streamFixture, h vfs.Handle) error{
		"overwritten": func(s *streamFixture, h vfs.Handle) error {
			clear(s.data[1<<20 : 5<<19])
			_, err := s.writer.Write(bg, h, 1<<20, s.data[1<<20:5<<19], false)
			return err
		},
		"truncated": func(s *streamFixture, h vfs.Handle) error {
			s.data = s.data[:3<<20-100]
			_, err := s.writer.Fsetattr(bg, h, meta.SetAttr{Mask: meta.SetSize, Size: int64(len(s.data))})
			return err
		},
	} {
		runWithStream(t, name, func(s *streamFixture) {
			s.kernel.startGate = make(chan struct{})
			s.readLikeKernel(reading, narrow, narrow, 3<<19)

			opened, err := s.writer.Open(bg, s.ino, vfs.OpenMode{Write: true})
			must(s.t, err)
			must(s.t, change(s, opened.Handle))
			must(s.t, s.writer.Flush(bg, opened.Handle))

			close(s.kernel.startGate)
			synctest.Wait()
			pushed := s.kernel.takePages()
			s.checkPushedPages(pushed)
			if len(pushed) == 0 {
				s.t.Errorf("the unchanged step was not pushed: %v", slices.Sorted(maps.Keys(pushed)))
			}
		})
	}
}
