package harness

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// SlowDisk is a LoopDisk with ext4 whose device writes at a chosen rate. Requests queue up in the kernel, as they do
// for an SD card.
type SlowDisk struct {
	*LoopDisk
	Rate atomic.Int64 // bytes a second; 0: no limit; negative: writes hang
}

// NewSlowDisk creates and mounts a SlowDisk. The test's process serves its image through FUSE.
func NewSlowDisk(t testing.TB, size int64) *SlowDisk {
	t.Helper()
	d := &SlowDisk{}
	d.LoopDisk = newServedDisk(t, size, 0, func(i diskImage) fs.InodeEmbedder {
		return &slowImage{diskImage: i, rate: &d.Rate}
	})
	t.Cleanup(func() { d.Rate.Store(0) })
	return d
}

// newServedDisk creates and mounts a LoopDisk with ext4, whose requests go to the result of serve. They have at most
// maxRequest bytes; 0 is the library's default.
func newServedDisk(t testing.TB, size int64, maxRequest int, serve func(diskImage) fs.InodeEmbedder) *LoopDisk {
	t.Helper()
	NeedFUSE(t)
	dir := t.TempDir()
	d := NewLoopDisk(t, "ext4", size)
	d.Unplug(t)
	d.awaitLoopUnused(t)

	file, err := os.OpenFile(d.image, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}

	root := &fs.Inode{}
	syscall.ForkLock.RLock() // the library opens a file in the mount; a child with it would wait for this process
	server, err := fs.Mount(dir, root, &fs.Options{
		MountOptions: fuse.MountOptions{
			DirectMountStrict: true,
			DisableXAttrs:     true,
			MaxWrite:          maxRequest,
			DisableSplice:     true, // a pipe cannot hold the largest replies
		},
		OnAdd: func(ctx context.Context) {
			image := serve(diskImage{file, size})
			root.AddChild("image", root.NewPersistentInode(ctx, image, fs.StableAttr{}), false)
		},
	})
	closeFUSEOnExec()
	syscall.ForkLock.RUnlock()
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		for _, point := range []string{d.Dir, dir} {
			if err := unix.Unmount(point, unix.MNT_DETACH); err != nil {
				t.Error(err)
			}
		}
		go func() { // the sandbox of another test may keep the mounts for a while
			server.Wait()
			file.Close()
		}()
	})

	d.image = filepath.Join(dir, "image")
	d.Plug(t)
	return d
}

// closeFUSEOnExec keeps children from inheriting the library's device. The disk would hang if they outlive the test.
func closeFUSEOnExec() {
	links, _ := filepath.Glob("/proc/self/fd/*")
	for _, link := range links {
		if target, _ := os.Readlink(link); target == "/dev/fuse" {
			fd, _ := strconv.Atoi(filepath.Base(link))
			syscall.CloseOnExec(fd)
		}
	}
}

// diskImage is the file behind a disk that this process serves.
type diskImage struct {
	file *os.File
	size int64
}

func (i diskImage) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Mode = 0o600
	out.Size = uint64(i.size)
	return 0
}

// slowImage is the image of a SlowDisk.
type slowImage struct {
	fs.Inode
	diskImage
	rate *atomic.Int64
}

func (s *slowImage) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, 0, 0
}

func (s *slowImage) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno { return 0 }

func (s *slowImage) Read(_ context.Context, _ fs.FileHandle, p []byte, off int64) (fuse.ReadResult, syscall.Errno) {
	return fuse.ReadResultFd(s.file.Fd(), off, len(p)), 0
}

func (s *slowImage) Write(_ context.Context, _ fs.FileHandle, p []byte, off int64) (uint32, syscall.Errno) {
	for s.rate.Load() < 0 {
		<-time.After(10 * time.Millisecond)
	}
	if rate := s.rate.Load(); rate > 0 {
		<-time.After(time.Duration(len(p)) * time.Second / time.Duration(rate))
	}
	n, err := s.file.WriteAt(p, off)
	return uint32(n), fs.ToErrno(err)
}
