package vfs_test

import (
	"os"
	"runtime"
	"slices"
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/mount/ledger"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// heirs is a drive whose FS can crash. Its successor has the same session, and so the locks that the log has.
type heirs struct {
	*fstest.Drive
	memory []byte
}

func newHeirs(t *testing.T) *heirs {
	memory := make([]byte, ledger.Bytes(100))
	return &heirs{fstest.NewDrive(t, vfs.Options{Ledger: ledger.New(memory, ledger.Terms{})}), memory}
}

func (d *heirs) logged(t *testing.T) map[meta.Ino][]lock.Lock {
	v := meta.NewView(d.Meta.Machine().At(0))
	defer v.Close()
	held, err := v.HeldBy(d.Meta.Session())
	must(t, err)
	return held
}

// crash reports whether the locks were lost.
func (d *heirs) crash(t *testing.T) bool {
	d.memory = slices.Clone(d.memory)
	d.FS = d.Bare(vfs.Options{Ledger: ledger.Open(d.memory)})
	d.FS.OpenPagesDropped()
	return d.FS.Locks().LacksLocks(d.logged(t)) || d.FS.Locks().InheritLocks(d.logged(t))
}

// mountAnew is a crash that ends the mount.
func (d *heirs) mountAnew(t *testing.T) {
	ended := ledger.Open(d.memory)
	d.memory = make([]byte, len(d.memory))
	vfs.Bequeath(ended, ledger.New(d.memory, ledger.Terms{}))
	d.crash(t)
	must(t, d.FS.Resume(bg))
}

// inFlight applies the op of a call that the crash ends.
func (d *heirs) inFlight(t *testing.T, op meta.Op) {
	_, err := d.Meta.Apply(bg, op)
	must(t, err)
}

func bytesLock(owner, from, end uint64, write bool) lock.Lock {
	return lock.Lock{Owner: lock.Owner{ID: owner}, PID: uint32(os.Getpid()), From: from, End: end, Write: write}
}

func TestLocksOfCallsThatACrashHasEndedAreGivenUp(t *testing.T) {
	d := newHeirs(t)
	ino, h := create(t, d.FS, "f")
	must(t, d.FS.Locks().Lock(bg, h, bytesLock(1, 10, 20, true), false, nil))
	want := d.logged(t)[ino]
	d.inFlight(t, meta.Lock{Ino: ino, ID: 1, Lock: bytesLock(1, 0, 30, true)})
	d.inFlight(t, meta.Lock{Ino: ino, ID: 2, Lock: bytesLock(2, 40, 50, false)})
	if d.crash(t) {
		t.Fatal("the locks are lost")
	}
	for running(t, d.FS); !slices.Equal(d.logged(t)[ino], want); {
		runtime.Gosched()
	}
	put(t, d.FS, h, 0, "x")
	must(t, d.FS.Flush(bg, h))
	if d.FS.Release(h); len(d.logged(t)) > 0 {
		t.Errorf("after the close: %v", d.logged(t))
	}
}

func TestLocksThatTheLogLacksAfterACrash(t *testing.T) {
	d := newHeirs(t)
	ino, h := create(t, d.FS, "f")
	_, other := create(t, d.FS, "other")
	must(t, d.FS.Locks().Lock(bg, h, bytesLock(1, 0, 20, true), false, nil))
	d.inFlight(t, meta.Lock{Ino: ino, ID: 1, Lock: bytesLock(1, 0, 20, false)})
	d.crash(t)
	_, err := d.FS.Write(bg, h, 0, []byte("x"), false)
	isKind(t, err, fault.Ended)
	must(t, d.FS.Fsync(bg, other))

	d.inFlight(t, meta.Unlock{Ino: ino, Owner: 1, From: 19, End: 20})
	if first, second := d.crash(t), d.crash(t); !first || !second {
		t.Errorf("losses: %v, %v", first, second)
	}
}

// Under a reservation, one owner has made its lock shared and another has got it. The ledger lacks the first call.
func TestConflictingLocksUnderAnInheritedReservation(t *testing.T) {
	d := newHeirs(t)
	ino, first := create(t, d.FS, "f")
	second, err := d.FS.Open(bg, ino, update)
	must(t, err)
	must(t, d.FS.Locks().Lock(bg, first, bytesLock(1, 0, 20, true), false, nil))
	d.inFlight(t, meta.Unlock{Ino: ino, Owner: 1, End: 20})
	must(t, d.FS.Locks().Lock(bg, second.Handle, bytesLock(2, 0, 20, false), false, nil))
	d.inFlight(t, meta.Unlock{Ino: ino, Owner: 2, End: 20})
	d.inFlight(t, meta.Lock{Ino: ino, ID: 1, Lock: bytesLock(lock.Reservation, 0, lock.EndOfAll, true)})
	if d.crash(t) {
		t.Fatal("the locks are lost")
	}
	must(t, d.FS.Settle(bg))
	held := d.logged(t)[ino]
	if len(held) != 1 {
		t.Fatalf("the log has %v", held)
	}
	for owner, h := range map[uint64]vfs.Handle{1: first, 2: second.Handle} {
		if _, err := d.FS.Write(bg, h, 0, []byte("x"), false); owner == held[0].Owner.ID {
			must(t, err)
		} else {
			isKind(t, err, fault.Ended)
		}
	}
}

// The peers lose power before they have synced, and the daemon that knew of these bytes is gone.
func TestUnsyncedBytesOfTheLastDaemonAreChecked(t *testing.T) {
	d := newHeirs(t)
	_, h := createUnsynced(t, d.Drive, "f", "bytes")
	d.Blocks.Cut()
	d.crash(t)
	isKind(t, d.FS.Fsync(bg, h), fault.Damaged)
}

func TestAnErrorThatWasNotReportedBeforeACrash(t *testing.T) {
	d := newHeirs(t)
	ino, told := create(t, d.FS, "f")
	untold, err := d.FS.Open(bg, ino, update)
	must(t, err)
	d.FS.Refused(ino, fault.Quota)
	isKind(t, d.FS.Flush(bg, told), fault.Quota)
	d.crash(t)
	must(t, d.FS.Flush(bg, told))
	isKind(t, d.FS.Flush(bg, untold.Handle), fault.Ended)
}

// LMDB never syncs its mapped lock file, so its handle may carry an error for weeks.
func TestAFlushThatFailedOnceBreaksNoInheritedHandle(t *testing.T) {
	d := newHeirs(t)
	ino, h := create(t, d.FS, "f")
	idle, err := d.FS.Open(bg, ino, update)
	must(t, err)
	d.Blocks.OnWrite = func([]byte) error { return fault.NoSpace }
	put(t, d.FS, h, 0, "stored later")
	isKind(t, d.FS.Flush(bg, h), fault.NoSpace)
	d.Blocks.OnWrite = nil
	must(t, d.FS.Fsync(bg, h))
	d.crash(t)
	d.crash(t)
	_, err = d.FS.Read(bg, idle.Handle, 0, make([]byte, 1))
	must(t, err)
	isKind(t, d.FS.Fsync(bg, idle.Handle), fault.Ended)
	must(t, d.FS.Fsync(bg, idle.Handle))
	d.crash(t)
	must(t, d.FS.Fsync(bg, idle.Handle))
}

func TestLossesAndExclusiveLocksOutliveTheirMount(t *testing.T) {
	d := newHeirs(t)
	ino, h := create(t, d.FS, "f")
	must(t, d.FS.Locks().Lock(bg, h, bytesLock(1, 0, 1, true), false, nil))
	want := d.logged(t)[ino]
	must(t, d.FS.Locks().Lock(bg, h, bytesLock(1, 5, 6, false), false, nil))
	put(t, d.FS, h, 0, "lost")
	if !vfs.LostWrites(ledger.Open(d.memory)) {
		t.Error("the loss is not noticed")
	}
	d.mountAnew(t)
	d.mountAnew(t)
	if got := d.logged(t)[ino]; !slices.Equal(got, want) {
		t.Errorf("locks %v, want %v", got, want)
	}
	again, err := d.FS.Open(bg, ino, update)
	must(t, err)
	isKind(t, d.FS.Fsync(bg, again.Handle), fault.Ended)
	must(t, d.FS.Fsync(bg, again.Handle))

	stranger := bytesLock(2, 0, 1, true)
	stranger.PID++
	isKind(t, d.FS.Locks().Lock(bg, again.Handle, stranger, false, nil), fault.Locked)
	must(t, d.FS.Locks().Lock(bg, again.Handle, bytesLock(3, 0, 1, true), false, nil))
}

func TestClosedFilesLeaveTheLedger(t *testing.T) {
	d := newHeirs(t)
	ino, h := create(t, d.FS, "f")
	for i := range uint64(200) { // more than the ledger has room for
		must(t, d.FS.Locks().Lock(bg, h, bytesLock(i+1, 0, 9, true), false, nil))
		put(t, d.FS, h, 0, "x")
		must(t, d.FS.Locks().Unlock(bg, h, bytesLock(i+1, 3, 4, true)))
		d.FS.Release(h)
		o, err := d.FS.Open(bg, ino, update)
		must(t, err)
		h = o.Handle
	}
	if !ledger.Open(d.memory).Valid() {
		t.Error("the ledger is full")
	}
}

func TestRefusedChangesAreNoLostWrites(t *testing.T) {
	const dropped, refused, replayed = 100, 101, 102
	d := newHeirs(t)
	ended := ledger.Open(d.memory)
	vfs.NoteLoss(ended, dropped)
	vfs.NoteLoss(ended, refused) // a conflict copy leaves the same record
	vfs.NoteRefusal(ended, refused)
	d.mountAnew(t)
	vfs.NoteLoss(ledger.Open(d.memory), replayed)
	lost, late := d.FS.LostFiles()
	if !slices.Equal(lost, []uint64{dropped}) || !slices.Equal(late, []uint64{refused}) {
		t.Errorf("%v have lost bytes, and the changes of %v were late", lost, late)
	}
}
