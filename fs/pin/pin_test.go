package pin

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/cache"
	"dfs/blockstore/crypt"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/watch"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// pinRig is a drive with a Set.
type pinRig struct {
	*metatest.Local
	*Set
	t           *testing.T
	dir         string
	touched     watch.TouchedInodes
	stop        func()
	extentCount uint16
	offline     atomic.Bool
	saveMu      sync.Mutex
	savedIndex  atomic.Uint64 // the index at the last SaveState
}

func newRig(t *testing.T, size int64) *pinRig {
	l, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{Peers: 3})
	must(t, err)
	r := &pinRig{Local: l, t: t, dir: t.TempDir(), stop: func() {}}
	l.Machine().Subscribe(&r.touched)
	t.Cleanup(func() { r.stop() })
	r.restart(size)
	return r
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (r *pinRig) view() (*meta.StateView, error) {
	return meta.NewView(r.Machine().At(0)), nil
}

func (r *pinRig) saveState(context.Context) error {
	r.saveMu.Lock()
	defer r.saveMu.Unlock()
	r.savedIndex.Store(r.Machine().Applied())
	return nil
}

func (r *pinRig) restart(size int64) {
	r.stop()
	r.Set = Open(Options{
		File:      filepath.Join(r.dir, "pins"),
		Cipher:    crypt.NewLocalCipher(crypt.Key{1}),
		Cache:     cache.Open(cache.Options{Dir: filepath.Join(r.dir, "cache"), Size: size}),
		View:      r.view,
		RightsOf:  func(Pin) ReadAccessChecker { return unprivilegedUser{} },
		Log:       slog.New(slog.DiscardHandler),
		Touched:   &r.touched,
		SaveState: r.saveState,
		Fetch: func(_ context.Context, _ blockstore.Span, _ placement.ExtentLocation, dst []byte) error {
			clear(dst)
			if r.offline.Load() {
				return fault.Unreachable
			}
			return nil
		},
	})
	r.start()
}

func (r *pinRig) start() {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { r.Run(ctx) })
	r.stop = func() { cancel(); running.Wait() }
}

// unprivilegedUser is a ReadAccessChecker for a user who owns nothing.
type unprivilegedUser struct{}

func (unprivilegedUser) Find(v *meta.StateView, path string) (n meta.Inode, err error) {
	n, err = v.Stat(meta.Root)
	for _, name := range strings.FieldsFunc(path, func(r rune) bool { return r == '/' }) {
		if err == nil {
			n, err = v.Lookup(n.Ino, name)
		}
	}
	return n, err
}

func (unprivilegedUser) MayRead(_ *meta.StateView, n meta.Inode) (bool, error) {
	return n.Mode&4 != 0, nil
}

func (r *pinRig) mustApply(op meta.Op) meta.Ino {
	r.t.Helper()
	res, err := r.Apply(r.t.Context(), op)
	must(r.t, err)
	return res.Inode.Ino
}

func (r *pinRig) mkdir(dir meta.Ino, name string) meta.Ino {
	return r.mustApply(meta.Create{Dir: dir, Name: name, Type: meta.Dir, Mode: 0o755})
}

const extentRoom = 4096 // cache space that one extent of these tests takes

func (r *pinRig) newExtent(off int64) extent.Extent {
	r.extentCount++
	return extent.Extent{
		Off:      off,
		Location: placement.ExtentLocation{Data: 1, Peers: r.Peers()[:2]},
		Span:     blockstore.Span{Extent: blockstore.ID{1, byte(r.extentCount), byte(r.extentCount >> 8)}, Count: 2},
	}
}

func (r *pinRig) commitOp(ino meta.Ino, off int64) meta.Op {
	return meta.Commit{Ino: ino, Extents: []extent.Extent{r.newExtent(off)}, End: off + 1024, Synced: true}
}

func (r *pinRig) createFile(dir meta.Ino, name string) meta.Ino {
	ino := r.mustApply(meta.Create{Dir: dir, Name: name, Type: meta.File, Mode: 0o644})
	r.mustApply(r.commitOp(ino, 0))
	return ino
}

func anyPin(Pin) bool { return true }

// waitForFirstPin returns the first pin once no work is left for it. A pin that counts as cached is verified.
func (r *pinRig) waitForFirstPin() Status {
	r.t.Helper()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); <-tick.C {
		list, err := r.List(r.t.Context(), anyPin)
		must(r.t, err)
		if s := list[0]; s.IsCached() || s.State == Incomplete || s.State == Missing {
			if s.IsCached() {
				r.requireFullyCached(s)
			}
			return s
		}
	}
	r.t.Fatal("the pin does not settle")
	return Status{}
}

// requireFullyCached compares a pin with a plain walk.
func (r *pinRig) requireFullyCached(s Status) {
	r.t.Helper()
	v, _ := r.view()
	defer v.Close()
	top, err := unprivilegedUser{}.Find(v, s.Path)
	must(r.t, err)

	var files, denied int64
	seen := map[meta.Ino]bool{}
	for todo := []meta.Inode{top}; len(todo) > 0; todo = todo[1:] {
		n := todo[0]
		switch {
		case seen[n.Ino]:
		case n.Mode&4 == 0:
			denied++
		case n.Type == meta.Dir:
			list, err := v.List(n.Ino, 0, 1<<20)
			must(r.t, err)
			for _, e := range list {
				todo = append(todo, e.Inode)
			}
		default:
			files++
			m, err := v.Extents(n.Ino, 0, meta.SizeMax)
			must(r.t, err)
			for _, e := range m {
				if !r.opts.Cache.Read(e.Span, make([]byte, e.Span.Bytes())) {
					r.t.Fatalf("%s, but %v of inode %d is missing", s.State, e.Span, n.Ino)
				}
			}
		}
		seen[n.Ino] = true
	}

	if s.Files != files || s.FilesHere != files || s.Denied != denied || (s.State == Partial) != (denied > 0) {
		r.t.Fatalf("%+v, and the tree has %d files, and %d that are denied", s, files, denied)
	}
	if r.savedIndex.Load() != v.Index() {
		r.t.Fatalf("%s, but a crash could lose the entries after %d", s.State, r.savedIndex.Load())
	}
}

func (r *pinRig) requireState(what string, want State) Status {
	r.t.Helper()
	s := r.waitForFirstPin()
	if s.State != want {
		r.t.Fatalf("%s: %+v, want %s", what, s, want)
	}
	return s
}

func TestPinFollowsRandomChanges(t *testing.T) {
	r := newRig(t, 1<<30)
	rng := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	dirs := []meta.Ino{meta.Root, r.mkdir(meta.Root, "top")}
	files := []meta.Ino{r.createFile(meta.Root, "a")}
	must(t, r.Add(t.Context(), Pin{Path: "/top"}))
	randomDir := func() meta.Ino { return dirs[rng.IntN(len(dirs))] }
	randomFile := func() meta.Ino { return files[rng.IntN(len(files))] }
	randomName := func() string { return string(rune('a' + rng.IntN(3))) }

	for range 60 {
		for range 1 + rng.IntN(30) {
			ops := []meta.Op{
				meta.Create{Dir: randomDir(), Name: randomName(), Type: meta.File, Mode: 0o644},
				meta.Create{
					Dir:  dirs[rng.IntN(min(4, len(dirs)))],
					Name: randomName() + "d",
					Type: meta.Dir,
					Mode: 0o755,
				},
				meta.Link{Ino: randomFile(), Dir: randomDir(), Name: randomName()},
				meta.Unlink{Dir: randomDir(), Name: randomName()},
				meta.Rename{
					OldDir:  randomDir(),
					OldName: randomName(),
					NewDir:  randomDir(),
					NewName: randomName(),
					Flags:   rng.Uint32N(3),
				},
				meta.Rename{
					OldDir:  randomDir(),
					OldName: randomName() + "d",
					NewDir:  randomDir(),
					NewName: randomName() + "d",
				},
				meta.SetAttr{Ino: randomFile(), Mask: meta.SetMode, Mode: []uint32{0o644, 0o644, 0o600}[rng.IntN(3)]},
				r.commitOp(randomFile(), 512*rng.Int64N(4)),
			}

			op := ops[rng.IntN(len(ops))]
			res, err := r.Apply(t.Context(), op)
			if c, ok := op.(meta.Create); ok && err == nil && c.Type == meta.Dir {
				dirs = append(dirs, res.Inode.Ino)
			} else if ok && err == nil {
				files = append(files, res.Inode.Ino)
			}
		}
		if s := r.waitForFirstPin(); !s.IsCached() {
			t.Fatalf("%+v", s)
		}
	}

	r.mustApply(meta.Rename{OldDir: meta.Root, OldName: "top", NewDir: meta.Root, NewName: "gone"})
	r.requireState("a renamed root", Missing)
	r.stop() // a fetch holds its extent until it ends, even if no file has that extent any more
	if held := r.opts.Cache.Usage().Held; held != 0 || r.inodeCount != 0 {
		t.Errorf("%d bytes and %d inodes are left", held, r.inodeCount)
	}

	r.start()
	r.mustApply(meta.Rename{OldDir: meta.Root, OldName: "gone", NewDir: meta.Root, NewName: "top"})
	r.offline.Store(true)
	if s := r.waitForFirstPin(); !s.IsCached() {
		t.Fatalf("a root that is back: %+v", s)
	}
}

func TestPinFollowsRewrittenData(t *testing.T) {
	r := newRig(t, 1<<20)
	ino := r.createFile(meta.Root, "a")
	must(t, r.Add(t.Context(), Pin{Path: "/a"}))
	r.requireState("at first", Complete)

	currentExtent := func() extent.Extent {
		v, _ := r.view()
		defer v.Close()
		m, err := v.Extents(ino, 0, 1024)
		must(t, err)
		return m[0]
	}

	r.mustApply(meta.ReplaceExtents{
		Ino: ino,
		Old: []extent.Extent{currentExtent()},
		New: []extent.Extent{r.newExtent(0)},
	})
	r.requireState("defragmented", Complete)

	pack := r.newExtent(0)
	r.mustApply(meta.PackSmallFiles{
		Span:     pack.Span,
		Location: pack.Location,
		Pieces:   []meta.PackedPiece{{Ino: ino, Span: currentExtent().Span}},
	})
	r.requireState("packed", Complete)

	r.mustApply(meta.MakeStripe{
		Stripe: meta.Stripe{ID: blockstore.ID{0xee}, Data: 2, Parity: 1, Blocks: 1, Peers: r.Peers()},
		Pieces: []meta.PackedPiece{{Ino: ino, Span: currentExtent().Span}},
	})
	r.requireState("striped", Complete)
	if r.opts.Cache.Usage().Held != 2*extentRoom {
		t.Errorf("%+v", r.opts.Cache.Usage())
	}
}

func TestIncompletePinReportsItsProblem(t *testing.T) {
	r := newRig(t, 3*extentRoom)
	top := r.mkdir(meta.Root, "top")
	for i := range 4 {
		r.createFile(top, fmt.Sprint(i))
	}

	must(t, r.Add(t.Context(), Pin{Path: "/top"}))
	if s := r.requireState("too small", Incomplete); s.Problem != cache.ErrFull ||
		s.FilesHere != 3 || s.BytesHere != 3072 {
		t.Errorf("%+v", s)
	}
	r.mustApply(meta.Unlink{Dir: top, Name: "0"})
	r.requireState("one file fewer", Complete)

	r.offline.Store(true)
	r.restart(3 * extentRoom)
	r.requireState("a start without peers", Complete)
	pieces, _ := filepath.Glob(filepath.Join(r.dir, "cache", "*"))
	must(t, os.Truncate(pieces[0], 100))
	r.restart(3 * extentRoom)
	if s := r.requireState("damaged", Incomplete); !errors.Is(s.Problem, fault.Unreachable) || s.FilesHere != 2 {
		t.Errorf("%+v", s)
	}

	r.offline.Store(false)
	for range clock.Ticks(t.Context(), 10*time.Millisecond) { // until the try is repeated
		if r.waitForFirstPin().State == Complete {
			break
		}
	}

	r.restart(0)
	r.requireState("no cache", Incomplete)
}

func TestPinRescansAfterMissedChanges(t *testing.T) {
	r := newRig(t, 1<<20)
	top := r.mkdir(meta.Root, "top")
	for i := range stepInodes + 10 {
		r.mustApply(meta.Create{Dir: top, Name: fmt.Sprint(i), Type: meta.File, Mode: 0o644})
	}
	must(t, r.Add(t.Context(), Pin{Path: "/top"}))
	r.requireState("at first", Complete)

	r.touched.Follow(nil)
	r.createFile(r.mkdir(top, "new"), "a")
	r.touched.Follow(r.followerWake)
	r.touched.Reset(0)
	r.requireState("after a snapshot of the state", Complete)
}

func TestPinListIsPersistentAndEncrypted(t *testing.T) {
	r := newRig(t, 1<<20)
	pins := []Pin{{Path: "/secret\n\xff", UID: 5, Groups: []uint32{7}}, {Path: "/secret\n\xff", UID: 6}, {Path: "/x"}}
	for _, p := range slices.Concat(pins, pins) {
		must(t, r.Add(t.Context(), p))
	}

	if n, err := r.Remove(t.Context(), func(p Pin) bool { return p.UID == 6 }); n != 1 || err != nil {
		t.Errorf("%d removed, %v", n, err)
	}

	r.restart(1 << 20)
	list, err := r.List(t.Context(), anyPin)
	if err != nil || len(list) != 2 || fmt.Sprint(list[0].Pin) != fmt.Sprint(pins[0]) {
		t.Errorf("%+v, %v", list, err)
	}

	file, err := os.ReadFile(r.opts.File)
	if err != nil || bytes.Contains(file, []byte("uid")) {
		t.Errorf("the list is plain: %q, %v", file, err)
	}

	must(t, os.WriteFile(r.opts.File, file[1:], 0o600))
	r.restart(1 << 20)
	if _, err := r.List(t.Context(), anyPin); !errors.Is(err, fault.Corrupt) {
		t.Errorf("a damaged list: %v", err)
	}
	must(t, r.Add(t.Context(), Pin{Path: "/"}))
	r.requireState("added again", Complete)
}
