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

type callOf struct {
	context.Context
	thread uint32
}

func (c callOf) Thread() uint32 { return c.thread }

var sleeper, bystander = callOf{bg, uint32(os.Getpid())}, callOf{bg, 1 << 30}

// fenced are mates. On a, the sleeper has locked db/LOCK.
type fenced struct {
	*vfstest.MountPair
	t       *testing.T
	memory  []byte
	db, sub meta.Ino
	lock    vfs.Handle
	reused  uint32                   // another process has got this number
	spared  int                      // ops before during
	during  func()                   // ends the session of the next op
	logged  map[meta.Ino][]lock.Lock // at the next reload
	ended   uint64                   // the index at which the session of a has ended
	named   []origin.Process
	queued  meta.Inode // the newest view of a shows this, as if it had a queued commit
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

func (m *fenced) HasOpen(uint32, uint64) (open, known bool) { return false, false }
func (m *fenced) SessionEnd(uint64) (uint64, bool, error)   { return m.ended, true, nil }
func (m *fenced) CanReclaim() bool                          { return true }
func (m *fenced) Released(context.Context, uint64) error    { return nil }

func (m *fenced) StartTime(process uint32) time.Duration {
	if process == m.reused {
		return 1 << 62
	}
	return 0
}

func (m *fenced) ApplyUnreleased(ctx context.Context, op meta.Op) (meta.Result, error) {
	return m.MetaA.Apply(ctx, op)
}

func (m *fenced) ApplyUnder(ctx context.Context, _ uint64, op meta.Op) (meta.Result, error) {
	if m.spared > 0 {
		m.spared--
	} else if end := m.during; end != nil {
		m.during = nil
		end()
		return meta.Result{}, fault.Conflict
	}
	return m.MetaA.Apply(ctx, op)
}

func newFenced(t *testing.T, exclusive bool) *fenced {
	m := &fenced{MountPair: vfstest.NewMountPair(t), t: t, memory: make([]byte, ledger.SizeFor(300))}
	_, err := m.MetaA.Propose(state.Encode(state.RaiseFormatLevel{Level: level.Newest}))
	must(t, err)
	ledger.New(m.memory, ledger.MountTerms{})
	m.reload()
	m.db = m.mkdir(meta.Root, "db")
	m.sub = m.mkdir(m.db, "sub")
	must(t, m.save(m.A, sleeper, m.db, "data", false))
	_, m.lock = m.open(m.db, "LOCK")

	must(t, m.A.Locks().Lock(sleeper, m.lock, bytesLock(1, 5, 6, exclusive), false, nil))
	return m
}

func (m *fenced) reload() {
	m.memory = slices.Clone(m.memory)
	store := queueStore{m.MetaA, &m.queued}
	m.A = fstest.NewFS(m.MetaA.Machine(), store, m.Blocks, coherencetest.SingleMount{Store: m.MetaA},
		vfs.Options{Session: m.MetaA.Session(), Ledger: ledger.Open(m.memory), Proposer: m, Locks: locking.Options{
			Processes: m, History: m,
			FenceRefused: func(p origin.Process, _ meta.Ino) { m.named = append(m.named, p) },
		}})
	m.A.OpenPagesDropped()
	m.A.Locks().Recover(m.logged)
}

func (m *fenced) mountAnew() {
	ended := ledger.Open(m.memory)
	m.memory = make([]byte, len(m.memory))
	vfs.CarryOverLedger(ended, ledger.New(m.memory, ledger.MountTerms{}))
	m.reload()
}

func (m *fenced) mkdir(dir meta.Ino, name string) meta.Ino {
	e, err := m.A.Mkdir(sleeper, vfs.Caller{}, dir, name, 0o755, nil)
	must(m.t, err)
	return e.Inode.Ino
}

func (m *fenced) open(dir meta.Ino, name string) (meta.Ino, vfs.Handle) {
	mode := vfs.OpenMode{Read: true, Write: true, PID: sleeper.thread}
	e, o, err := m.A.Create(sleeper, vfs.Caller{}, dir, name, 0o644, mode, nil)
	must(m.t, err)
	return e.Inode.Ino, o.Handle
}

func (m *fenced) save(fs *vfs.FS, ctx context.Context, dir meta.Ino, name string, excl bool) error {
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
	m := newFenced(t, true)
	ino, h := m.open(m.db, "data")
	must(t, m.save(m.A, sleeper, meta.Root, "outside", false))

	m.A.Locks().RevokeAll()
	m.reload()
	f := m.A
	c := vfs.Caller{}

	for i, err := range []error{
		m.save(f, sleeper, m.db, "new", false),
		errorOf(f.Open(sleeper, ino, update)),
		errorOf(f.Write(sleeper, h, 0, []byte("x"), false)),
		errorOf(f.CopyRange(sleeper, h, 0, h, 3, 1, false)),
		f.Fallocate(sleeper, h, vfs.Allocate, 0, 9, false, false),
		errorOf(f.Setattr(sleeper, ino, meta.SetAttr{Mask: meta.SetSize})),
		f.Setxattr(sleeper, c, ino, meta.SetXattr{Name: "user.a"}),
		errorOf(f.Mkdir(sleeper, c, m.db, "new", 0o755, nil)),
		errorOf(f.Link(sleeper, ino, m.db, "new", nil)),
		f.Unlink(sleeper, m.db, "data"),
		f.Rmdir(sleeper, m.db, "sub"),
		f.Rename(sleeper, m.db, "data", meta.Root, "new", 0),
		f.Rename(sleeper, meta.Root, "outside", m.db, "new", 0),
		f.Rename(sleeper, meta.Root, "db", meta.Root, "new", 0),
		errorOf(f.WriteMapped(bg, h, 0, []byte("x"), false)),
	} {
		if !errors.Is(err, fault.Ended) {
			t.Errorf("call %d: %v", i, err)
		}
	}

	must(t, m.save(f, sleeper, meta.Root, "outside", false))
	must(t, m.save(f, bystander, m.db, "other", false))
	must(t, m.save(f, bg, m.db, "other", false))

	f.Release(m.lock)
	must(t, f.Unlink(sleeper, m.db, "data"))
	if l := ledger.Open(m.memory); l.Any(ledger.Fence) || l.Any(ledger.FenceNote) {
		t.Error("the ledger still has the fence")
	}
}

func TestFenceFollowsEachKindOfLoss(t *testing.T) {
	for name, lose := range map[string]func(*fenced){
		"during the call":      func(m *fenced) { m.during = m.A.Locks().RevokeAll },
		"with the mount":       (*fenced).mountAnew,
		"before the mount":     func(m *fenced) { m.A.Locks().RevokeAll(); m.mountAnew(); m.mountAnew() },
		"with the locked file": func(m *fenced) { must(t, m.B.Unlink(bg, m.db, "LOCK")); m.A.Locks().RevokeAll() },
		"of bytes":             func(m *fenced) { m.A.WriteMapped(bg, m.lock, meta.SizeMax, []byte("x"), false) },
	} {
		t.Log(name)
		m := newFenced(t, false)
		lose(m)
		must(t, m.A.Unlink(sleeper, m.db, "data"))

		m = newFenced(t, true)
		lose(m)
		isKind(t, m.A.Unlink(sleeper, m.db, "data"), fault.Ended)
		m.reused = sleeper.thread
		must(t, m.A.Unlink(sleeper, m.db, "data"))
	}
}

func TestFenceSparesExclusiveFiles(t *testing.T) {
	m := newFenced(t, true)
	m.A.Locks().RevokeAll()
	must(t, m.save(m.A, sleeper, m.db, "draft", true))
	must(t, m.save(m.A, bystander, m.db, "theirs", true))
	m.reload()

	isKind(t, m.A.Rename(sleeper, m.db, "draft", m.db, "theirs", 0), fault.Ended)
	must(t, m.A.Rename(sleeper, m.db, "draft", m.db, "copy", 0))
	must(t, m.save(m.A, sleeper, m.db, "copy", false))
	must(t, m.A.Unlink(sleeper, m.db, "copy"))

	e, _, err := m.A.Tmpfile(sleeper, vfs.Caller{}, m.db, 0o644, update, nil)
	must(t, err)
	must(t, errorOf(m.A.Link(sleeper, e.Inode.Ino, m.db, "upload", nil)))
}

func TestFenceProtectsOnlyChangesOfOthersFurtherDown(t *testing.T) {
	for _, here := range []bool{false, true} {
		m := newFenced(t, true)
		rival := func(name string) {
			must(t, m.save(map[bool]*vfs.FS{true: m.A, false: m.B}[here], bystander, m.sub, name, false))
		}
		rival("old")
		rival("theirs")
		m.A.Locks().RevokeAll()
		rival("theirs")

		for _, name := range []string{"first", "second"} {
			isKind(t, m.save(m.A, sleeper, m.sub, "theirs", false), fault.Ended)
			isKind(t, m.A.Unlink(sleeper, m.sub, "theirs"), fault.Ended)
			must(t, m.save(m.A, sleeper, m.sub, "old", false))
			must(t, m.save(m.A, sleeper, m.mkdir(m.sub, name), "new", false))
			m.reload()
		}

		rival("old")
		isKind(t, m.save(m.A, sleeper, m.sub, "old", false), fault.Ended)
		rival("added")
		must(t, m.save(m.A, sleeper, m.sub, "draft", true))
		isKind(t, m.A.Rename(sleeper, m.sub, "first", m.sub, "moved", 0), fault.Ended)
	}
}

// A machine that wakes accepts writes before it knows of the loss.
func TestFenceStopsBufferedWrites(t *testing.T) {
	m := newFenced(t, true)
	ino, near := m.open(m.db, "data")
	_, deep := m.open(m.sub, "data")
	_, removed := m.open(m.db, "log")
	must(t, m.B.Unlink(bg, m.db, "log"))
	for _, h := range []vfs.Handle{near, deep, removed} {
		must(t, errorOf(m.A.Write(sleeper, h, vfs.AtEnd, []byte("late"), false)))
	}

	m.A.Locks().RevokeAll()
	isKind(t, m.A.Fsync(sleeper, near), fault.Ended)
	isKind(t, m.A.Fsync(sleeper, removed), fault.Ended)
	must(t, m.A.Fsync(sleeper, deep))
	must(t, errorOf(m.A.Write(sleeper, deep, vfs.AtEnd, []byte("more"), false)))

	if got := content(t, m.B, ino); got != "saved" {
		t.Errorf("the file has %q", got)
	}
	e, err := m.B.Lookup(bg, m.db, "data.conflict-1", nil)
	must(t, err)
	if e.Inode.Ino == 0 || content(t, m.B, e.Inode.Ino) != "late" {
		t.Error("no conflict copy has the bytes")
	}
}

func TestFenceSeesARemovalBehindAQueuedCommit(t *testing.T) {
	m := newFenced(t, true)
	ino, log := m.open(m.db, "log")
	before, err := m.A.Getattr(bg, ino)
	must(t, err)
	must(t, m.B.Unlink(bg, m.db, "log"))
	m.queued = before.Inode
	m.A.Locks().RevokeAll()
	m.queued = meta.Inode{}
	isKind(t, m.A.Fsync(sleeper, log), fault.Ended)
	isKind(t, errorOf(m.A.Write(sleeper, log, 0, []byte("more"), false)), fault.Ended)
}

func TestFenceNamesItsProcessOnce(t *testing.T) {
	for _, announced := range []bool{false, true} {
		m := newFenced(t, true)
		m.A.Locks().RevokeAll()
		if announced {
			m.named = m.A.Locks().ReportFenced()
		}
		for range 2 {
			isKind(t, m.A.Unlink(sleeper, m.db, "data"), fault.Ended)
		}
		if len(m.named) != 1 || m.named[0].ID != sleeper.thread {
			t.Errorf("announced %v: the events name %v", announced, m.named)
		}
	}
}
