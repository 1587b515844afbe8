package checkpoint

import (
	"context"
	"os"
	"runtime"
	"sync"
	"testing"
	"time"

	"dfs/blockstore/disk"
)

// fakeDisk is a directory that counts its uses.
type fakeDisk struct {
	dir        string
	changeMark uint64
	freeBytes  int64
	uses       int
}

func (fake *fakeDisk) Dir() string               { return fake.dir }
func (fake *fakeDisk) ChangeMark() uint64        { return fake.changeMark }
func (fake *fakeDisk) FreeBytes() (int64, error) { return fake.freeBytes, nil }

func (fake *fakeDisk) Use(_ context.Context, fn func() error) error {
	fake.uses++
	return fn()
}

func newFixtureWithDisk(t *testing.T, dir string) (*saverFixture, *fakeDisk) {
	saver := newFixture(t, t.TempDir())
	fake := &fakeDisk{dir: dir, freeBytes: 1 << 30}
	saver.opts.Disks = func() []CopyTargetDisk { return []CopyTargetDisk{fake} }
	saver.opts.Burst = func() (time.Time, bool) { return time.Time{}, false }
	return saver, fake
}

func TestCopiesAreHourlyInUseAndOtherwiseDaily(t *testing.T) {
	saver, fake := newFixtureWithDisk(t, t.TempDir())
	now := time.Now().UTC()
	var windowStart time.Time
	for i, step := range []struct {
		after                           time.Duration
		applyIndex                      uint64
		blocksChange, diskFull, restart bool
		newDay, windowOpen              bool
		want                            uint64
		usesDisk                        bool
	}{
		{applyIndex: 1, want: 1, usesDisk: true},
		{after: 59 * time.Minute, applyIndex: 2, blocksChange: true, want: 1},
		{after: time.Minute, want: 2, usesDisk: true},
		{blocksChange: true, want: 2}, // a compaction changes blocks
		{after: time.Hour, want: 2},
		{after: 25 * time.Hour, applyIndex: 3, newDay: true, want: 2},
		{after: time.Hour, windowOpen: true, want: 3, usesDisk: true},
		{after: 100 * time.Hour, newDay: true, windowOpen: true, want: 3},
		{applyIndex: 4, windowOpen: true, diskFull: true, want: 3, usesDisk: true},
		{after: time.Minute, windowOpen: true, diskFull: true, want: 3},
		{after: copyRetryMin, want: 4, usesDisk: true},
		{after: 30 * time.Minute, restart: true, applyIndex: 5, want: 4, usesDisk: true},
		{after: 30 * time.Minute, want: 5, usesDisk: true},
		{after: -1000 * time.Hour, applyIndex: 6, newDay: true, windowOpen: true, want: 6, usesDisk: true},
		{after: 2 * time.Hour, applyIndex: 7, windowOpen: true, want: 6},
	} {
		if step.restart {
			saver, fake = newFixtureWithDisk(t, fake.dir)
		}
		if step.applyIndex > 0 {
			saver.applyEntry(step.applyIndex)
		}
		if step.blocksChange {
			fake.changeMark++
		}

		now = now.Add(step.after)
		fake.uses = 0
		fake.freeBytes = 1 << 30
		if step.diskFull {
			fake.freeBytes = 0
		}
		if step.newDay {
			windowStart = now
		}
		saver.opts.Burst = func() (time.Time, bool) { return windowStart, step.windowOpen }

		saver.renewCopies(t.Context(), now, copyWhenDue)
		head, err := Verify(Path(fake.dir), saver.opts.Cipher)
		if err != nil || head.Index != step.want || !head.Encrypted || (fake.uses > 0) != step.usesDisk ||
			(saver.CopyProblem() != nil) != step.diskFull {
			t.Fatalf("step %d: %+v, %v; %d uses; problem: %v", i, head, err, fake.uses, saver.CopyProblem())
		}
	}
}

func TestCopyThatIsNewerThanTheStateIsKept(t *testing.T) {
	dir := t.TempDir()
	var saver *saverFixture
	for _, index := range []uint64{9, 5} {
		saver, _ = newFixtureWithDisk(t, dir)
		saver.applyEntry(index)
		saver.RenewCopies(t.Context())
	}

	quarantined := disk.QuarantineDirs(dir)
	if len(quarantined) != 1 {
		t.Fatalf("put aside: %v", quarantined)
	}
	for dir, want := range map[string]uint64{dir: 5, quarantined[0]: 9} {
		if head, err := Verify(Path(dir), saver.opts.Cipher); err != nil || head.Index != want {
			t.Errorf("%s: %+v, %v", dir, head, err)
		}
	}
}

func TestRollbackIsNoticedAfterTheLogHasGrownAgain(t *testing.T) {
	saver, fake := newFixtureWithDisk(t, t.TempDir())
	must(t, saver.Open(5))
	saver.applyEntry(9)
	saver.RenewCopies(t.Context())

	reattached := *fake
	saver.opts.Disks = func() []CopyTargetDisk { return []CopyTargetDisk{&reattached} }
	saver.RenewCopies(t.Context())
	if saver.RollbackDir() != "" {
		t.Fatal("a copy of this run counts as a rollback")
	}

	saver, _ = newFixtureWithDisk(t, fake.dir)
	must(t, saver.Open(5))
	saver.applyEntry(12)
	saver.RenewCopies(t.Context())
	saver.RenewCopies(t.Context())
	if head, err := Verify(Path(saver.RollbackDir()), saver.opts.Cipher); err != nil || head.Index != 9 ||
		saver.problems != 1 {
		t.Fatalf("%+v, %v; told %d times", head, err, saver.problems)
	}

	must(t, os.RemoveAll(saver.RollbackDir()))
	saver.renewCopies(t.Context(), time.Now(), copyWhenDue)
	if saver.RollbackDir() != "" {
		t.Error("the finding outlasts its directory")
	}
}

func TestCanceledFinishKeepsOldCopy(t *testing.T) {
	saver, fake := newFixtureWithDisk(t, t.TempDir())
	saver.applyEntry(1)
	saver.RenewCopies(t.Context())
	saver.applyEntry(2)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	hanging := &hangingDisk{fake, cancel}
	saver.opts.Disks = func() []CopyTargetDisk { return []CopyTargetDisk{hanging} }

	saver.FinishCopies(ctx)
	if head, err := Verify(Path(fake.dir), saver.opts.Cipher); err != nil || head.Index != 1 || ctx.Err() == nil {
		t.Errorf("%+v, %v", head, err)
	}
}

func TestCopyIsNotWrittenToEmptyMountPoint(t *testing.T) {
	saver, fake := newFixtureWithDisk(t, t.TempDir()+"/dfs-blocks")
	saver.applyEntry(1)
	saver.RenewCopies(t.Context())

	if _, err := os.Stat(fake.dir); err == nil || saver.CopyProblem() == nil {
		t.Errorf("%v; problem: %v", err, saver.CopyProblem())
	}
}

// hangingDisk calls a function in the middle of a write.
type hangingDisk struct {
	*fakeDisk
	duringWrite func()
}

func (fake *hangingDisk) FreeBytes() (int64, error) {
	fake.duringWrite()
	return fake.freeBytes, nil
}

func TestSnapshotIsInstalledWhileADiskHangs(t *testing.T) {
	source := newFixture(t, t.TempDir())
	source.applyEntry(9)
	snapshot, err := source.Snapshot()
	must(t, err)
	defer snapshot.Close()

	saver, fake := newFixtureWithDisk(t, t.TempDir())
	saver.applyEntry(1)
	hanging := &hangingDisk{fake, sync.OnceFunc(func() { must(t, saver.Restore(9, snapshot.Next)) })}
	saver.opts.Disks = func() []CopyTargetDisk { return []CopyTargetDisk{hanging} }

	saver.RenewCopies(t.Context())
	saver.requireCheckpoint(9)
	if head, err := Verify(Path(fake.dir), saver.opts.Cipher); runtime.GOOS != "windows" &&
		(err != nil || head.Index != 1) {
		t.Errorf("the copy: %+v, %v", head, err)
	}
}
