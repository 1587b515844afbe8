//go:build linux

package fuse

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster/lease"
	"dfs/fs/coherence"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/fs/mount/mounttest"
	"dfs/fs/vfs"
	"dfs/net/clock"
	"dfs/net/testenv"
)

// longMount is a guarded mount with a real driver, and with the old file "a". It stands between its file system and the
// driver, and keeps calls waiting while stall is set.
type longMount struct {
	*coherence.Driver
	t     *testing.T
	s     *Server
	other *vfs.FS // its changes cause no notifies
	a     meta.Ino

	expiries         atomic.Int32
	stall            atomic.Bool
	stalled, proceed chan struct{}
}

// longStart is the first index of the driver. It is above those of all views, so no listing waits for it.
const longStart = 1000

// countedLink counts the expiries of all names.
type countedLink struct {
	kernelConn
	expiries *atomic.Int32
}

func (c countedLink) ExpireNames() error {
	c.expiries.Add(1)
	return c.kernelConn.ExpireNames()
}

func mountLong(t *testing.T, opts Options) *longMount {
	mounttest.NeedFUSE(t)
	d := fstest.NewDrive(t, vfs.Options{})
	m := &longMount{t: t, other: d.FS, stalled: make(chan struct{}), proceed: make(chan struct{})}
	m.a = m.age(writeFile(t, d.FS, "a", "x"))

	var fs *vfs.FS
	m.Driver = coherence.NewDriver(longStart, coherence.Options{
		Session: 1, Views: func(uint64) (meta.View, error) { return d.Meta.At(0) },
		Acked: func(lease.LogIndexSet) {}, Rejoin: func() {}, Now: clock.Boot, Open: func() []meta.Ino {
			return fs.OpenInodes()
		},
	})
	m.Released(lease.NewLogIndexSet(longStart, nil))
	fs = d.BareOn(d.Meta, d.Blocks, m, vfs.Options{})

	opts.Guard = []string{"/proc/self/exe", guardArg}
	opts.wrapConn = func(l kernelConn) kernelConn { return countedLink{l, &m.expiries} }
	s, err := Mount(t.Context(), t.TempDir(), fs, opts)
	m.must(err)
	m.s = s
	m.Attach(s, s.CanExpire(), s.Guard())
	m.SetLease(clock.Boot() + time.Hour)

	var running sync.WaitGroup
	running.Go(func() { _ = s.Run(t.Context()) })
	running.Go(func() { _ = m.Run(t.Context()) })
	t.Cleanup(running.Wait)
	if !mount.Device(s.deviceFD).CanPrune() {
		t.Skip("needs Linux 6.18")
	}
	return m
}

func (m *longMount) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// Hold stalls changes of names, for which the kernel has locked the directory.
func (m *longMount) Hold(exclusive bool, dirs ...meta.Ino) func() {
	end := m.Driver.Hold(exclusive, dirs...)
	if exclusive {
		m.wait(m.t.Context())
	}
	return end
}

// Read stalls reads of the old file.
func (m *longMount) Read(
	ctx context.Context, o coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	if o == coherence.Bytes(m.a) {
		m.wait(ctx)
	}
	return m.Driver.Read(ctx, o, fn)
}

func (m *longMount) wait(ctx context.Context) {
	if m.stall.Swap(false) {
		close(m.stalled)
		select {
		case <-m.proceed:
		case <-ctx.Done():
		}
	}
}

// stalling starts a call, and keeps it waiting in the daemon until finish is called.
func (m *longMount) stalling(call func()) (finish func()) {
	m.stall.Store(true)
	var calling sync.WaitGroup
	calling.Go(call)
	<-m.stalled
	return sync.OnceFunc(func() {
		close(m.proceed)
		calling.Wait()
	})
}

// age makes an inode old.
func (m *longMount) age(ino meta.Ino) meta.Ino {
	_, err := m.other.Setattr(m.t.Context(), ino, meta.SetAttr{Mask: meta.SetCtime, Ctime: 1, Time: 1})
	m.must(err)
	return ino
}

func (m *longMount) path(name string) string { return filepath.Join(m.s.Point(), name) }
func (m *longMount) stat(name string) error  { return unix.Lstat(m.path(name), new(unix.Stat_t)) }
func (m *longMount) marked() bool            { return m.s.raw.refs.longNames.Has(m.a) }

func (m *longMount) open(name string, flags int) (fd int) {
	fd, err := unix.Open(m.path(name), flags|unix.O_CLOEXEC, 0)
	m.must(err)
	return fd
}

// lengthen gives the old file its long name.
func (m *longMount) lengthen() {
	until(m.t, "the long name", func() bool { return m.stat("a") == nil && m.marked() })
}

// requests counts the requests of one kind that use causes, after the short names have timed out.
func (m *longMount) requests(kind string, use func()) uint64 {
	count := func() uint64 {
		for _, k := range m.s.RequestStats().Kinds {
			if k.Name == kind {
				return k.Count()
			}
		}
		return 0
	}
	time.Sleep(coherence.NameValidity + coherence.DeliverySlack)
	before := count()
	use()
	return count() - before
}

func (m *longMount) isLong(name string) bool {
	return m.requests("lookup", func() { _ = m.stat(name) }) == 0
}

// isCached reports whether one of a few checks finds something in the kernel's caches. The kernel may reclaim an unused
// name or listing at any time.
func isCached(check func() bool) bool {
	for range 3 {
		if check() {
			return true
		}
	}
	return false
}

// list lists the root, and waits until the daemon has closed it.
func (m *longMount) list() {
	fd := m.open("", unix.O_DIRECTORY)
	for n := 1; n > 0; {
		n, _ = unix.Getdents(fd, make([]byte, 4096))
	}
	unix.Close(fd)
	until(m.t, "the close", func() bool { return len(m.s.raw.fs.OpenInodes()) == 0 })
}

func TestOnlyQuietFilesGetLongNames(t *testing.T) {
	m := mountLong(t, Options{})
	ctx := t.Context()
	writeFile(t, m.other, "young", "x")
	linked, err := m.other.Link(ctx, writeFile(t, m.other, "first", "x"), meta.Root, "linked", nil)
	m.must(err)
	m.age(linked.Inode.Ino)
	symlink, err := m.other.Symlink(ctx, fstest.Me, meta.Root, "symlink", "a", nil)
	m.must(err)
	m.age(symlink.Inode.Ino)
	open := writeFile(t, m.other, "open", "x")
	defer unix.Close(m.open("open", 0))
	m.age(open)

	m.lengthen()
	if !isCached(func() bool { return m.isLong("a") }) {
		t.Error("the old file is looked up again")
	}
	for _, name := range []string{"young", "linked", "symlink", "open", "absent"} {
		_ = m.stat(name)
		marked := m.s.raw.refs.longNames.All()
		if slices.ContainsFunc(marked, func(ino meta.Ino) bool { return ino != m.a }) || m.isLong(name) {
			t.Fatalf("%q is a long name; the marked files are %v", name, marked)
		}
	}
}

func TestListingsAndLongNames(t *testing.T) {
	m := mountLong(t, Options{})
	m.list()
	if m.marked() || m.requests("readdirplus", m.list) == 0 {
		t.Error("a listing alone is cached for long")
	}

	m.lengthen()
	longAfterListing := func() bool {
		m.list()
		return m.isLong("a")
	}
	if !isCached(longAfterListing) {
		t.Error("the listing has shortened the name")
	}
	if !isCached(func() bool { return m.requests("readdirplus", m.list) == 0 }) {
		t.Error("a listing of long names is not kept")
	}

	writeFile(t, m.other, "young", "x")
	for range 2 {
		if m.requests("readdirplus", m.list) == 0 {
			t.Error("a listing with a new file is kept")
		}
	}
}

// removeInConflict lets the other mount remove the old file while this one locks the directory. No notify can drop the
// name, so a look-up that does not wait for the lock has used it.
func (m *longMount) removeInConflict() {
	finish := m.stalling(func() { _ = unix.Mkdir(m.path("dir"), 0o755) })
	defer finish()
	m.must(m.other.Unlink(m.t.Context(), meta.Root, "a"))
	names := []meta.NameChange{{Dir: meta.Root, Name: "a", Child: m.a}}
	m.Applied(meta.Change{Index: longStart + 1, Session: 2, Names: names})
	until(m.t, "the acknowledgement", func() bool { return m.Acked().Has(longStart + 1) })
	m.Released(m.Acked())
	time.AfterFunc(coherence.NameValidity, finish)
	if err := m.stat("a"); err != unix.ENOENT {
		m.t.Errorf("the stat of a removed name returned %v", err)
	}
}

func TestConflictPrunesALongName(t *testing.T) {
	for range 5 { // on a busy machine the FORGET may be late
		m := mountLong(t, Options{})
		m.lengthen()
		m.removeInConflict()
		if m.expiries.Load() == 0 {
			return
		}
	}
	t.Error("all names were expired for an unused file")
}

func TestConflictExpiresALongNameInUse(t *testing.T) {
	m := mountLong(t, Options{})
	m.lengthen()
	defer unix.Close(m.open("a", unix.O_PATH))
	m.removeInConflict()
}

func TestOpenFileLosesItsLongName(t *testing.T) {
	m := mountLong(t, Options{})
	m.lengthen()
	m.must(os.Rename(m.path("a"), m.path("b")))
	defer unix.Close(m.open("b", 0))
	until(t, "the end of the mark", func() bool { return !m.marked() })
	if m.isLong("b") || m.expiries.Load() > 0 {
		t.Error("the name is still long, or all names were expired")
	}
}

// The reply with the long name may be waiting for the page of the read.
func TestStuckReadKeepsTheMark(t *testing.T) {
	m := mountLong(t, Options{})
	fd := m.open("a", 0)
	defer unix.Close(fd)
	finish := m.stalling(func() { _, _ = unix.Read(fd, make([]byte, 1)) })
	defer finish()
	until(t, "the read", func() bool { return len(m.s.raw.waitingRequests.all()) > 0 })
	time.Sleep(settleTime)
	if m.s.ShortenName(meta.NameChange{Dir: meta.Root, Name: "a", Child: m.a}) {
		t.Error("the name counts as ended")
	}
}

func TestWaitForALockDoesNotKeepTheMark(t *testing.T) {
	needsAbort(t)
	m := mountLong(t, Options{})
	m.lengthen()

	holder, waiter := m.open("a", 0), m.open("a", 0)
	defer unix.Close(waiter)
	var waiting sync.WaitGroup
	defer waiting.Wait()
	defer unix.Close(holder)
	defer m.s.Unmount() // ends the wait, because this mount hears of no unlock

	m.must(unix.Flock(holder, unix.LOCK_EX))
	waiting.Go(func() { _ = unix.Flock(waiter, unix.LOCK_EX) })
	until(t, "the end of the mark", func() bool { return !m.marked() })
}

func TestSquashedRootLosesTheLongNamesOfAClosedDirectory(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers)
	for _, inUse := range []bool{false, true} {
		m := mountLong(t, Options{Squash: func() bool { return true }})
		m.lengthen()
		if inUse {
			defer unix.Close(m.open("a", unix.O_PATH))
		}
		_, err := m.other.Setattr(t.Context(), meta.Root, meta.SetAttr{Mask: meta.SetMode, Mode: 0o700})
		m.must(cmp.Or(err, m.s.InvalInode(meta.Root, -1, 0)))
		if inUse {
			until(t, "the refusal", func() bool { return m.stat("a") == unix.EACCES })
		} else if err := m.stat("a"); err != unix.EACCES {
			t.Errorf("the stat returned %v", err)
		}
	}
}
