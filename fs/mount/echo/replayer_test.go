package echo

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/cluster/state"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// replayFixture fakes all dependencies of a Replayer, on a fake clock. The root is watched at first.
type replayFixture struct {
	fstest.Tree
	t        *testing.T
	drive    *fstest.Drive
	replayer Replayer

	mu            sync.Mutex // the test holds it unless it waits
	watched       map[meta.Ino]bool
	searchCost    time.Duration
	stepCost      time.Duration
	searches      int
	releaseErr    error
	onClosedFiles func() (bool, error) // answers for all files; nil: they are closed
	redoneIndex   uint64
	refusals      map[CallKind]error
	steps         []string
}

func runWithReplayer(t *testing.T, test func(*replayFixture)) {
	clocktest.RunFor(t, 2*clock.Day, func(t *testing.T) {
		d := fstest.NewDrive(t, vfs.Options{})
		r := &replayFixture{Tree: fstest.Paths(d.FS), t: t, drive: d, watched: map[meta.Ino]bool{meta.Root: true}}

		r.replayer = Replayer{
			Queue:   NewQueue(),
			Mount:   r,
			State:   r,
			Writers: r,
			Counts:  &ReplayCounts{},
			Log:     slog.New(slog.DiscardHandler),
		}

		go r.replayer.Run(t.Context())
		defer r.lock()()
		r.wait(time.Second)
		d.Meta.Machine().Subscribe(r)
		test(r)
	})
}

func (r *replayFixture) lock() (unlock func()) {
	r.mu.Lock()
	return r.mu.Unlock
}

func (r *replayFixture) Applied(a state.AppliedEntry) { r.replayer.Queue.Add(new(meta.ChangeOf(a))) }
func (r *replayFixture) Reset(uint64)                 {}
func (r *replayFixture) Has(meta.Ino) bool            { defer r.lock()(); return true }
func (r *replayFixture) KnownInodes() []meta.Ino      { return nil }

func (r *replayFixture) Released(context.Context, uint64) error {
	defer r.lock()()
	return r.releaseErr
}

func (r *replayFixture) NewestFullView() (*meta.StateView, error) {
	defer r.lock()()
	return meta.NewView(r.drive.Meta.Machine().At(0)), nil
}

func (r *replayFixture) Watches() (map[meta.Ino]bool, time.Duration) {
	defer r.lock()()
	r.searches++
	return maps.Clone(r.watched), r.searchCost
}

func (r *replayFixture) ClosedFiles(
	_ context.Context, _ FileWriterSessions, inos []meta.Ino,
) ([]meta.Ino, uint64, error) {
	defer r.lock()()
	if r.onClosedFiles != nil {
		if closed, err := r.onClosedFiles(); !closed {
			return nil, 0, err
		}
	}
	return inos, r.redoneIndex, nil
}

func (r *replayFixture) Repeat(_ context.Context, s Step) error {
	unlock := r.lock()
	cost := r.stepCost
	unlock()
	time.Sleep(cost)
	defer r.lock()()

	callNames := map[CallKind]string{Create: "create", Remove: "remove", Move: "move", Touch: "touch", Close: "close"}
	if s.To.Name == "passing" {
		return Outdated
	}
	if r.refusals[s.Call] == nil {
		r.steps = append(r.steps, callNames[s.Call]+" "+strings.TrimSpace(s.From.Name+" "+s.To.Name))
	}
	return r.refusals[s.Call]
}

// wait ends just after a round time, so that no search has the same instant as the next change.
func (r *replayFixture) wait(d time.Duration) {
	r.mu.Unlock()
	defer r.mu.Lock()
	time.Sleep(d + 1)
	synctest.Wait()
}

// expectSteps checks the results of some changes, and the steps of the next minute.
func (r *replayFixture) expectSteps(want string, changes ...error) {
	r.t.Helper()
	r.wait(time.Minute)
	if got, err := strings.Join(r.steps, ", "), errors.Join(changes...); got != want || err != nil {
		r.t.Errorf("the steps are %q, want %q; error: %v", got, want, err)
	}
	r.steps = nil
}

func (r *replayFixture) appendToFile(name string) error {
	f, err := r.Open(name, fstest.CreateOrAppend)
	if err != nil {
		return err
	}
	return errors.Join(f.Append([]byte("x")), f.Sync(), f.Close())
}

func TestReplayerRepeatsOnlyWatchedEventsThenIdles(t *testing.T) {
	runWithReplayer(t, func(r *replayFixture) {
		r.expectSteps("create d", r.Mkdir("d"), r.appendToFile("d/f"))
		r.expectSteps("move f g", r.Rename("d/f", "g"))
		r.expectSteps("close g", r.appendToFile("g"))
		r.expectSteps("touch g", r.Chmod("g", 0o755))
		r.expectSteps("remove g", r.Remove("g"))

		r.replayer.postponedDirs = nil // each pass sets it
		r.wait(24 * time.Hour)
		if r.replayer.postponedDirs != nil || len(r.replayer.Queue.events) > 1 {
			t.Error("an idle replayer has woken up, or has kept events")
		}
	})
}

func TestEventIsDiscardedOnlyAfterALaterWatchSearch(t *testing.T) {
	runWithReplayer(t, func(r *replayFixture) {
		r.watched[meta.Root] = false
		r.searchCost = searchBurst + 150*time.Second/searchTimeDivisor
		r.expectSteps("", r.Mkdir("early"))
		r.watched[meta.Root] = true
		r.expectSteps("", r.Mkdir("late"))
		r.expectSteps("create late")
		r.expectSteps("create known", r.Mkdir("known"))
		if r.searches != 2 {
			t.Errorf("%d searches", r.searches)
		}
	})
}

func TestWatchSearchesStayWithinTimeBudget(t *testing.T) {
	runWithReplayer(t, func(r *replayFixture) {
		r.watched = nil
		r.searchCost = 20 * time.Millisecond

		start := time.Now()
		for i := range 500 {
			if err := r.Mkdir(fmt.Sprint(i)); err != nil {
				t.Fatal(err)
			}
			r.wait(100 * time.Millisecond)
		}

		used := time.Duration(r.searches-1) * r.searchCost
		share := time.Since(start) / searchTimeDivisor
		if used < share || used > share+searchBurst {
			t.Errorf("searches took %v, and their share is %v", used, share)
		}
	})
}

func TestEventFloodIsThrottledAndReplayedLater(t *testing.T) {
	runWithReplayer(t, func(r *replayFixture) {
		const events = 3 * floodEvents
		r.stepCost = time.Millisecond

		for i := 1; i <= events; i++ {
			if err := r.Mkdir(fmt.Sprint(i)); err != nil {
				t.Fatal(err)
			}
			if i%floodEvents == 0 {
				r.wait(floodWindow / 2)
			}
		}

		stepsDuringFlood := len(r.steps)
		r.wait(floodWindow + events*r.stepCost)
		if stepsDuringFlood == 0 || stepsDuringFlood > 2*chunkSize || len(r.steps) != events {
			t.Errorf("%d steps during the flood, and %d after it", stepsDuringFlood, len(r.steps))
		}
	})
}

func TestEventsWaitForARecursiveWatcher(t *testing.T) {
	runWithReplayer(t, func(r *replayFixture) {
		mkdirErr := errors.Join(r.Mkdir("d"), r.Mkdir("d/e"))
		r.wait(watchDelayMax / 2)
		d, err := r.Stat("d")
		r.watched[meta.Ino(d.Ino)] = true
		r.expectSteps("create d, create e", mkdirErr, err)
	})
}

func TestEventsWaitForTheirRelease(t *testing.T) {
	runWithReplayer(t, func(r *replayFixture) {
		r.releaseErr = fault.CutOff
		r.expectSteps("", r.appendToFile("f"))
		r.releaseErr = nil
		r.expectSteps("create f, close f")
	})
}

// Rule 6 of DESIGN.md: a commit is no close.
func TestCloseIsReplayedOnlyAfterTheWriterCloses(t *testing.T) {
	runWithReplayer(t, func(r *replayFixture) {
		reportOpen := func(err error) { r.onClosedFiles = func() (bool, error) { return false, err } }
		reportOpen(nil)
		r.expectSteps("create f, touch f", r.appendToFile("f"))
		reportOpen(fault.Timeout)
		r.expectSteps("")

		r.onClosedFiles = func() (bool, error) { // the next writer begins while the answer is on its way
			reportOpen(nil)
			return true, r.appendToFile("f")
		}
		r.expectSteps("touch f")
		r.onClosedFiles = nil
		r.expectSteps("close f")

		reportOpen(fault.Ended)
		r.expectSteps("touch f", r.appendToFile("f"))
		r.onClosedFiles = nil
		r.expectSteps("")
	})
}

func TestCloseIsNotReplayedForFilesDamagedByPowerCut(t *testing.T) {
	runWithReplayer(t, func(r *replayFixture) {
		err := r.appendToFile("f")
		r.redoneIndex = r.drive.Meta.Index()
		r.expectSteps("create f, touch f", err)
		r.expectSteps("close f", r.appendToFile("f"))
	})

	for dataGen, want := range map[uint64]bool{5: false, 6: true} {
		if CanReplayClose(&meta.Inode{
			Type:    meta.File,
			Size:    1,
			DataGen: dataGen,
			Loss:    meta.FileStampAfterTailLoss{DataGen: 5},
		}) !=
			want {
			t.Errorf("version %d is closable: %v", dataGen, !want)
		}
	}
}

func TestRefusedStepsFallBackToWeakerEvents(t *testing.T) {
	runWithReplayer(t, func(r *replayFixture) {
		r.expectSteps("create a", r.Mkdir("a"))
		r.refusals = map[CallKind]error{Move: Outdated, Remove: Outdated}
		r.expectSteps("create b", r.Rename("a", "b"))
		r.refusals = map[CallKind]error{Move: InUse, Create: InUse}
		r.expectSteps("touch ., touch c", r.Rename("b", "c"))
		r.refusals = map[CallKind]error{Remove: errForbidden}
		r.expectSteps("touch .", r.Rmdir("c"))

		r.refusals = map[CallKind]error{Close: InUse}
		r.expectSteps("create f, touch f", r.appendToFile("f"))
		r.refusals = map[CallKind]error{Touch: errForbidden}
		r.expectSteps("", r.Chmod("f", 0o600))
		r.expectGaps(4)
	})
}

func TestGapTouchesWatchedDirectories(t *testing.T) {
	runWithReplayer(t, func(r *replayFixture) {
		r.replayer.Queue.NoteLoss()
		r.expectSteps("touch .")
		r.refusals = map[CallKind]error{Create: fault.Timeout}
		r.expectSteps("touch .", r.Mkdir("d"))

		r.watched = nil
		r.replayer.Queue.NoteLoss()
		r.expectSteps("")
		if r.replayer.Counts.Gaps.Load() != 2 {
			t.Errorf("%d gaps", r.replayer.Counts.Gaps.Load())
		}
	})
}

func (r *replayFixture) expectGaps(want uint64) {
	r.t.Helper()
	if got := r.replayer.Counts.Gaps.Load(); got != want {
		r.t.Errorf("%d gaps, want %d", got, want)
	}
}

func TestEventsWaitForABusyDirectory(t *testing.T) {
	runWithReplayer(t, func(r *replayFixture) {
		busyRefusals := map[CallKind]error{Create: Busy, Move: Busy}
		r.refusals = busyRefusals
		err := r.Mkdir("a")
		r.wait(gapTimeout / 2)
		r.refusals = nil
		r.expectSteps("create a", err)
		r.expectGaps(0)

		for wait, want := range map[time.Duration]string{0: "move a b", busyTimeout: ""} {
			r.refusals = busyRefusals
			r.expectSteps("touch ., touch b", r.Rename("a", "b"))
			r.wait(wait)
			r.refusals = nil
			r.expectSteps(want)
			r.expectSteps("move b a", r.Rename("b", "a"))
		}
		r.expectGaps(2)
	})
}

func TestChainedRenamesAreNotReplayedAsRemoval(t *testing.T) {
	runWithReplayer(t, func(r *replayFixture) {
		r.expectSteps("create a", r.Mkdir("a"))
		r.expectSteps("move a b, move passing b", r.Rename("a", "passing"), r.Rename("passing", "b"))
	})
}

func TestNewFileCountsAsGapOnlyIfItStaysEmpty(t *testing.T) {
	runWithReplayer(t, func(r *replayFixture) {
		for _, name := range []string{"empty", "filled"} {
			f, err := r.Open(name, fstest.CreateOrAppend)
			if err != nil || f.Sync() != nil || f.Close() != nil {
				t.Fatal(name, err)
			}
		}
		r.wait(time.Second)
		r.expectSteps("create empty, create filled, close filled", r.appendToFile("filled"))
		r.expectGaps(1)
	})
}
