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
	dir  string
	mark uint64
	room int64
	uses int
}

func (d *fakeDisk) Dir() string               { return d.dir }
func (d *fakeDisk) ChangeMark() uint64        { return d.mark }
func (d *fakeDisk) FreeBytes() (int64, error) { return d.room, nil }

func (d *fakeDisk) Use(_ context.Context, fn func() error) error {
	d.uses++
	return fn()
}

func newFixtureWithDisk(t *testing.T, dir string) (*saverFixture, *fakeDisk) {
	r := newFixture(t, t.TempDir())
	d := &fakeDisk{dir: dir, room: 1 << 30}
	r.opts.Disks = func() []CopyTargetDisk { return []CopyTargetDisk{d} }
	r.opts.Burst = func() (time.Time, bool) { return time.Time{}, false }
	return r, d
}

func TestCopiesAreHourlyInUseAndOtherwiseDaily(t *testing.T) {
	r, d := newFixtureWithDisk(t, t.TempDir())
	now := time.Now().UTC()
	var burst time.Time
	for i, step := range []struct {
		after               time.Duration
		apply               uint64
		blocks, full, start bool
		newDay, open        bool
		want                uint64
		wakes               bool
	}{
		{apply: 1, want: 1, wakes: true},
		{after: 59 * time.Minute, apply: 2, blocks: true, want: 1},
		{after: time.Minute, want: 2, wakes: true},
		{blocks: true, want: 2}, // by compaction
		{after: time.Hour, want: 2},
		{after: 25 * time.Hour, apply: 3, newDay: true, want: 2},
		{after: time.Hour, open: true, want: 3, wakes: true},
		{after: 100 * time.Hour, newDay: true, open: true, want: 3},
		{apply: 4, open: true, full: true, want: 3, wakes: true},
		{after: time.Minute, open: true, full: true, want: 3},
		{after: copyRetryMin, want: 4, wakes: true},
		{after: 30 * time.Minute, start: true, apply: 5, want: 4, wakes: true},
		{after: 30 * time.Minute, want: 5, wakes: true},
		{after: -1000 * time.Hour, apply: 6, newDay: true, open: true, want: 6, wakes: true},
		{after: 2 * time.Hour, apply: 7, open: true, want: 6},
	} {
		if step.start {
			r, d = newFixtureWithDisk(t, d.dir)
		}
		if step.apply > 0 {
			r.applyEntry(step.apply)
		}
		if step.blocks {
			d.mark++
		}

		now = now.Add(step.after)
		d.uses = 0
		d.room = 1 << 30
		if step.full {
			d.room = 0
		}
		if step.newDay {
			burst = now
		}
		r.opts.Burst = func() (time.Time, bool) { return burst, step.open }

		r.renewCopies(t.Context(), now, copyWhenDue)
		head, err := Verify(Path(d.dir), r.opts.Cipher)
		if err != nil || head.Index != step.want || !head.Encrypted || (d.uses > 0) != step.wakes ||
			(r.CopyProblem() != nil) != step.full {
			t.Fatalf("step %d: %+v, %v; %d uses; problem: %v", i, head, err, d.uses, r.CopyProblem())
		}
	}
}

func TestCopyThatIsNewerThanTheStateIsKept(t *testing.T) {
	dir := t.TempDir()
	var r *saverFixture
	for _, index := range []uint64{9, 5} {
		r, _ = newFixtureWithDisk(t, dir)
		r.applyEntry(index)
		r.RenewCopies(t.Context())
	}

	kept := disk.QuarantineDirs(dir)
	if len(kept) != 1 {
		t.Fatalf("put aside: %v", kept)
	}
	for dir, want := range map[string]uint64{dir: 5, kept[0]: 9} {
		if head, err := Verify(Path(dir), r.opts.Cipher); err != nil || head.Index != want {
			t.Errorf("%s: %+v, %v", dir, head, err)
		}
	}
}

func TestRollbackIsNoticedAfterTheLogHasGrownAgain(t *testing.T) {
	r, d := newFixtureWithDisk(t, t.TempDir())
	must(t, r.Open(5))
	r.applyEntry(9)
	r.RenewCopies(t.Context())

	returned := *d
	r.opts.Disks = func() []CopyTargetDisk { return []CopyTargetDisk{&returned} }
	r.RenewCopies(t.Context())
	if r.RollbackDir() != "" {
		t.Fatal("a copy of this run counts as a rollback")
	}

	r, _ = newFixtureWithDisk(t, d.dir)
	must(t, r.Open(5))
	r.applyEntry(12)
	r.RenewCopies(t.Context())
	r.RenewCopies(t.Context())
	if head, err := Verify(Path(r.RollbackDir()), r.opts.Cipher); err != nil || head.Index != 9 || r.problems != 1 {
		t.Fatalf("%+v, %v; told %d times", head, err, r.problems)
	}

	must(t, os.RemoveAll(r.RollbackDir()))
	r.renewCopies(t.Context(), time.Now(), copyWhenDue)
	if r.RollbackDir() != "" {
		t.Error("the finding outlasts its directory")
	}
}

func TestCanceledFinishKeepsOldCopy(t *testing.T) {
	r, d := newFixtureWithDisk(t, t.TempDir())
	r.applyEntry(1)
	r.RenewCopies(t.Context())
	r.applyEntry(2)

	ctx, timeIsUp := context.WithCancel(t.Context())
	defer timeIsUp()
	slow := &hangingDisk{d, timeIsUp}
	r.opts.Disks = func() []CopyTargetDisk { return []CopyTargetDisk{slow} }

	r.FinishCopies(ctx)
	if head, err := Verify(Path(d.dir), r.opts.Cipher); err != nil || head.Index != 1 || ctx.Err() == nil {
		t.Errorf("%+v, %v", head, err)
	}
}

func TestCopyIsNotWrittenToEmptyMountPoint(t *testing.T) {
	r, d := newFixtureWithDisk(t, t.TempDir()+"/dfs-blocks")
	r.applyEntry(1)
	r.RenewCopies(t.Context())

	if _, err := os.Stat(d.dir); err == nil || r.CopyProblem() == nil {
		t.Errorf("%v; problem: %v", err, r.CopyProblem())
	}
}

// hangingDisk calls a function in the middle of a write.
type hangingDisk struct {
	*fakeDisk
	meanwhile func()
}

func (d *hangingDisk) FreeBytes() (int64, error) {
	d.meanwhile()
	return d.room, nil
}

func TestSnapshotIsInstalledWhileADiskHangs(t *testing.T) {
	from := newFixture(t, t.TempDir())
	from.applyEntry(9)
	s, err := from.Snapshot()
	must(t, err)
	defer s.Close()

	r, d := newFixtureWithDisk(t, t.TempDir())
	r.applyEntry(1)
	hanging := &hangingDisk{d, sync.OnceFunc(func() { must(t, r.Restore(9, s.Next)) })}
	r.opts.Disks = func() []CopyTargetDisk { return []CopyTargetDisk{hanging} }

	r.RenewCopies(t.Context())
	r.requireCheckpoint(9)
	if head, err := Verify(Path(d.dir), r.opts.Cipher); runtime.GOOS != "windows" && (err != nil || head.Index != 1) {
		t.Errorf("the copy: %+v, %v", head, err)
	}
}
