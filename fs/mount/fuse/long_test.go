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

// longNameMount is a guarded mount with a real driver, and with the old file "a". It stands between its file system and
// the driver, and stalls the next call once stallArmed is set. A long name is one with a long cache validity.
type longNameMount struct {
	*coherence.Driver
	t        *testing.T
	server   *Server
	remoteFS *vfs.FS // its changes cause no notifies
	oldFile  meta.Ino

	expiries         atomic.Int32
	stallArmed       atomic.Bool
	stalled, proceed chan struct{}
}

// driverStartIndex is the first index of the driver. It is above those of all views, so no listing waits for it.
const driverStartIndex = 1000

// expiryCountingConn counts the expiries of all names.
type expiryCountingConn struct {
	kernelConn
	expiries *atomic.Int32
}

func (c expiryCountingConn) ExpireNames() error {
	c.expiries.Add(1)
	return c.kernelConn.ExpireNames()
}

func newLongNameMount(t *testing.T, opts Options) *longNameMount {
	mounttest.NeedFUSE(t)
	d := fstest.NewDrive(t, vfs.Options{})
	m := &longNameMount{t: t, remoteFS: d.FS, stalled: make(chan struct{}), proceed: make(chan struct{})}
	m.oldFile = m.backdate(writeFile(t, d.FS, "a", "x"))

	var fs *vfs.FS
	m.Driver = coherence.NewDriver(driverStartIndex, coherence.Options{
		Session: 1,
		Views:   func(uint64) (meta.View, error) { return d.Meta.At(0) },
		Acked:   func(lease.LogIndexSet) {},
		Rejoin:  func() {},
		Now:     clock.Boot,
		Open: func() []meta.Ino {
			return fs.OpenInodes()
		},
	})
	m.Released(lease.NewLogIndexSet(driverStartIndex, nil))
	fs = d.NewPlainFSOn(d.Meta, d.Blocks, m, vfs.Options{})

	opts.Guard = []string{"/proc/self/exe", guardArg}
	opts.wrapConn = func(conn kernelConn) kernelConn { return expiryCountingConn{conn, &m.expiries} }
	s, err := Mount(t.Context(), t.TempDir(), fs, opts)
	m.must(err)
	m.server = s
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

func (m *longNameMount) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// Hold stalls changes of names, for which the kernel has locked the directory.
func (m *longNameMount) Hold(exclusive bool, dirs ...meta.Ino) func() {
	release := m.Driver.Hold(exclusive, dirs...)
	if exclusive {
		m.stallIfArmed(m.t.Context())
	}
	return release
}

// Read stalls reads of the old file.
func (m *longNameMount) Read(
	ctx context.Context, o coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	if o == coherence.Bytes(m.oldFile) {
		m.stallIfArmed(ctx)
	}
	return m.Driver.Read(ctx, o, fn)
}

func (m *longNameMount) stallIfArmed(ctx context.Context) {
	if m.stallArmed.Swap(false) {
		close(m.stalled)
		select {
		case <-m.proceed:
		case <-ctx.Done():
		}
	}
}

// startStalledCall starts a call, and keeps it waiting in the daemon until finish is called.
func (m *longNameMount) startStalledCall(call func()) (finish func()) {
	m.stallArmed.Store(true)
	var calling sync.WaitGroup
	calling.Go(call)
	<-m.stalled
	return sync.OnceFunc(func() {
		close(m.proceed)
		calling.Wait()
	})
}

// backdate makes an inode old.
func (m *longNameMount) backdate(ino meta.Ino) meta.Ino {
	_, err := m.remoteFS.Setattr(m.t.Context(), ino, meta.SetAttr{Mask: meta.SetCtime, Ctime: 1, Time: 1})
	m.must(err)
	return ino
}

func (m *longNameMount) path(name string) string { return filepath.Join(m.server.Point(), name) }
func (m *longNameMount) stat(name string) error  { return unix.Lstat(m.path(name), new(unix.Stat_t)) }
func (m *longNameMount) hasLongNameMark() bool   { return m.server.raw.refs.longNames.Has(m.oldFile) }

func (m *longNameMount) open(name string, flags int) (fd int) {
	fd, err := unix.Open(m.path(name), flags|unix.O_CLOEXEC, 0)
	m.must(err)
	return fd
}

// waitForLongName looks the old file up until its name has the long cache validity.
func (m *longNameMount) waitForLongName() {
	waitUntil(m.t, "the long name", func() bool { return m.stat("a") == nil && m.hasLongNameMark() })
}

// countRequests counts the requests of one kind that action causes, after the short names have timed out.
func (m *longNameMount) countRequests(kind string, action func()) uint64 {
	count := func() uint64 {
		for _, k := range m.server.RequestStats().Kinds {
			if k.Name == kind {
				return k.Count()
			}
		}
		return 0
	}

	time.Sleep(coherence.NameValidity + coherence.DeliverySlack)
	before := count()
	action()
	return count() - before
}

func (m *longNameMount) hasLongValidity(name string) bool {
	return m.countRequests("lookup", func() { _ = m.stat(name) }) == 0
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

// listRoot lists the root, and waits until the daemon has closed it.
func (m *longNameMount) listRoot() {
	fd := m.open("", unix.O_DIRECTORY)
	for n := 1; n > 0; {
		n, _ = unix.Getdents(fd, make([]byte, 4096))
	}
	unix.Close(fd)
	waitUntil(m.t, "the close", func() bool { return len(m.server.raw.fs.OpenInodes()) == 0 })
}

func TestOnlyOldClosedFilesGetLongNameValidity(t *testing.T) {
	m := newLongNameMount(t, Options{})
	ctx := t.Context()
	writeFile(t, m.remoteFS, "young", "x")
	linked, err := m.remoteFS.Link(ctx, writeFile(t, m.remoteFS, "first", "x"), meta.Root, "linked", nil)
	m.must(err)
	m.backdate(linked.Inode.Ino)
	symlink, err := m.remoteFS.Symlink(ctx, fstest.CurrentUser, meta.Root, "symlink", "a", nil)
	m.must(err)
	m.backdate(symlink.Inode.Ino)
	openIno := writeFile(t, m.remoteFS, "open", "x")
	defer unix.Close(m.open("open", 0))
	m.backdate(openIno)

	m.waitForLongName()
	if !isCached(func() bool { return m.hasLongValidity("a") }) {
		t.Error("the old file is looked up again")
	}

	for _, name := range []string{"young", "linked", "symlink", "open", "absent"} {
		_ = m.stat(name)
		marked := m.server.raw.refs.longNames.All()
		if slices.ContainsFunc(marked, func(ino meta.Ino) bool { return ino != m.oldFile }) || m.hasLongValidity(name) {
			t.Fatalf("%q is a long name; the marked files are %v", name, marked)
		}
	}
}

func TestListingOfOnlyLongNamesStaysCached(t *testing.T) {
	m := newLongNameMount(t, Options{})
	m.listRoot()
	if m.hasLongNameMark() || m.countRequests("readdirplus", m.listRoot) == 0 {
		t.Error("a listing alone is cached for long")
	}

	m.waitForLongName()
	isLongAfterListing := func() bool {
		m.listRoot()
		return m.hasLongValidity("a")
	}
	if !isCached(isLongAfterListing) {
		t.Error("the listing has shortened the name")
	}
	if !isCached(func() bool { return m.countRequests("readdirplus", m.listRoot) == 0 }) {
		t.Error("a listing of long names is not kept")
	}

	writeFile(t, m.remoteFS, "young", "x")
	for range 2 {
		if m.countRequests("readdirplus", m.listRoot) == 0 {
			t.Error("a listing with a new file is kept")
		}
	}
}

// removeInConflict lets the other mount remove the old file while this one locks the directory. No notify can drop the
// name, so a look-up that does not wait for the lock has used it.
func (m *longNameMount) removeInConflict() {
	finish := m.startStalledCall(func() { _ = unix.Mkdir(m.path("dir"), 0o755) })
	defer finish()
	m.must(m.remoteFS.Unlink(m.t.Context(), meta.Root, "a"))
	names := []meta.NameChange{{Dir: meta.Root, Name: "a", Child: m.oldFile}}

	m.Applied(meta.Change{Index: driverStartIndex + 1, Session: 2, Names: names})
	waitUntil(m.t, "the acknowledgement", func() bool { return m.Acked().Has(driverStartIndex + 1) })
	m.Released(m.Acked())

	time.AfterFunc(coherence.NameValidity, finish)
	if err := m.stat("a"); err != unix.ENOENT {
		m.t.Errorf("the stat of a removed name returned %v", err)
	}
}

func TestConflictPrunesALongName(t *testing.T) {
	for range 5 { // on a busy machine the FORGET may be late
		m := newLongNameMount(t, Options{})
		m.waitForLongName()
		m.removeInConflict()
		if m.expiries.Load() == 0 {
			return
		}
	}
	t.Error("all names were expired for an unused file")
}

func TestConflictExpiresALongNameInUse(t *testing.T) {
	m := newLongNameMount(t, Options{})
	m.waitForLongName()
	defer unix.Close(m.open("a", unix.O_PATH))
	m.removeInConflict()
}

func TestOpenFileLosesItsLongName(t *testing.T) {
	m := newLongNameMount(t, Options{})
	m.waitForLongName()
	m.must(os.Rename(m.path("a"), m.path("b")))
	defer unix.Close(m.open("b", 0))
	waitUntil(t, "the end of the mark", func() bool { return !m.hasLongNameMark() })
	if m.hasLongValidity("b") || m.expiries.Load() > 0 {
		t.Error("the name is still long, or all names were expired")
	}
}

// The reply with the long name may be waiting for the page of the read.
func TestStuckReadPreventsShorteningALongName(t *testing.T) {
	m := newLongNameMount(t, Options{})
	fd := m.open("a", 0)
	defer unix.Close(fd)

	finish := m.startStalledCall(func() { _, _ = unix.Read(fd, make([]byte, 1)) })
	defer finish()
	waitUntil(t, "the read", func() bool { return len(m.server.raw.waitingRequests.all()) > 0 })
	time.Sleep(settleTime)

	if m.server.ShortenName(meta.NameChange{Dir: meta.Root, Name: "a", Child: m.oldFile}) {
		t.Error("the name counts as ended")
	}
}

func TestLockWaitDoesNotKeepALongName(t *testing.T) {
	skipUnlessAbortable(t)
	m := newLongNameMount(t, Options{})
	m.waitForLongName()

	holder, waiter := m.open("a", 0), m.open("a", 0)
	defer unix.Close(waiter)
	var waiting sync.WaitGroup
	defer waiting.Wait()
	defer unix.Close(holder)
	defer m.server.Unmount() // ends the wait, because this mount hears of no unlock

	m.must(unix.Flock(holder, unix.LOCK_EX))
	waiting.Go(func() { _ = unix.Flock(waiter, unix.LOCK_EX) })
	waitUntil(t, "the end of the mark", func() bool { return !m.hasLongNameMark() })
}

func TestSquashedRootLosesTheLongNamesOfAClosedDirectory(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers)
	for _, inUse := range []bool{false, true} {
		m := newLongNameMount(t, Options{Squash: func() bool { return true }})
		m.waitForLongName()
		if inUse {
			defer unix.Close(m.open("a", unix.O_PATH))
		}

		_, err := m.remoteFS.Setattr(t.Context(), meta.Root, meta.SetAttr{Mask: meta.SetMode, Mode: 0o700})
		m.must(cmp.Or(err, m.server.InvalInode(meta.Root, -1, 0)))
		if inUse {
			waitUntil(t, "the refusal", func() bool { return m.stat("a") == unix.EACCES })
		} else if err := m.stat("a"); err != unix.EACCES {
			t.Errorf("the stat returned %v", err)
		}
	}
}
