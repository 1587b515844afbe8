// Package pin keeps trees of the drive complete in this peer's cache, so that they can be read without any other peer.
//
// A pin is a path and a user. It is a matter of this machine alone: nothing about it is in the log. For each pin, the
// Keeper has a tree with the directories and the spans of the files, and holds their extents in the cache. One
// goroutine reads those inodes again that the log has touched (tree.go). Another fetches the missing spans (fetch.go).
// A Status is always counted from the cache itself. Pins that do not fit give way to the others (room.go), and the
// mount asks which of its own writes belong into the cache (covers.go).
//
// Keeper.turn guards the trees. It is a channel with one slot, because it is held while the local state is read. It is
// never held while other peers are asked.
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

// Rights are those of a pin's user.
type Rights interface {
	// Find returns the inode at a path, if the user may search the directories on the way.
	Find(v *meta.Image, path string) (meta.Inode, error)
	// MayRead reports whether the user may read a file, or list and search a directory.
	MayRead(v *meta.Image, n meta.Inode) (bool, error)
}

// Options are the parts that a Keeper uses. All are required.
type Options struct {
	File     string // the list of pins
	Cipher   *crypt.Local
	Cache    *cache.Cache
	Touched  *watch.Touched
	View     func() (*meta.Image, error) // returns the newest state
	RightsOf func(Pin) Rights
	Fetch    func(ctx context.Context, s blockstore.Span, l placement.Location, dst []byte) error
	// SaveState makes sure that a start without other peers shows a state that is at least as new as the present one.
	SaveState func(context.Context) error
	Log       *slog.Logger
}

// pinsMax limits the pins of one machine, because each of their paths is looked up after every change of the drive.
const pinsMax = 256

// Keeper keeps the pins of one peer. It is safe for concurrent use.
type Keeper struct {
	o       Options
	changed chan struct{} // wakes follow
	wanted  chan struct{} // wakes fetchAll

	pins, pending atomic.Int64
	places        atomic.Pointer[places] // nil without pins

	turn   chan struct{}
	trees  []*tree
	unread error // why the list of pins could not be read
	known  bool  // every tree has been walked once, so the cache may evict
	inodes int   // in all trees
	dirty  bool  // a tree has changed since SaveState
	noRoom bool  // a try has failed for lack of room
	freed  bool  // a hold has ended since the last step
}

// Open reads the list of pins. If that fails, List says so.
func Open(o Options) *Keeper {
	k := &Keeper{o: o, changed: make(chan struct{}, 1), wanted: make(chan struct{}, 1), turn: make(chan struct{}, 1)}
	var pins []Pin
	if pins, k.unread = load(o.File, o.Cipher); k.unread != nil {
		o.Log.Error("cannot read the list of pins: no files are kept for reading without the cluster", "err", k.unread)
	}
	for _, p := range pins {
		k.trees = append(k.trees, k.newTree(p))
	}
	k.listChanged()
	return k
}

// Run follows the drive and fetches, until ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	var all sync.WaitGroup
	all.Go(func() { k.fetchAll(ctx) })
	k.follow(ctx)
	all.Wait()
	return nil
}

// inTurn runs fn while no other goroutine uses the trees.
func (k *Keeper) inTurn(ctx context.Context, fn func() error) error {
	select {
	case k.turn <- struct{}{}:
		defer func() { <-k.turn }()
	case <-ctx.Done():
		return fault.Because("pin", fault.EndOf(ctx), ctx.Err())
	}
	err := fn()
	pending := 0
	for _, t := range k.trees {
		pending += len(t.stale) + len(t.lacking)
	}
	k.pending.Store(int64(pending))
	return err
}

// Counts returns the number of pins, and of their inodes that must still be read or fetched. It does not wait.
func (k *Keeper) Counts() (pins, pending int64) { return k.pins.Load(), k.pending.Load() }

// Add adds a pin, or replaces that of the same path and user. The caller has checked that the user may read the path.
func (k *Keeper) Add(ctx context.Context, p Pin) error {
	return k.inTurn(ctx, func() error {
		same := func(q Pin) bool { return q.Path == p.Path && q.UID == p.UID }
		i := slices.IndexFunc(k.trees, func(t *tree) bool { return same(t.Pin) })
		if i < 0 && len(k.trees) >= pinsMax {
			return fault.Advise(fault.New("pin", fault.Quota, "this machine has %d pins already", pinsMax),
				"pin a directory instead of its files")
		}
		if err := k.save(append(k.without(same), p)); err != nil {
			return err
		}
		if i < 0 {
			k.trees = append(k.trees, k.newTree(p))
		} else {
			k.trees[i].Pin, k.trees[i].rights = p, k.o.RightsOf(p)
			k.trees[i].touch(nil, true)
			k.forgetFailures()
		}
		k.listChanged()
		return nil
	})
}

// Remove removes the pins for which match is true, and returns their number. Their data stays until room is needed.
func (k *Keeper) Remove(ctx context.Context, match func(Pin) bool) (removed int, err error) {
	err = k.inTurn(ctx, func() error {
		rest := k.without(match)
		if removed = len(k.trees) - len(rest); removed == 0 {
			return k.unread
		}
		if err := k.save(rest); err != nil {
			return err
		}
		k.trees = slices.DeleteFunc(k.trees, func(t *tree) bool {
			if match(t.Pin) {
				t.clear()
			}
			return match(t.Pin)
		})
		k.listChanged()
		return nil
	})
	return removed, err
}

func (k *Keeper) without(match func(Pin) bool) (rest []Pin) {
	for _, t := range k.trees {
		if !match(t.Pin) {
			rest = append(rest, t.Pin)
		}
	}
	return rest
}

// save writes the list of pins. It replaces a damaged one, but none that may become readable again.
func (k *Keeper) save(pins []Pin) error {
	if k.unread != nil && !errors.Is(k.unread, fault.Corrupt) {
		return fault.Advise(k.unread, "make the file readable, then dfsd reload")
	}
	err := store(k.o.File, k.o.Cipher, pins)
	if err == nil {
		k.unread = nil
	}
	return err
}

func (k *Keeper) listChanged() {
	slices.SortFunc(k.trees, func(a, b *tree) int {
		return cmp.Or(cmp.Compare(a.Path, b.Path), cmp.Compare(a.UID, b.UID))
	})
	k.pins.Store(int64(len(k.trees)))
	if len(k.trees) > 0 {
		k.o.Touched.Follow(k.changed)
	} else {
		k.o.Touched.Follow(nil)
	}
	clock.Wake(k.changed)
}

const (
	followPause = 100 * time.Millisecond // at least, so that changes come together
	followRest  = 4                      // times the duration of the last step, so that a busy tree takes no processor
	failedPause = time.Second
)

// follow keeps the trees equal to the state.
func (k *Keeper) follow(ctx context.Context) {
	for clock.Await(ctx, k.changed) {
		began := time.Now()
		var more, save bool
		err := k.inTurn(ctx, func() (err error) {
			if more, err = k.step(); err == nil && !more {
				save, k.dirty = k.dirty, false
			}
			return err
		})
		pause := max(followPause, followRest*time.Since(began))
		switch {
		case err != nil: // List reports it
			pause, more = failedPause, true
		case more:
			pause = 0
		case save:
			_ = k.o.SaveState(ctx) // it fails only when the peer ends
		}
		if more {
			clock.Wake(k.changed)
		}
		clock.Sleep(ctx, pause)
	}
}

// stepInodes limits the inodes that one step reads for each tree, and so the time for which it has the turn.
const stepInodes = 2048

// step brings the trees nearer to the newest state, and reports whether more steps are needed.
func (k *Keeper) step() (more bool, err error) {
	if len(k.trees) > 0 {
		inos, all := k.o.Touched.Take()
		for _, t := range k.trees {
			t.touch(inos, all)
		}
		v, err := k.o.View()
		if err != nil {
			return true, err
		}
		defer v.Close()
		for _, t := range k.trees {
			if err := t.update(v, stepInodes); err != nil {
				return true, err
			}
			more = more || len(t.stale) > 0
		}
	}
	if k.known || !more {
		k.shareRoom()
	}
	k.publishPlaces()
	if k.noRoom && k.freed {
		k.noRoom = false
		k.forgetFailures()
	}
	k.freed = false
	if !more && !k.known {
		k.known = true
		k.o.Cache.BeginEvicting()
		k.retry(true) // a smaller cache has lost held extents
	}
	return more, nil
}
