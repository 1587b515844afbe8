package drive

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"dfs/cluster/events"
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
	mount.Events = events.NewRecentRing()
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

		if err := mount.LogWriteBack(t.Context(), time.Second); err != nil {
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

	if err := mount.LogWriteBack(t.Context(), time.Second); !errors.Is(err, fault.Busy) {
		t.Errorf("got %v, want %v", err, fault.Busy)
	}
}

func TestLogWriteBackFailsTasksThatRanDuringARefusal(t *testing.T) {
	for name, lose := range map[string]func(*Mount){
		"refused name":  func(d *Mount) { d.reportRefusedChanges([]string{"/out/result"}) },
		"conflict copy": func(d *Mount) { d.reportRescued(meta.Root, false) },
	} {
		clocktest.Run(t, func(t *testing.T) {
			withRule, without := newServingMount(t, true), newServingMount(t, false)
			lose(withRule)
			lose(without)
			time.Sleep(time.Minute)

			if err := withRule.LogWriteBack(t.Context(), time.Hour); !errors.Is(err, fault.Conflict) {
				t.Errorf("%s: a task that began earlier gets %v, want %v", name, err, fault.Conflict)
			}
			if err := withRule.LogWriteBack(t.Context(), time.Second); err != nil {
				t.Errorf("%s: a task that began later gets %v", name, err)
			}
			if err := without.LogWriteBack(t.Context(), time.Hour); err != nil {
				t.Errorf("%s: a task on a drive without rules gets %v", name, err)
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
		first.reportRefusedChanges([]string{"/out/result"})
		time.Sleep(time.Minute)

		next := newServingMount(t, false)
		next.writeBack.open(ledger.Open(memory))

		if err := next.LogWriteBack(t.Context(), time.Hour); !errors.Is(err, fault.Conflict) {
			t.Errorf("a task that began earlier gets %v, want %v", err, fault.Conflict)
		}
		if err := next.LogWriteBack(t.Context(), time.Second); err != nil {
			t.Errorf("a task that began later gets %v", err)
		}
	})
}
