// Package pin keeps trees of the drive complete in this peer's cache, so that they can be read without any other peer.
//
// A pin is a path and a user. It is a matter of this machine alone: nothing about it is in the log. For each pin, the
// Set has a tree with the directories and the spans of the files, and holds their extents in the cache. One
// goroutine reads those inodes again that the log has touched (tree.go). Another fetches the missing spans (fetch.go).
// A Status is always counted from the cache itself. Pins that do not fit give way to the others (room.go), and the
// mount asks which of its own writes belong into the cache (covers.go).
//
// Set.treesLock guards the trees. It is a channel with one slot, because it is held while the local state is read. It
// is never held while other peers are asked.
package pin

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/cache"
	"dfs/blockstore/crypt"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/fs/watch"
	"dfs/net/clock"
	"dfs/net/fault"
)

// Pin asks for everything at or below a path that a user may read.
type Pin struct {
	Path   string // clean and absolute
	UID    uint32
	Groups []uint32 // as they were when the pin was added
}

// ReadAccessChecker checks the rights of a pin's user.
type ReadAccessChecker interface {
	// Find returns the inode at a path, if the user may search the directories on the way.
	Find(v *meta.StateView, path string) (meta.Inode, error)
	// MayRead reports whether the user may read a file, or list and search a directory.
	MayRead(v *meta.StateView, n meta.Inode) (bool, error)
}

// Options are the parts that a Set uses. All are required.
type Options struct {
	File     string // the list of pins
	Cipher   *crypt.LocalCipher
	Cache    *cache.Cache
	Touched  *watch.TouchedInodes
	View     func() (*meta.StateView, error) // returns the newest state
	RightsOf func(Pin) ReadAccessChecker
	Fetch    func(ctx context.Context, s blockstore.Span, l placement.ExtentLocation, dst []byte) error
	// SaveState makes sure that a start without other peers shows a state that is at least as new as the present one.
	SaveState func(context.Context) error
	Log       *slog.Logger
}

// pinsMax limits the pins of one machine, because each of their paths is looked up after every change of the drive.
const pinsMax = 256

// Set has the pins of one peer. It is safe for concurrent use.
type Set struct {
	opts         Options
	followerWake chan struct{} // wakes followChanges
	fetcherWake  chan struct{} // wakes runFetcher

	pinCount, pendingCount atomic.Int64
	pinIndex               atomic.Pointer[pinIndex] // nil without pins

	treesLock     chan struct{}
	trees         []*pinnedTree
	loadErr       error // why the list of pins could not be read
	firstScanDone bool  // every tree has been walked once, so the cache may evict
	inodeCount    int   // in all trees
	needsSave     bool  // a tree has changed since SaveState
	lackedRoom    bool  // a try has failed for lack of room
	holdReleased  bool  // a hold has ended since the last step
}

// Open reads the list of pins. If that fails, List says so.
func Open(opts Options) *Set {
	set := &Set{
		opts:         opts,
		followerWake: make(chan struct{}, 1),
		fetcherWake:  make(chan struct{}, 1),
		treesLock:    make(chan struct{}, 1),
	}
	var pins []Pin
	if pins, set.loadErr = loadPins(opts.File, opts.Cipher); set.loadErr != nil {
		opts.Log.Error("cannot read the list of pins: no files are kept for reading without the cluster", "err",
			set.loadErr)
	}
	for _, p := range pins {
		set.trees = append(set.trees, set.newPinnedTree(p))
	}
	set.notePinsChanged()
	return set
}

// Run follows the drive and fetches, until ctx ends.
func (set *Set) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	wg.Go(func() { set.runFetcher(ctx) })
	set.followChanges(ctx)
	wg.Wait()
	return nil
}

// withTrees runs fn while no other goroutine uses the trees.
func (set *Set) withTrees(ctx context.Context, fn func() error) error {
	select {
	case set.treesLock <- struct{}{}:
		defer func() { <-set.treesLock }()
	case <-ctx.Done():
		return fault.WrapKind("pin", fault.KindOfContext(ctx), ctx.Err())
	}
	err := fn()
	pending := 0
	for _, t := range set.trees {
		pending += len(t.staleInodes) + len(t.incompleteFiles)
	}
	set.pendingCount.Store(int64(pending))
	return err
}

// Counts returns the number of pins, and of their inodes that must still be read or fetched. It does not wait.
func (set *Set) Counts() (pins, pending int64) { return set.pinCount.Load(), set.pendingCount.Load() }

// Add adds a pin, or replaces that of the same path and user. The caller has checked that the user may read the path.
func (set *Set) Add(ctx context.Context, p Pin) error {
	return set.withTrees(ctx, func() error {
		same := func(q Pin) bool { return q.Path == p.Path && q.UID == p.UID }
		i := slices.IndexFunc(set.trees, func(t *pinnedTree) bool { return same(t.Pin) })
		if i < 0 && len(set.trees) >= pinsMax {
			return fault.Advise(fault.New("pin", fault.Quota, "this machine has %d pins already", pinsMax),
				"pin a directory instead of its files")
		}

		if err := set.savePins(append(set.pinsExcept(same), p)); err != nil {
			return err
		}

		if i < 0 {
			set.trees = append(set.trees, set.newPinnedTree(p))
		} else {
			set.trees[i].Pin, set.trees[i].rights = p, set.opts.RightsOf(p)
			set.trees[i].markStale(nil, true)
			set.forgetFailures()
		}
		set.notePinsChanged()
		return nil
	})
}

// Remove removes the pins for which match is true, and returns their number. Their data stays until room is needed.
func (set *Set) Remove(ctx context.Context, match func(Pin) bool) (removed int, err error) {
	err = set.withTrees(ctx, func() error {
		remainingPins := set.pinsExcept(match)
		if removed = len(set.trees) - len(remainingPins); removed == 0 {
			return set.loadErr
		}
		if err := set.savePins(remainingPins); err != nil {
			return err
		}

		set.trees = slices.DeleteFunc(set.trees, func(t *pinnedTree) bool {
			if match(t.Pin) {
				t.clear()
			}
			return match(t.Pin)
		})
		set.notePinsChanged()
		return nil
	})
	return removed, err
}

func (set *Set) pinsExcept(match func(Pin) bool) (rest []Pin) {
	for _, t := range set.trees {
		if !match(t.Pin) {
			rest = append(rest, t.Pin)
		}
	}
	return rest
}

// savePins writes the list of pins. It replaces a damaged one, but none that may become readable again.
func (set *Set) savePins(pins []Pin) error {
	if set.loadErr != nil && !errors.Is(set.loadErr, fault.Corrupt) {
		return fault.Advise(set.loadErr, "make the file readable, then dfsd reload")
	}
	err := storePins(set.opts.File, set.opts.Cipher, pins)
	if err == nil {
		set.loadErr = nil
	}
	return err
}

func (set *Set) notePinsChanged() {
	slices.SortFunc(set.trees, func(a, b *pinnedTree) int {
		return cmp.Or(cmp.Compare(a.Path, b.Path), cmp.Compare(a.UID, b.UID))
	})
	set.pinCount.Store(int64(len(set.trees)))
	if len(set.trees) > 0 {
		set.opts.Touched.Follow(set.followerWake)
	} else {
		set.opts.Touched.Follow(nil)
	}
	clock.Wake(set.followerWake)
}

const (
	followPause = 100 * time.Millisecond // at least, so that changes come together
	// times the duration of the last step, so that a busy tree takes no processor
	followPauseRatio = 4
	failedPause      = time.Second
)

// followChanges keeps the trees equal to the state.
func (set *Set) followChanges(ctx context.Context) {
	for clock.Await(ctx, set.followerWake) {
		began := time.Now()
		var more, save bool
		err := set.withTrees(ctx, func() (err error) {
			if more, err = set.updateTrees(); err == nil && !more {
				save, set.needsSave = set.needsSave, false
			}
			return err
		})

		pause := max(followPause, followPauseRatio*time.Since(began))
		switch {
		case err != nil: // List reports it
			pause = failedPause
			more = true
		case more:
			pause = 0
		case save:
			_ = set.opts.SaveState(ctx) // it fails only when the peer ends
		}

		if more {
			clock.Wake(set.followerWake)
		}
		clock.Sleep(ctx, pause)
	}
}

// stepInodes limits the inodes that one step reads for each tree, and so the time for which it holds treesLock.
const stepInodes = 2048

// updateTrees brings the trees nearer to the newest state, and reports whether more steps are needed.
func (set *Set) updateTrees() (more bool, err error) {
	if len(set.trees) > 0 {
		inos, all := set.opts.Touched.Take()
		for _, t := range set.trees {
			t.markStale(inos, all)
		}
		v, err := set.opts.View()
		if err != nil {
			return true, err
		}
		defer v.Close()
		for _, t := range set.trees {
			if err := t.update(v, stepInodes); err != nil {
				return true, err
			}
			more = more || len(t.staleInodes) > 0
		}
	}

	if set.firstScanDone || !more {
		set.allocateCacheRoom()
	}
	set.publishIndex()

	// Files that found no room get another attempt once a hold has ended.
	if set.lackedRoom && set.holdReleased {
		set.lackedRoom = false
		set.forgetFailures()
	}
	set.holdReleased = false

	// Eviction may begin only now that all pinned extents are held.
	if !more && !set.firstScanDone {
		set.firstScanDone = true
		set.opts.Cache.BeginEvicting()
		set.requeueFiles(true) // a smaller cache has lost held extents
	}
	return more, nil
}
