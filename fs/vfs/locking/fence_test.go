package locking_test

import (
	"context"
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/mount/ledger"
	"dfs/fs/trash/origin"
	"dfs/fs/vfs"
	"dfs/fs/vfs/locking"
	"dfs/fs/vfs/vfstest"
	"dfs/net/fault"
)

type callerContext struct {
	context.Context
	thread uint32
}

func (c callerContext) Thread() uint32 { return c.thread }

var lockHolder, bystander = callerContext{bg, uint32(os.Getpid())}, callerContext{bg, 1 << 30}

// fenceFixture is two mounts. On A, lockHolder has locked db/LOCK.
type fenceFixture struct {
	*vfstest.MountPair
	t                 *testing.T
	memory            []byte
	db, sub           meta.Ino
	lock              vfs.Handle
	reusedPID         uint32                   // another process has got this number
	opsBeforeHook     int                      // ops that pass before onNextOp is called
	onNextOp          func()                   // ends the session of the next op
	loggedLocks       map[meta.Ino][]lock.Lock // at the next reload
	sessionEndIndex   uint64                   // the index at which the session of A has ended
	reportedProcesses []origin.Process
	queued            meta.Inode // the newest view of A shows this, as if it had a queued commit
}

// queueStore lays one inode over the newest state.
type queueStore struct {
	*metatest.Local
	queued *meta.Inode
}

func (s queueStore) At(index uint64) (meta.View, error) {
	v, err := s.Local.At(index)
	if err != nil || index != 0 {
		return v, err
	}
	return queueView{v, *s.queued}, nil
}

type queueView struct {
	meta.View
	queued meta.Inode
}

func (v queueView) Stat(ino meta.Ino) (meta.Inode, error) {
	if ino == v.queued.Ino {
		return v.queued, nil
	}
	return v.View.Stat(ino)
}

func (m *fenceFixture) HasOpen(uint32, uint64) (open, known bool) { return false, false }
func (m *fenceFixture) SessionEnd(uint64) (uint64, bool, error)   { return m.sessionEndIndex, true, nil }
func (m *fenceFixture) CanReclaim() bool                          { return true }
func (m *fenceFixture) Released(context.Context, uint64) error    { return nil }

func (m *fenceFixture) StartTime(process uint32) time.Duration {
	if process == m.reusedPID {
		return 1 << 62
	}
	return 0
}

func (m *fenceFixture) ApplyUnreleased(ctx context.Context, op meta.Op) (meta.Result, error) {
	return m.MetaA.Apply(ctx, op)
}

func (m *fenceFixture) ApplyUnder(ctx context.Context, _ uint64, op meta.Op) (meta.Result, error) {
	if m.opsBeforeHook > 0 {
		m.opsBeforeHook--
	} else if end := m.onNextOp; end != nil {
		m.onNextOp = nil
		end()
		return meta.Result{}, fault.Conflict
	}
	return m.MetaA.Apply(ctx, op)
}

func newFenceFixture(t *testing.T, exclusive bool) *fenceFixture {
	m := &fenceFixture{MountPair: vfstest.NewMountPair(t), t: t, memory: make([]byte, ledger.SizeFor(300))}
	_, err := m.MetaA.Propose(state.Encode(state.RaiseFormatLevel{Level: level.Newest}))
	must(t, err)
	ledger.New(m.memory, ledger.MountTerms{})
	m.reload()
	m.db = m.mkdir(meta.Root, "db")
	m.sub = m.mkdir(m.db, "sub")
	must(t, m.saveFile(m.A, lockHolder, m.db, "data", false))
	_, m.lock = m.open(m.db, "LOCK")

	must(t, m.A.Locks().Lock(lockHolder, m.lock, rangeLock(1, 5, 6, exclusive), false, nil))
	return m
}

func (m *fenceFixture) reload() {
	m.memory = slices.Clone(m.memory)
	store := queueStore{m.MetaA, &m.queued}
	m.A = fstest.NewFS(m.MetaA.Machine(), store, m.Blocks, coherencetest.SingleMount{Store: m.MetaA},
		vfs.Options{Session: m.MetaA.Session(), Ledger: ledger.Open(m.memory), Proposer: m, Locks: locking.Options{
			Processes:    m,
			History:      m,
			FenceRefused: func(p origin.Process, _ meta.Ino) { m.reportedProcesses = append(m.reportedProcesses, p) },
		}})
	m.A.OpenPagesDropped()
	m.A.Locks().Recover(m.loggedLocks)
}

func (m *fenceFixture) mountAnew() {
	ended := ledger.Open(m.memory)
	m.memory = make([]byte, len(m.memory))
	vfs.CarryOverLedger(ended, ledger.New(m.memory, ledger.MountTerms{}))
	m.reload()
}

func (m *fenceFixture) mkdir(dir meta.Ino, name string) meta.Ino {
	e, err := m.A.Mkdir(lockHolder, vfs.Caller{}, dir, name, 0o755, nil)
	must(m.t, err)
	return e.Inode.Ino
}

func (m *fenceFixture) open(dir meta.Ino, name string) (meta.Ino, vfs.Handle) {
	mode := vfs.OpenMode{Read: true, Write: true, PID: lockHolder.thread}
	e, o, err := m.A.Create(lockHolder, vfs.Caller{}, dir, name, 0o644, mode, nil)
	must(m.t, err)
	return e.Inode.Ino, o.Handle
}

func (m *fenceFixture) saveFile(fs *vfs.FS, ctx context.Context, dir meta.Ino, name string, excl bool) error {
	mode := vfs.OpenMode{Write: true, Trunc: true, Excl: excl}
	var o vfs.OpenResult
	e, err := fs.Lookup(ctx, dir, name, nil)
	must(m.t, err)
	if e.Inode.Ino != 0 {
		o, err = fs.Open(ctx, e.Inode.Ino, mode)
	} else {
		_, o, err = fs.Create(ctx, vfs.Caller{}, dir, name, 0o644, mode, nil)
	}
	if err != nil {
		return err
	}

	defer fs.Release(o.Handle)
	_, err = fs.Write(ctx, o.Handle, 0, []byte("saved"), false)
	return errors.Join(err, fs.Flush(ctx, o.Handle))
}

func TestFenceRefusesEveryChangeOfItsDirectory(t *testing.T) {
	m := newFenceFixture(t, true)
	ino, h := m.open(m.db, "data")
	must(t, m.saveFile(m.A, lockHolder, meta.Root, "outside", false))

	m.A.Locks().RevokeAll()
	m.reload()
	f := m.A
	c := vfs.Caller{}

	for i, err := range []error{
		m.saveFile(f, lockHolder, m.db, "new", false),
		errorOf(f.Open(lockHolder, ino, readWrite)),
		errorOf(f.Write(lockHolder, h, 0, []byte("x"), false)),
		errorOf(f.CopyRange(lockHolder, h, 0, h, 3, 1, false)),
		f.Fallocate(lockHolder, h, vfs.Allocate, 0, 9, false, false),
		errorOf(f.Setattr(lockHolder, ino, meta.SetAttr{Mask: meta.SetSize})),
		f.Setxattr(lockHolder, c, ino, meta.SetXattr{Name: "user.a"}),
		errorOf(f.Mkdir(lockHolder, c, m.db, "new", 0o755, nil)),
		errorOf(f.Link(lockHolder, ino, m.db, "new", nil)),
		f.Unlink(lockHolder, m.db, "data"),
		f.Rmdir(lockHolder, m.db, "sub"),
		f.Rename(lockHolder, m.db, "data", meta.Root, "new", 0),
		f.Rename(lockHolder, meta.Root, "outside", m.db, "new", 0),
		f.Rename(lockHolder, meta.Root, "db", meta.Root, "new", 0),
		errorOf(f.WriteMapped(bg, h, 0, []byte("x"), false)),
	} {
		if !errors.Is(err, fault.Ended) {
			t.Errorf("call %d: %v", i, err)
		}
	}

	must(t, m.saveFile(f, lockHolder, meta.Root, "outside", false))
	must(t, m.saveFile(f, bystander, m.db, "other", false))
	must(t, m.saveFile(f, bg, m.db, "other", false))

	f.Release(m.lock)
	must(t, f.Unlink(lockHolder, m.db, "data"))
	if l := ledger.Open(m.memory); l.Any(ledger.Fence) || l.Any(ledger.FenceNote) {
		t.Error("the ledger still has the fence")
	}
}

func TestFenceFollowsEachKindOfLoss(t *testing.T) {
	for name, lose := range map[string]func(*fenceFixture){
		"during the call":  func(m *fenceFixture) { m.onNextOp = m.A.Locks().RevokeAll },
		"with the mount":   (*fenceFixture).mountAnew,
		"before the mount": func(m *fenceFixture) { m.A.Locks().RevokeAll(); m.mountAnew(); m.mountAnew() },
		"with the locked file": func(m *fenceFixture) {
			must(t, m.B.Unlink(bg, m.db, "LOCK"))
			m.A.Locks().RevokeAll()
		},
		"of bytes": func(m *fenceFixture) { m.A.WriteMapped(bg, m.lock, meta.SizeMax, []byte("x"), false) },
	} {
		t.Log(name)
		m := newFenceFixture(t, false)
		lose(m)
		must(t, m.A.Unlink(lockHolder, m.db, "data"))

		m = newFenceFixture(t, true)
		lose(m)
		requireKind(t, m.A.Unlink(lockHolder, m.db, "data"), fault.Ended)
		m.reusedPID = lockHolder.thread
		must(t, m.A.Unlink(lockHolder, m.db, "data"))
	}
}

func TestFenceSparesExclusiveFiles(t *testing.T) {
	m := newFenceFixture(t, true)
	m.A.Locks().RevokeAll()
	must(t, m.saveFile(m.A, lockHolder, m.db, "draft", true))
	must(t, m.saveFile(m.A, bystander, m.db, "theirs", true))
	m.reload()

	requireKind(t, m.A.Rename(lockHolder, m.db, "draft", m.db, "theirs", 0), fault.Ended)
	must(t, m.A.Rename(lockHolder, m.db, "draft", m.db, "copy", 0))
	must(t, m.saveFile(m.A, lockHolder, m.db, "copy", false))
	must(t, m.A.Unlink(lockHolder, m.db, "copy"))

	e, _, err := m.A.Tmpfile(lockHolder, vfs.Caller{}, m.db, 0o644, readWrite, nil)
	must(t, err)
	must(t, errorOf(m.A.Link(lockHolder, e.Inode.Ino, m.db, "upload", nil)))
}

func TestFenceProtectsOnlyChangesOfOthersFurtherDown(t *testing.T) {
	for _, here := range []bool{false, true} {
		m := newFenceFixture(t, true)
		rival := func(name string) {
			must(t, m.saveFile(map[bool]*vfs.FS{true: m.A, false: m.B}[here], bystander, m.sub, name, false))
		}
		rival("old")
		rival("theirs")
		m.A.Locks().RevokeAll()
		rival("theirs")

		for _, name := range []string{"first", "second"} {
			requireKind(t, m.saveFile(m.A, lockHolder, m.sub, "theirs", false), fault.Ended)
			requireKind(t, m.A.Unlink(lockHolder, m.sub, "theirs"), fault.Ended)
			must(t, m.saveFile(m.A, lockHolder, m.sub, "old", false))
			must(t, m.saveFile(m.A, lockHolder, m.mkdir(m.sub, name), "new", false))
			m.reload()
		}

		rival("old")
		requireKind(t, m.saveFile(m.A, lockHolder, m.sub, "old", false), fault.Ended)
		rival("added")
		must(t, m.saveFile(m.A, lockHolder, m.sub, "draft", true))
		requireKind(t, m.A.Rename(lockHolder, m.sub, "first", m.sub, "moved", 0), fault.Ended)
	}
}

// A machine that wakes accepts writes before it knows of the loss.
func TestFenceStopsBufferedWrites(t *testing.T) {
	m := newFenceFixture(t, true)
	ino, near := m.open(m.db, "data")
	_, deep := m.open(m.sub, "data")
	_, removed := m.open(m.db, "log")
	must(t, m.B.Unlink(bg, m.db, "log"))
	for _, h := range []vfs.Handle{near, deep, removed} {
		must(t, errorOf(m.A.Write(lockHolder, h, vfs.AtEnd, []byte("late"), false)))
	}

	m.A.Locks().RevokeAll()
	requireKind(t, m.A.Fsync(lockHolder, near), fault.Ended)
	requireKind(t, m.A.Fsync(lockHolder, removed), fault.Ended)
	must(t, m.A.Fsync(lockHolder, deep))
	must(t, errorOf(m.A.Write(lockHolder, deep, vfs.AtEnd, []byte("more"), false)))

	if got := readContent(t, m.B, ino); got != "saved" {
		t.Errorf("the file has %q", got)
	}
	e, err := m.B.Lookup(bg, m.db, "data.conflict-1", nil)
	must(t, err)
	if e.Inode.Ino == 0 || readContent(t, m.B, e.Inode.Ino) != "late" {
		t.Error("no conflict copy has the bytes")
	}
}

func TestFenceSeesARemovalBehindAQueuedCommit(t *testing.T) {
	m := newFenceFixture(t, true)
	ino, log := m.open(m.db, "log")
	before, err := m.A.Getattr(bg, ino)
	must(t, err)

	must(t, m.B.Unlink(bg, m.db, "log"))
	m.queued = before.Inode
	m.A.Locks().RevokeAll()
	m.queued = meta.Inode{}
	requireKind(t, m.A.Fsync(lockHolder, log), fault.Ended)
	requireKind(t, errorOf(m.A.Write(lockHolder, log, 0, []byte("more"), false)), fault.Ended)
}

func TestFenceNamesItsProcessOnce(t *testing.T) {
	for _, announced := range []bool{false, true} {
		m := newFenceFixture(t, true)
		m.A.Locks().RevokeAll()
		if announced {
			m.reportedProcesses = m.A.Locks().ReportFenced()
		}
		for range 2 {
			requireKind(t, m.A.Unlink(lockHolder, m.db, "data"), fault.Ended)
		}
		if len(m.reportedProcesses) != 1 || m.reportedProcesses[0].ID != lockHolder.thread {
			t.Errorf("announced %v: the events name %v", announced, m.reportedProcesses)
		}
	}
}
