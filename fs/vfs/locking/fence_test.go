package locking_test

import (
	"context"
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/ledger"
	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/vfs"
	"dfs/fs/vfs/locking"
	"dfs/fs/vfs/vfstest"
	"dfs/net/fault"
	"dfs/net/procstat"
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
	reportedProcesses []procstat.Process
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

func (f *fenceFixture) HasOpen(uint32, uint64) (open, known bool) { return false, false }
func (f *fenceFixture) HasFlock(uint32, uint64) bool              { return false }
func (f *fenceFixture) ProvesUnlocked(uint64, func() int) bool    { return false }
func (f *fenceFixture) SessionEnd(uint64) (uint64, bool, error)   { return f.sessionEndIndex, true, nil }
func (f *fenceFixture) CanReclaim() bool                          { return true }
func (f *fenceFixture) Released(context.Context, uint64) error    { return nil }

func (f *fenceFixture) StartTime(process uint32) time.Duration {
	if process == f.reusedPID {
		return 1 << 62
	}
	return 0
}

func (f *fenceFixture) ApplyUnreleased(ctx context.Context, op meta.Op) (meta.Result, error) {
	return f.MetaA.Apply(ctx, op)
}

func (f *fenceFixture) ApplyUnder(ctx context.Context, _ uint64, op meta.Op) (meta.Result, error) {
	if f.opsBeforeHook > 0 {
		f.opsBeforeHook--
	} else if hook := f.onNextOp; hook != nil {
		f.onNextOp = nil
		hook()
		return meta.Result{}, fault.Conflict
	}
	return f.MetaA.Apply(ctx, op)
}

func newFenceFixture(t *testing.T, exclusive bool) *fenceFixture {
	f := &fenceFixture{MountPair: vfstest.NewMountPair(t), t: t, memory: make([]byte, ledger.SizeFor(300))}
	ledger.New(f.memory, ledger.MountTerms{})
	f.reload()
	f.db = f.mkdir(meta.Root, "db")
	f.sub = f.mkdir(f.db, "sub")
	must(t, f.saveFile(f.A, lockHolder, f.db, "data", false))
	_, f.lock = f.open(f.db, "LOCK")

	must(t, f.A.Locks().Lock(lockHolder, f.lock, rangeLock(1, 5, 6, exclusive), false, nil))
	return f
}

func (f *fenceFixture) reload() {
	f.memory = slices.Clone(f.memory)
	store := queueStore{f.MetaA, &f.queued}
	f.A = fstest.NewFS(f.MetaA.Machine(), store, f.Blocks, coherencetest.SingleMount{Store: f.MetaA},
		vfs.Options{Session: f.MetaA.Session(), Ledger: ledger.Open(f.memory), Proposer: f, Locks: locking.Options{
			Processes:    f,
			History:      f,
			FenceRefused: func(p procstat.Process, _ meta.Ino) { f.reportedProcesses = append(f.reportedProcesses, p) },
		}})
	f.A.OpenPagesDropped()
	f.A.Locks().Recover(f.loggedLocks)
}

func (f *fenceFixture) mountAnew() {
	ended := ledger.Open(f.memory)
	f.memory = make([]byte, len(f.memory))
	vfs.CarryOverLedger(ended, ledger.New(f.memory, ledger.MountTerms{}))
	f.reload()
}

func (f *fenceFixture) mkdir(dir meta.Ino, name string) meta.Ino {
	e, err := f.A.Mkdir(lockHolder, vfs.Caller{}, dir, name, 0o755, nil)
	must(f.t, err)
	return e.Inode.Ino
}

func (f *fenceFixture) open(dir meta.Ino, name string) (meta.Ino, vfs.Handle) {
	mode := vfs.OpenMode{Read: true, Write: true, PID: lockHolder.thread}
	e, opened, err := f.A.Create(lockHolder, vfs.Caller{}, dir, name, 0o644, mode, nil)
	must(f.t, err)
	return e.Inode.Ino, opened.Handle
}

func (f *fenceFixture) saveFile(fs *vfs.FS, ctx context.Context, dir meta.Ino, name string, excl bool) error {
	mode := vfs.OpenMode{Write: true, Trunc: true, Excl: excl}
	var opened vfs.OpenResult
	e, err := fs.Lookup(ctx, dir, name, nil)
	must(f.t, err)
	if e.Inode.Ino != 0 {
		opened, err = fs.Open(ctx, e.Inode.Ino, mode)
	} else {
		_, opened, err = fs.Create(ctx, vfs.Caller{}, dir, name, 0o644, mode, nil)
	}
	if err != nil {
		return err
	}

	defer fs.Release(opened.Handle)
	_, err = fs.Write(ctx, opened.Handle, 0, []byte("saved"), false)
	return errors.Join(err, fs.Flush(ctx, opened.Handle))
}

func TestFenceRefusesEveryChangeOfItsDirectory(t *testing.T) {
	f := newFenceFixture(t, true)
	ino, h := f.open(f.db, "data")
	must(t, f.saveFile(f.A, lockHolder, meta.Root, "outside", false))

	f.A.Locks().RevokeAll()
	f.reload()
	fs := f.A
	caller := vfs.Caller{}

	for i, err := range []error{
		f.saveFile(fs, lockHolder, f.db, "new", false),
		errorOf(fs.Open(lockHolder, ino, readWrite)),
		errorOf(fs.Write(lockHolder, h, 0, []byte("x"), false)),
		errorOf(fs.CopyRange(lockHolder, h, 0, h, 3, 1, false)),
		fs.Fallocate(lockHolder, h, vfs.Allocate, 0, 9, false, false),
		errorOf(fs.Setattr(lockHolder, ino, meta.SetAttr{Mask: meta.SetSize})),
		fs.Setxattr(lockHolder, caller, ino, meta.SetXattr{Name: "user.a"}),
		errorOf(fs.Mkdir(lockHolder, caller, f.db, "new", 0o755, nil)),
		errorOf(fs.Link(lockHolder, ino, f.db, "new", nil)),
		fs.Unlink(lockHolder, f.db, "data"),
		fs.Rmdir(lockHolder, f.db, "sub"),
		fs.Rename(lockHolder, f.db, "data", meta.Root, "new", 0),
		fs.Rename(lockHolder, meta.Root, "outside", f.db, "new", 0),
		fs.Rename(lockHolder, meta.Root, "db", meta.Root, "new", 0),
		errorOf(fs.WriteMapped(bg, h, 0, []byte("x"), false)),
	} {
		if !errors.Is(err, fault.Ended) {
			t.Errorf("call %d: %v", i, err)
		}
	}

	must(t, f.saveFile(fs, lockHolder, meta.Root, "outside", false))
	must(t, f.saveFile(fs, bystander, f.db, "other", false))
	must(t, f.saveFile(fs, bg, f.db, "other", false))

	fs.Release(f.lock)
	must(t, fs.Unlink(lockHolder, f.db, "data"))
	if l := ledger.Open(f.memory); l.Any(ledger.Fence) || l.Any(ledger.FenceNote) {
		t.Error("the ledger still has the fence")
	}
}

func TestFenceFollowsEachKindOfLoss(t *testing.T) {
	for name, lose := range map[string]func(*fenceFixture){
		"during the call":  func(f *fenceFixture) { f.onNextOp = f.A.Locks().RevokeAll },
		"with the mount":   (*fenceFixture).mountAnew,
		"before the mount": func(f *fenceFixture) { f.A.Locks().RevokeAll(); f.mountAnew(); f.mountAnew() },
		"with the locked file": func(f *fenceFixture) {
			must(t, f.B.Unlink(bg, f.db, "LOCK"))
			f.A.Locks().RevokeAll()
		},
		"of bytes": func(f *fenceFixture) { f.A.WriteMapped(bg, f.lock, meta.SizeMax, []byte("x"), false) },
	} {
		t.Log(name)
		f := newFenceFixture(t, false)
		lose(f)
		must(t, f.A.Unlink(lockHolder, f.db, "data"))

		f = newFenceFixture(t, true)
		lose(f)
		requireKind(t, f.A.Unlink(lockHolder, f.db, "data"), fault.Ended)
		f.reusedPID = lockHolder.thread
		must(t, f.A.Unlink(lockHolder, f.db, "data"))
	}
}

func TestFenceSparesExclusiveFiles(t *testing.T) {
	f := newFenceFixture(t, true)
	f.A.Locks().RevokeAll()
	must(t, f.saveFile(f.A, lockHolder, f.db, "draft", true))
	must(t, f.saveFile(f.A, bystander, f.db, "theirs", true))
	f.reload()

	requireKind(t, f.A.Rename(lockHolder, f.db, "draft", f.db, "theirs", 0), fault.Ended)
	must(t, f.A.Rename(lockHolder, f.db, "draft", f.db, "copy", 0))
	must(t, f.saveFile(f.A, lockHolder, f.db, "copy", false))
	must(t, f.A.Unlink(lockHolder, f.db, "copy"))

	e, _, err := f.A.Tmpfile(lockHolder, vfs.Caller{}, f.db, 0o644, readWrite, nil)
	must(t, err)
	must(t, errorOf(f.A.Link(lockHolder, e.Inode.Ino, f.db, "upload", nil)))
}

func TestFenceProtectsOnlyChangesOfOthersFurtherDown(t *testing.T) {
	for _, onSameMount := range []bool{false, true} {
		f := newFenceFixture(t, true)
		saveAsRival := func(name string) {
			must(t, f.saveFile(map[bool]*vfs.FS{true: f.A, false: f.B}[onSameMount], bystander, f.sub, name, false))
		}
		saveAsRival("old")
		saveAsRival("theirs")
		f.A.Locks().RevokeAll()
		saveAsRival("theirs")

		for _, name := range []string{"first", "second"} {
			requireKind(t, f.saveFile(f.A, lockHolder, f.sub, "theirs", false), fault.Ended)
			requireKind(t, f.A.Unlink(lockHolder, f.sub, "theirs"), fault.Ended)
			must(t, f.saveFile(f.A, lockHolder, f.sub, "old", false))
			must(t, f.saveFile(f.A, lockHolder, f.mkdir(f.sub, name), "new", false))
			f.reload()
		}

		saveAsRival("old")
		requireKind(t, f.saveFile(f.A, lockHolder, f.sub, "old", false), fault.Ended)
		saveAsRival("added")
		must(t, f.saveFile(f.A, lockHolder, f.sub, "draft", true))
		requireKind(t, f.A.Rename(lockHolder, f.sub, "first", f.sub, "moved", 0), fault.Ended)
	}
}

// A machine that wakes accepts writes before it knows of the loss.
func TestFenceStopsBufferedWrites(t *testing.T) {
	f := newFenceFixture(t, true)
	ino, near := f.open(f.db, "data")
	_, deep := f.open(f.sub, "data")
	_, removed := f.open(f.db, "log")
	must(t, f.B.Unlink(bg, f.db, "log"))
	for _, h := range []vfs.Handle{near, deep, removed} {
		must(t, errorOf(f.A.Write(lockHolder, h, vfs.AtEnd, []byte("late"), false)))
	}

	f.A.Locks().RevokeAll()
	requireKind(t, f.A.Fsync(lockHolder, near), fault.Ended)
	requireKind(t, f.A.Fsync(lockHolder, removed), fault.Ended)
	must(t, f.A.Fsync(lockHolder, deep))
	must(t, errorOf(f.A.Write(lockHolder, deep, vfs.AtEnd, []byte("more"), false)))

	if got := readContent(t, f.B, ino); got != "saved" {
		t.Errorf("the file has %q", got)
	}
	e, err := f.B.Lookup(bg, f.db, "data.conflict-1", nil)
	must(t, err)
	if e.Inode.Ino == 0 || readContent(t, f.B, e.Inode.Ino) != "late" {
		t.Error("no conflict copy has the bytes")
	}
}

func TestFenceSeesARemovalBehindAQueuedCommit(t *testing.T) {
	f := newFenceFixture(t, true)
	ino, log := f.open(f.db, "log")
	before, err := f.A.Getattr(bg, ino)
	must(t, err)

	must(t, f.B.Unlink(bg, f.db, "log"))
	f.queued = before.Inode
	f.A.Locks().RevokeAll()
	f.queued = meta.Inode{}
	requireKind(t, f.A.Fsync(lockHolder, log), fault.Ended)
	requireKind(t, errorOf(f.A.Write(lockHolder, log, 0, []byte("more"), false)), fault.Ended)
}

func TestFenceNamesItsProcessOnce(t *testing.T) {
	for _, announced := range []bool{false, true} {
		f := newFenceFixture(t, true)
		f.A.Locks().RevokeAll()
		if announced {
			f.reportedProcesses = f.A.Locks().ReportFenced()
		}
		for range 2 {
			requireKind(t, f.A.Unlink(lockHolder, f.db, "data"), fault.Ended)
		}
		if len(f.reportedProcesses) != 1 || f.reportedProcesses[0].ID != lockHolder.thread {
			t.Errorf("announced %v: the events name %v", announced, f.reportedProcesses)
		}
	}
}
