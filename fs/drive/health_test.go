package drive

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"dfs/cluster/statelog"
	"dfs/fs/fstest"
	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// newServingMount returns a mount with the parts that LogWriteBack uses.
func newServingMount(t *testing.T, writeBack bool) *Mount {
	drive := fstest.NewDrive(t, vfs.Options{})
	if writeBack {
		if _, err := drive.Meta.Apply(t.Context(), meta.SetWriteBack{Dir: meta.Root, On: true}); err != nil {
			t.Fatal(err)
		}
	}

	mount := &Mount{FS: drive.FS}
	mount.Store = &MetaStore{Client: &statelog.Client{Machine: drive.Meta.Machine()}}
	mount.Started = &atomic.Bool{}
	mount.Started.Store(true)
	return mount
}

func TestLogWriteBackReturnsWhenLogHasClosedFiles(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		mount := newServingMount(t, true)
		result := strings.Repeat("x", 1000)
		tree := fstest.Paths(mount.FS)
		if err := tree.Mkdir("out"); err != nil {
			t.Fatal(err)
		}
		f, err := tree.Open("out/result", fstest.CreateOrTruncate)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(f.Append([]byte(result)), f.Close()); err != nil {
			t.Fatal(err)
		}
		if !mount.FS.AnyUnflushed() {
			t.Fatal("the close was not answered early")
		}

		if err := mount.LogWriteBack(t.Context(), time.Second, nil); err != nil {
			t.Fatal(err)
		}

		v := mount.Store.FullView(0)
		defer v.Close()
		dir, _ := v.Lookup(meta.Root, "out")
		if st, err := v.Lookup(dir.Ino, "result"); err != nil || st.Size != int64(len(result)) {
			t.Errorf("the log has %d bytes, want %d: %v", st.Size, len(result), err)
		}
	})
}

// The journal of the last daemon may have the task's changes.
func TestLogWriteBackIsBusyUntilMountServes(t *testing.T) {
	mount := newServingMount(t, true)
	mount.Started.Store(false)

	if err := mount.LogWriteBack(t.Context(), time.Second, nil); !errors.Is(err, fault.Busy) {
		t.Errorf("got %v, want %v", err, fault.Busy)
	}
}

func TestLogWriteBackFailsOnlyAttemptsThatMayHaveALoss(t *testing.T) {
	const attempt, other = 100, 200
	for _, tc := range []struct {
		name      string
		hasRule   bool
		lossOf    uint32
		age       time.Duration
		processes []uint32
		fails     bool
	}{
		{"its own loss", true, attempt, time.Hour, []uint32{other + 1, attempt}, true},
		{"the loss of another attempt", true, other, time.Hour, []uint32{attempt}, false},
		{"a loss of unknown writers", true, anyTask, time.Hour, []uint32{attempt}, true},
		{"an attempt with unknown processes", true, other, time.Hour, nil, true},
		{"an attempt that began later", true, anyTask, time.Second, []uint32{attempt}, false},
		{"a drive without rules", false, attempt, time.Hour, []uint32{attempt}, false},
	} {
		clocktest.Run(t, func(t *testing.T) {
			mount := newServingMount(t, tc.hasRule)
			mount.writeBack.noteLateLoss([]uint32{tc.lossOf})
			time.Sleep(time.Minute)

			err := mount.LogWriteBack(t.Context(), tc.age, tc.processes)

			if errors.Is(err, fault.Conflict) != tc.fails || (err != nil && !tc.fails) {
				t.Errorf("%s: got %v, want a conflict: %v", tc.name, err, tc.fails)
			}
		})
	}
}

func TestRefusalOutlastsReloadAndRemovalOfTheRule(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		memory := make([]byte, ledger.SizeFor(16))
		first := newServingMount(t, true)
		first.writeBack.open(ledger.New(memory, ledger.MountTerms{}))
		first.writeBack.noteUse()
		first.writeBack.noteLateLoss([]uint32{100})
		time.Sleep(time.Minute)

		next := newServingMount(t, false)
		next.writeBack.open(ledger.Open(memory))

		if err := next.LogWriteBack(t.Context(), time.Hour, []uint32{200}); !errors.Is(err, fault.Conflict) {
			t.Errorf("a task that began earlier gets %v, want %v", err, fault.Conflict)
		}
		if err := next.LogWriteBack(t.Context(), time.Second, nil); err != nil {
			t.Errorf("a task that began later gets %v", err)
		}
	})
}
