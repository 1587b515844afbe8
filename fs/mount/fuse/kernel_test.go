//go:build linux

package fuse

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/coherence"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/fs/vfs"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// TestFaultKindsMapToErrnos checks the whole table. Kinds without an entry are EIO.
func TestFaultKindsMapToErrnos(t *testing.T) {
	want := map[fault.Kind]syscall.Errno{
		fault.Invalid: syscall.EINVAL, fault.NotExist: syscall.ENOENT, fault.Exist: syscall.EEXIST,
		fault.NotDir: syscall.ENOTDIR, fault.IsDir: syscall.EISDIR, fault.NotEmpty: syscall.ENOTEMPTY,
		fault.NameTooLong: syscall.ENAMETOOLONG, fault.TooBig: syscall.EFBIG, fault.NoSpace: syscall.ENOSPC,
		fault.Permission: syscall.EACCES, fault.ReadOnly: syscall.EROFS, fault.Stale: syscall.ESTALE,
		fault.Busy: syscall.EBUSY, fault.Unsupported: syscall.EOPNOTSUPP, fault.Canceled: syscall.EINTR,
		fault.Quota: syscall.EDQUOT, fault.TooManyLinks: syscall.EMLINK, fault.Cross: syscall.EXDEV,
		fault.Loop: syscall.EINVAL, fault.Refused: syscall.EPERM,
		fault.Locked: syscall.EAGAIN, fault.Deadlock: syscall.EDEADLK, fault.TooManyLocks: syscall.ENOLCK,
	}

	for k := fault.Other; k <= fault.TooManyLocks; k++ {
		errno, known := want[k]
		if !known {
			errno = syscall.EIO
		}
		if got := toStatus(fault.New("x", k, "")); got != fuse.Status(errno) {
			t.Errorf("%v is %v, want %v", k, got, errno)
		}
	}

	if toStatus(nil) != fuse.OK || toStatus(errors.New("other")) != fuse.EIO {
		t.Error("no error, or an error without a kind, has the wrong status")
	}
}

// cachingCoherence is a Coherence with a validity of one minute for everything, so that the kernel asks again only
// after a notify.
type cachingCoherence struct{ coherencetest.SingleMount }

func (c cachingCoherence) Read(
	ctx context.Context, o coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	_, err := c.SingleMount.Read(ctx, o, fn)
	return time.Minute, err
}

// mountCached mounts a drive whose kernel caches all replies. It also returns a second file system on the same metadata
// and blocks. The kernel does not notice its changes.
func mountCached(t *testing.T, opts Options) (*Server, *vfs.FS) {
	return mountCachedWithClock(t, opts, nil)
}

// mountCachedWithClock is mountCached with another clock for the daemon.
func mountCachedWithClock(t *testing.T, opts Options, boot func() time.Duration) (*Server, *vfs.FS) {
	s, d := mountDriveWith(t, opts, func(d *fstest.Drive) {
		d.FS = d.NewPlainFSOn(d.Meta, d.Blocks, cachingCoherence{coherencetest.SingleMount{Store: d.Meta}},
			vfs.Options{Boot: boot})
	})
	return s, d.NewPlainFS(vfs.Options{})
}

// writeFile creates a file that the kernel does not know of.
func writeFile(t *testing.T, fs *vfs.FS, name, data string) meta.Ino {
	t.Helper()
	tree := fstest.Paths(fs)
	f, err := tree.Open(name, fstest.CreateOrTruncate)
	if err == nil {
		_, err = f.WriteAt([]byte(data), 0)
		err = errors.Join(err, f.Close())
	}
	st, statErr := tree.Stat(name)
	if err = errors.Join(err, statErr); err != nil {
		t.Fatal(err)
	}
	fs.FlushAll(context.Background())
	return meta.Ino(st.Ino)
}

// The kernel caches attributes and pages until a notify drops them.
func TestInvalInodeDropsCachedAttributesAndPages(t *testing.T) {
	s, remoteFS := mountCached(t, Options{})
	ino := writeFile(t, remoteFS, "f", "old")
	path := filepath.Join(s.Point(), "f")
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	statAndRead := func() (int64, string) {
		fi, err := os.Stat(path)
		p := make([]byte, 10)
		n, _ := f.ReadAt(p, 0)
		if err != nil {
			t.Fatal(err)
		}
		return fi.Size(), string(p[:n])
	}

	statAndRead()
	statAndRead() // reading pages has made the kernel distrust the access time
	writeFile(t, remoteFS, "f", "newer")
	if size, data := statAndRead(); size != 3 || data != "old" {
		t.Fatalf("the kernel cached nothing: %d, %q", size, data)
	}

	if err := s.InvalInode(ino, 0, 0); err != nil {
		t.Fatal(err)
	}
	if size, data := statAndRead(); size != 5 || data != "newer" {
		t.Fatalf("after the notify: %d, %q", size, data)
	}

	if err := s.InvalInode(123456, 0, 0); err != nil {
		t.Fatalf("unknown inode: %v", err)
	}
}

// Opening a file again finds its pages in the kernel's cache until they are invalidated.
func TestReopenKeepsCachedPagesUntilInvalidation(t *testing.T) {
	s, remoteFS := mountCached(t, Options{})
	ino := writeFile(t, remoteFS, "f", "old")
	path := filepath.Join(s.Point(), "f")

	readContent := func() string {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}

	readContent()
	readContent() // reading pages has made the kernel distrust the access time
	writeFile(t, remoteFS, "f", "new")
	if got := readContent(); got != "old" {
		t.Fatalf("the kernel cached nothing: %q", got)
	}

	if err := s.InvalInode(ino, 0, 0); err != nil {
		t.Fatal(err)
	}
	if got := readContent(); got != "new" {
		t.Fatalf("after the notify: %q", got)
	}
}

// stallingCoherence is cachingCoherence, but holds back one answer about one object after the state was read.
type stallingCoherence struct {
	cachingCoherence
	target    chan coherence.CachedObject // the object; received once
	stateRead chan struct{}               // closed when the state has been read
	release   chan struct{}               // close it to release the answer
}

func (s *stallingCoherence) Read(
	ctx context.Context, o coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	validity, err := s.cachingCoherence.Read(ctx, o, fn)
	select {
	case target := <-s.target:
		if target != o {
			s.target <- target
			break
		}
		close(s.stateRead)
		<-s.release
	default:
	}
	return validity, err
}

// A notify does not return before the kernel has taken an earlier reply that is in flight. Then it drops that reply's
// content.
func TestInvalInodeWaitsForReplyInFlight(t *testing.T) {
	staller := &stallingCoherence{
		target:    make(chan coherence.CachedObject, 1),
		stateRead: make(chan struct{}),
		release:   make(chan struct{}),
	}
	s, d := mountDriveWith(t, Options{}, func(d *fstest.Drive) {
		staller.cachingCoherence = cachingCoherence{coherencetest.SingleMount{Store: d.Meta}}
		d.FS = d.NewPlainFSOn(d.Meta, d.Blocks, staller, vfs.Options{})
	})

	remoteFS := d.NewPlainFS(vfs.Options{})
	ino := writeFile(t, remoteFS, "f", "old")
	path := filepath.Join(s.Point(), "f")

	staller.target <- coherence.Attr(ino)
	statResult, notifyResult := make(chan error, 1), make(chan error, 1)
	go func() { _, err := os.Stat(path); statResult <- err }()
	<-staller.stateRead

	writeFile(t, remoteFS, "f", "newer")
	go func() { notifyResult <- s.InvalInode(ino, -1, 0) }()
	select {
	case <-notifyResult:
		t.Error("the notify returned before the reply was sent")
	case <-time.After(20 * time.Millisecond):
	}

	close(staller.release)
	if err := errors.Join(<-statResult, <-notifyResult); err != nil {
		t.Fatal(err)
	}
	if fi, err := os.Stat(path); err != nil || fi.Size() != 5 {
		t.Fatalf("the kernel caches state from before the notify: %v, %v", fi, err)
	}
}

// Cached names, and cached absences, are dropped by a notify and by ExpireNames.
func TestInvalEntryAndExpireNamesDropCachedNames(t *testing.T) {
	s, remoteFS := mountCached(t, Options{})
	exists := func(name string) bool {
		_, err := os.Stat(filepath.Join(s.Point(), name))
		return err == nil
	}

	if exists("f") {
		t.Fatal("the file exists too early")
	}
	writeFile(t, remoteFS, "f", "x")
	if exists("f") {
		t.Fatal("the kernel did not cache the absence")
	}

	if err := s.InvalEntry(meta.Root, "f"); err != nil {
		t.Fatal(err)
	}
	if !exists("f") {
		t.Fatal("the name is still absent after the notify")
	}

	if err := s.InvalEntry(meta.Root, "never seen"); err != nil {
		t.Fatalf("unknown name: %v", err)
	}
	if err := s.InvalEntry(meta.Root, meta.Nameless); err != nil { // see coherence.InvalNames
		t.Error(err)
	}

	if !s.CanExpire() {
		t.Skip("the rest needs Linux 6.16")
	}

	if err := remoteFS.Unlink(context.Background(), meta.Root, "f"); err != nil {
		t.Fatal(err)
	}
	if !exists("f") {
		t.Fatal("the kernel did not cache the name")
	}

	if err := s.ExpireNames(); err != nil {
		t.Fatal(err)
	}
	if exists("f") {
		t.Fatal("the name is still there after the names expired")
	}
}

// A mount on a kernel without the notify that expires names reports that.
func TestExpireNamesIsUnsupportedOnOldKernel(t *testing.T) {
	s, _ := mountDrive(t, Options{NoExpiry: true})
	if err := s.ExpireNames(); s.CanExpire() || !errors.Is(err, fault.Unsupported) {
		t.Fatalf("%v, %v", s.CanExpire(), err)
	}
}

// FORGET requests shrink the inode table.
func TestForgetShrinksTheInodeTable(t *testing.T) {
	s, _ := mountDrive(t, Options{})
	before := s.InodeCount()

	for i := range 50 {
		path := filepath.Join(s.Point(), "f"+string(rune('A'+i)))
		if err := os.WriteFile(path, nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if n := s.InodeCount(); n < before+50 {
		t.Fatalf("%d inodes after creating 50", n)
	}

	names, err := os.ReadDir(s.Point())
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range names {
		if err := os.Remove(filepath.Join(s.Point(), e.Name())); err != nil {
			t.Fatal(err)
		}
	}
	waitForForgets(t, s, before)
}

// A listing counts one reference for each entry that the kernel got, and none for entries that did not fit.
func TestListedInodesAreForgotten(t *testing.T) {
	s, remoteFS := mountCached(t, Options{})
	before := s.InodeCount()
	for i := range 300 {
		writeFile(t, remoteFS, fmt.Sprintf("%03d%s", i, strings.Repeat("x", i%60)), "")
	}

	var names []os.DirEntry
	for range 3 {
		var err error
		if names, err = os.ReadDir(s.Point()); err != nil || len(names) != 300 {
			t.Fatal(len(names), err)
		}
		for _, e := range names {
			if _, err := e.Info(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if n := s.InodeCount(); n > before+300 {
		t.Errorf("%d inodes after listing 300, %d before", n, before)
	}

	for _, e := range names {
		if err := os.Remove(filepath.Join(s.Point(), e.Name())); err != nil {
			t.Fatal(err)
		}
	}
	waitForForgets(t, s, before)
}

// waitForForgets waits until the table has no more inodes than before. FORGET requests come after the unlinks return.
// The reply to a statfs that is queued after them proves that they were read.
func waitForForgets(t *testing.T, s *Server, before int) {
	t.Helper()
	for range 1000 {
		var st unix.Statfs_t
		if err := unix.Statfs(s.Point(), &st); err != nil {
			t.Fatal(err)
		}
		if s.InodeCount() <= before {
			return
		}
	}
	t.Fatalf("%d inodes are left, want %d", s.InodeCount(), before)
}

// A point that is mounted already is refused.
func TestMountRefusesAnOccupiedMountPoint(t *testing.T) {
	s, d := mountDrive(t, Options{})
	if _, err := Mount(context.Background(), s.Point(), d.FS, Options{}); !errors.Is(err, fault.Busy) {
		t.Fatalf("mounted twice: %v", err)
	}
}

// The mount of a dead daemon is replaced. If root does that, programs never see the directory below it meanwhile. An
// unprivileged user is told of files that were written there. A live mount is not taken for dead.
func TestDeadMountIsDetectedAndReplaced(t *testing.T) {
	s, _ := mountDrive(t, Options{})
	if dead, err := mount.IsDead(s.Point(), Subtype); dead || err != nil {
		t.Fatalf("a living mount: %v, %v", dead, err)
	}

	point := t.TempDir()
	attachAndDie := func(attach func(string, mount.AttachOptions) (int, error)) {
		t.Helper()
		fd, err := attach(point, mount.AttachOptions{Source: "dead", Subtype: Subtype, MaxRead: requestBytesMax})
		if err != nil {
			t.Fatal(err)
		}
		unix.Close(fd) // the daemon dies
		if dead, err := mount.IsDead(point, Subtype); !dead || err != nil {
			t.Fatalf("a dead mount: %v, %v", dead, err)
		}
	}

	attachAndDie(mount.Attach)
	t.Cleanup(func() { _ = mount.Detach(point, true) })

	stop := make(chan struct{})
	var prober sync.WaitGroup
	wroteBelow := false
	prober.Go(func() {
		for !wroteBelow {
			select {
			case <-stop:
				return
			default:
			}
			wroteBelow = os.Symlink("anywhere", filepath.Join(point, "beneath")) == nil
		}
	})

	var reportedFiles string
	replaceMount := func(point string, opts mount.AttachOptions) (fd int, err error) {
		fd, below, err := mount.Replace(point, nil, opts)
		defer below.Close()
		reportedFiles, _ = below.HiddenFilesProblem()
		return fd, err
	}
	for range 100 {
		attachAndDie(replaceMount)
	}

	close(stop)
	prober.Wait()
	attachAndDie(replaceMount) // the call may have ended after the last one
	if (wroteBelow && os.Geteuid() == 0) || wroteBelow != (len(reportedFiles) > 0) {
		t.Errorf("a program saw the directory below the mount: %v; reported: %q", wroteBelow, reportedFiles)
	}

	table, err := mount.Table()
	if err != nil {
		t.Fatal(err)
	}

	stacked := 0
	for _, entry := range table {
		if entry.Point == point {
			stacked++
		}
	}
	if stacked != 1 {
		t.Errorf("%d mounts are stacked", stacked)
	}
}

// A program that stays inside the mount does not keep the daemon from ending.
func TestUnmountSucceedsDespiteOpenFile(t *testing.T) {
	s, _ := mountDrive(t, Options{})
	f, err := os.Create(filepath.Join(s.Point(), "f"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	if err := s.Unmount(); err != nil {
		t.Fatal(err)
	}

	if _, err := f.Write([]byte("x")); err == nil {
		t.Fatal("a write after the end of the mount succeeded")
	}
}

// Opening a file shows all bytes that others had appended before, even if they go on appending. The kernel ignores a
// reply with attributes that the next notify overtakes, and would use its old size.
func TestOpenSeesAllEarlierRemoteAppends(t *testing.T) {
	s, remoteFS := mountCached(t, Options{})
	if !s.raw.canMapDirect {
		t.Skip("needs Linux 6.6, to map files that are read with direct I/O")
	}

	ino := writeFile(t, remoteFS, "log", "x")
	f, err := fstest.Paths(remoteFS).Open("log", fstest.Flags{Write: true})
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	size := testenv.ByTier[int64](600, 3000, 3000)
	var notifiedSize atomic.Int64 // bytes of which every kernel got a notify
	var writing sync.WaitGroup
	writing.Go(func() {
		for end := int64(1); end < size; end++ {
			if _, err := f.WriteAt([]byte("x"), end); err != nil {
				t.Error(err)
				return
			}
			remoteFS.FlushAll(context.Background())
			if err := s.InvalInode(ino, 0, 0); err != nil {
				t.Error(err)
				return
			}
			notifiedSize.Store(end + 1)
		}
	})
	defer writing.Wait()

	for wantSize := int64(0); wantSize < size && !t.Failed(); {
		wantSize = notifiedSize.Load()
		if b, err := os.ReadFile(filepath.Join(s.Point(), "log")); err != nil || int64(len(b)) < wantSize {
			t.Fatalf("%d bytes, want the %d from before the open: %v", len(b), wantSize, err)
		}
	}
}
