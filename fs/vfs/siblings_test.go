package vfs_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blockstore"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
)

const archiveTrip = 40 * time.Millisecond

// archive is a drive with small files, and a second mount that needs an archiveTrip for each fetch.
type archive struct {
	*fstest.Drive
	t              *testing.T
	reader         *vfs.FS
	texts          map[meta.Ino]string
	fetches, views atomic.Int64 // views does not count those that answer requests
}

type countedViews struct {
	meta.Store
	n *atomic.Int64
}

func (c countedViews) At(index uint64) (meta.View, error) {
	c.n.Add(1)
	return c.Store.At(index)
}

func withArchive(t *testing.T, opts vfs.Options, test func(*testing.T, *archive)) {
	clocktest.Run(t, func(t *testing.T) {
		a := &archive{Drive: fstest.NewDrive(t, vfs.Options{}), t: t, texts: map[meta.Ino]string{}}
		a.Blocks.OnRead = func(blockstore.Span) error {
			a.fetches.Add(1)
			time.Sleep(archiveTrip)
			return nil
		}
		opts.Session = a.Meta.Session() + 1
		a.reader = a.BareOn(countedViews{a.Meta, &a.views}, a.Blocks, coherencetest.SingleMount{Store: a.Meta}, opts)
		running(t, a.reader)
		synctest.Wait()
		test(t, a)
	})
}

// write fills a file, and leaves it open.
func (a *archive) write(dir meta.Ino, name string, size int) (meta.Ino, vfs.Handle) {
	e, o, err := a.FS.Create(bg, vfs.Caller{}, dir, name, 0o644, update, nil)
	must(a.t, err)
	a.texts[e.Inode.Ino] = strings.Repeat(name, size/len(name)+1)[:size]
	put(a.t, a.FS, o.Handle, 0, a.texts[e.Inode.Ino])
	return e.Inode.Ino, o.Handle
}

// folder makes a directory. The text of each file begins with its name.
func (a *archive) folder(files, size int) (dir meta.Ino, inos []meta.Ino) {
	e, err := a.FS.Mkdir(bg, vfs.Caller{}, meta.Root, fmt.Sprint(len(a.texts)), 0o755, nil)
	must(a.t, err)
	for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(files) {
		ino, h := a.write(e.Inode.Ino, fmt.Sprintf("%c%04d", "fF"[i%2], i), size)
		must(a.t, a.FS.Flush(bg, h))
		a.FS.Release(h)
		inos = append(inos, ino)
	}
	for _, ino := range append(inos, e.Inode.Ino) {
		must(a.t, a.FS.AnswerRecall(bg, ino))
	}
	return e.Inode.Ino, inos
}

// read checks the bytes of files. It returns the round trips for each, and the fetches that began meanwhile.
func (a *archive) read(inos ...meta.Ino) (trips float64, fetches int) {
	began := time.Now()
	before := a.fetches.Load()
	for _, ino := range inos {
		a.check(ino)
		synctest.Wait()
	}
	return float64(time.Since(began)/archiveTrip) / float64(len(inos)), int(a.fetches.Load() - before)
}

func (a *archive) check(ino meta.Ino) {
	o, err := a.reader.Open(bg, ino, vfs.OpenMode{Read: true, NoAtime: true})
	must(a.t, err)
	defer a.reader.Release(o.Handle)
	p := make([]byte, len(a.texts[ino])+1)
	if n, err := a.reader.Read(bg, o.Handle, 0, p); err != nil || string(p[:n]) != a.texts[ino] {
		a.t.Errorf("inode %d has %.20q: %v", ino, p[:n], err)
	}
}

func TestSiblingsAreFetchedOnceInEachOrder(t *testing.T) {
	withArchive(t, vfs.Options{}, func(t *testing.T, a *archive) {
		_, created := a.folder(200, 1000)
		sorted := func(key func(string) string) []meta.Ino {
			return slices.SortedFunc(slices.Values(created), func(x, y meta.Ino) int {
				return strings.Compare(key(a.texts[x]), key(a.texts[y]))
			})
		}

		var tree []meta.Ino
		for range 20 {
			_, inos := a.folder(10, 1000)
			tree = append(tree, inos...)
		}

		for i, inos := range [][]meta.Ino{created, sorted(strings.Clone), sorted(strings.ToLower), tree} {
			time.Sleep(time.Minute)
			if trips, fetches := a.read(inos...); trips > 0.15 || fetches != len(inos) {
				t.Errorf("order %d: %.2f round trips for each file, %d fetches", i, trips, fetches)
			}
		}
	})
}

func TestSiblingsInASnapshot(t *testing.T) {
	withArchive(t, vfs.Options{}, func(t *testing.T, a *archive) {
		dir, inos := a.folder(100, 1000)
		_, err := a.Meta.Apply(bg, meta.TakeSnapshot{Dir: dir, Name: "backup", Path: "/"})
		must(t, err)

		find := func(dir meta.Ino, name string) meta.Ino {
			e, err := a.reader.Lookup(bg, dir, name, nil)
			must(t, err)
			return e.Inode.Ino
		}

		dir = find(find(dir, meta.SnapshotsName), "backup")
		for i, live := range inos {
			inos[i] = find(dir, a.texts[live][:len("f0000")])
			a.texts[inos[i]] = a.texts[live]
		}

		if trips, _ := a.read(inos...); trips > 0.15 {
			t.Errorf("%.2f round trips for each file", trips)
		}
	})
}

func TestSiblingsHaveABudgetAndExpire(t *testing.T) {
	for size, most := range map[int]int{1000: 32, 128 << 10: 8, 257 << 10: 0} {
		withArchive(t, vfs.Options{}, func(t *testing.T, a *archive) {
			_, inos := a.folder(60, size)
			a.read(inos[:20]...)
			time.Sleep(time.Minute)
			if ahead := int(a.fetches.Load()) - 20; ahead > most || (ahead == 0 && most > 0) {
				t.Errorf("%d files of %d bytes were fetched ahead", ahead, size)
			}
			if _, fetches := a.read(inos[20]); fetches != 1 {
				t.Errorf("after a pause, one file causes %d fetches", fetches)
			}
		})
	}
}

func TestSiblingsStopWhenUnused(t *testing.T) {
	withArchive(t, vfs.Options{}, func(t *testing.T, a *archive) {
		var pairs []meta.Ino
		for range 40 {
			_, inos := a.folder(10, 1000)
			pairs = append(pairs, inos[:2]...)
		}
		if _, fetches := a.read(pairs...); fetches > len(pairs)*5/4 {
			t.Errorf("%d fetches for %d files", fetches, len(pairs))
		}
	})
}

func TestSiblingsYieldToAWaitingRead(t *testing.T) {
	withArchive(t, vfs.Options{}, func(t *testing.T, a *archive) {
		_, film := a.folder(1, 300<<10)
		_, inos := a.folder(20, 1000)
		a.read(inos[0])
		go a.check(film[0])
		synctest.Wait()
		if _, fetches := a.read(inos[1]); fetches != 1 {
			t.Errorf("%d fetches began while the film waited", fetches)
		}
		if _, fetches := a.read(inos[2]); fetches == 1 {
			t.Error("nothing is fetched ahead afterwards")
		}
	})
}

func TestSiblingsAreNeverStale(t *testing.T) {
	withArchive(t, vfs.Options{}, func(t *testing.T, a *archive) {
		_, inos := a.folder(4, 4000)
		if _, fetches := a.read(inos[:2]...); fetches != len(inos) {
			t.Fatalf("%d fetches", fetches)
		}

		o, err := a.FS.Open(bg, inos[2], update)
		must(t, err)
		put(t, a.FS, o.Handle, 1000, "new")
		must(t, a.FS.Flush(bg, o.Handle))
		a.texts[inos[2]] = a.texts[inos[2]][:1000] + "new" + a.texts[inos[2]][1003:]

		for _, size := range []int64{700, 4000} {
			_, err = a.FS.Setattr(bg, inos[3], meta.SetAttr{Mask: meta.SetSize, Size: size})
			must(t, err)
		}
		a.texts[inos[3]] = a.texts[inos[3]][:700] + string(make([]byte, 3300))

		a.read(inos[2:]...)
	})
}

func TestSiblingsRecallNothing(t *testing.T) {
	var recalls atomic.Int64
	opts := vfs.Options{Recall: func(context.Context, uint64, meta.Ino) error { recalls.Add(1); return nil }}
	withArchive(t, opts, func(t *testing.T, a *archive) {
		dir, inos := a.folder(5, 1000)
		_, h := a.write(dir, "still open", 1000)
		must(t, a.FS.Fsync(bg, h))
		if trips, fetches := a.read(inos...); trips == 1 || fetches != len(inos) || recalls.Load() > 0 {
			t.Errorf("%.2f round trips for each file, %d fetches, %d recalls", trips, fetches, recalls.Load())
		}
	})
}

func TestOnlyLargeFilesOnFarPeersAreDistant(t *testing.T) {
	trip := archiveTrip
	cached := false
	opts := vfs.Options{
		Distance: func(cluster.PeerID) time.Duration { return trip },
		Cached:   func(blockstore.Span) bool { return cached },
	}
	withArchive(t, opts, func(t *testing.T, a *archive) {
		expect := func(ino meta.Ino, want bool) {
			t.Helper()
			if o, err := a.reader.Open(bg, ino, vfs.OpenMode{Read: true}); err != nil || o.Distant != want {
				t.Errorf("%+v, %v", o, err)
			}
		}

		_, photo := a.folder(1, 1<<20)
		_, film := a.folder(1, 16<<20)
		expect(photo[0], false)
		expect(film[0], true)
		cached = true
		expect(film[0], false)
		trip = time.Millisecond
		cached = false
		expect(film[0], false)
	})
}

func TestSiblingsCostLocalReadsNothing(t *testing.T) {
	always := func(blockstore.Span) bool { return true }
	for _, opts := range []vfs.Options{{Self: fstest.NewBlocks().Peer}, {Cached: always}} {
		withArchive(t, opts, func(t *testing.T, a *archive) {
			_, inos := a.folder(10, 1000)
			a.views.Store(0)
			if _, fetches := a.read(inos[:5]...); fetches != 5 || a.views.Load() > 0 {
				t.Errorf("%d fetches and %d further views for 5 files", fetches, a.views.Load())
			}
		})
	}
}
