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

const fetchRoundTrip = 40 * time.Millisecond

// siblingFixture is a drive with small files, and a second mount that needs a fetchRoundTrip for each fetch.
type siblingFixture struct {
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

func runWithSiblings(t *testing.T, opts vfs.Options, test func(*testing.T, *siblingFixture)) {
	clocktest.Run(t, func(t *testing.T) {
		a := &siblingFixture{Drive: fstest.NewDrive(t, vfs.Options{}), t: t, texts: map[meta.Ino]string{}}
		a.Blocks.OnRead = func(blockstore.Span) error {
			a.fetches.Add(1)
			time.Sleep(fetchRoundTrip)
			return nil
		}
		opts.Session = a.Meta.Session() + 1
		a.reader = a.BareOn(countedViews{a.Meta, &a.views}, a.Blocks, coherencetest.SingleMount{Store: a.Meta}, opts)
		runInBackground(t, a.reader)
		synctest.Wait()
		test(t, a)
	})
}

// writeOpenFile fills a file, and leaves it open.
func (f *siblingFixture) writeOpenFile(dir meta.Ino, name string, size int) (meta.Ino, vfs.Handle) {
	e, o, err := f.FS.Create(bg, vfs.Caller{}, dir, name, 0o644, readWrite, nil)
	must(f.t, err)
	f.texts[e.Inode.Ino] = strings.Repeat(name, size/len(name)+1)[:size]
	writeString(f.t, f.FS, o.Handle, 0, f.texts[e.Inode.Ino])
	return e.Inode.Ino, o.Handle
}

// createFolder makes a directory. The text of each file begins with its name.
func (f *siblingFixture) createFolder(files, size int) (dir meta.Ino, inos []meta.Ino) {
	e, err := f.FS.Mkdir(bg, vfs.Caller{}, meta.Root, fmt.Sprint(len(f.texts)), 0o755, nil)
	must(f.t, err)
	for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(files) {
		ino, h := f.writeOpenFile(e.Inode.Ino, fmt.Sprintf("%c%04d", "fF"[i%2], i), size)
		must(f.t, f.FS.Flush(bg, h))
		f.FS.Release(h)
		inos = append(inos, ino)
	}
	for _, ino := range append(inos, e.Inode.Ino) {
		must(f.t, f.FS.AnswerRecall(bg, ino))
	}
	return e.Inode.Ino, inos
}

// readFiles checks the bytes of files. It returns the round trips for each, and the fetches that began meanwhile.
func (f *siblingFixture) readFiles(inos ...meta.Ino) (trips float64, fetches int) {
	began := time.Now()
	before := f.fetches.Load()
	for _, ino := range inos {
		f.checkFile(ino)
		synctest.Wait()
	}
	return float64(time.Since(began)/fetchRoundTrip) / float64(len(inos)), int(f.fetches.Load() - before)
}

func (f *siblingFixture) checkFile(ino meta.Ino) {
	o, err := f.reader.Open(bg, ino, vfs.OpenMode{Read: true, NoAtime: true})
	must(f.t, err)
	defer f.reader.Release(o.Handle)
	p := make([]byte, len(f.texts[ino])+1)
	if n, err := f.reader.Read(bg, o.Handle, 0, p); err != nil || string(p[:n]) != f.texts[ino] {
		f.t.Errorf("inode %d has %.20q: %v", ino, p[:n], err)
	}
}

func TestSiblingsAreFetchedOnceInEachOrder(t *testing.T) {
	runWithSiblings(t, vfs.Options{}, func(t *testing.T, a *siblingFixture) {
		_, created := a.createFolder(200, 1000)
		sorted := func(key func(string) string) []meta.Ino {
			return slices.SortedFunc(slices.Values(created), func(x, y meta.Ino) int {
				return strings.Compare(key(a.texts[x]), key(a.texts[y]))
			})
		}

		var tree []meta.Ino
		for range 20 {
			_, inos := a.createFolder(10, 1000)
			tree = append(tree, inos...)
		}

		for i, inos := range [][]meta.Ino{created, sorted(strings.Clone), sorted(strings.ToLower), tree} {
			time.Sleep(time.Minute)
			if trips, fetches := a.readFiles(inos...); trips > 0.15 || fetches != len(inos) {
				t.Errorf("order %d: %.2f round trips for each file, %d fetches", i, trips, fetches)
			}
		}
	})
}

func TestSiblingsInASnapshotArePrefetched(t *testing.T) {
	runWithSiblings(t, vfs.Options{}, func(t *testing.T, a *siblingFixture) {
		dir, inos := a.createFolder(100, 1000)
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

		if trips, _ := a.readFiles(inos...); trips > 0.15 {
			t.Errorf("%.2f round trips for each file", trips)
		}
	})
}

func TestSiblingPrefetchIsBoundedAndExpires(t *testing.T) {
	for size, most := range map[int]int{1000: 32, 128 << 10: 8, 257 << 10: 0} {
		runWithSiblings(t, vfs.Options{}, func(t *testing.T, a *siblingFixture) {
			_, inos := a.createFolder(60, size)
			a.readFiles(inos[:20]...)
			time.Sleep(time.Minute)
			if ahead := int(a.fetches.Load()) - 20; ahead > most || (ahead == 0 && most > 0) {
				t.Errorf("%d files of %d bytes were fetched ahead", ahead, size)
			}
			if _, fetches := a.readFiles(inos[20]); fetches != 1 {
				t.Errorf("after a pause, one file causes %d fetches", fetches)
			}
		})
	}
}

func TestSiblingPrefetchStopsWhenUnused(t *testing.T) {
	runWithSiblings(t, vfs.Options{}, func(t *testing.T, a *siblingFixture) {
		var pairs []meta.Ino
		for range 40 {
			_, inos := a.createFolder(10, 1000)
			pairs = append(pairs, inos[:2]...)
		}
		if _, fetches := a.readFiles(pairs...); fetches > len(pairs)*5/4 {
			t.Errorf("%d fetches for %d files", fetches, len(pairs))
		}
	})
}

func TestSiblingPrefetchYieldsToAWaitingRead(t *testing.T) {
	runWithSiblings(t, vfs.Options{}, func(t *testing.T, a *siblingFixture) {
		_, film := a.createFolder(1, 300<<10)
		_, inos := a.createFolder(20, 1000)
		a.readFiles(inos[0])
		go a.checkFile(film[0])
		synctest.Wait()
		if _, fetches := a.readFiles(inos[1]); fetches != 1 {
			t.Errorf("%d fetches began while the film waited", fetches)
		}
		if _, fetches := a.readFiles(inos[2]); fetches == 1 {
			t.Error("nothing is fetched ahead afterwards")
		}
	})
}

func TestPrefetchedSiblingsAreNeverStale(t *testing.T) {
	runWithSiblings(t, vfs.Options{}, func(t *testing.T, a *siblingFixture) {
		_, inos := a.createFolder(4, 4000)
		if _, fetches := a.readFiles(inos[:2]...); fetches != len(inos) {
			t.Fatalf("%d fetches", fetches)
		}

		o, err := a.FS.Open(bg, inos[2], readWrite)
		must(t, err)
		writeString(t, a.FS, o.Handle, 1000, "new")
		must(t, a.FS.Flush(bg, o.Handle))
		a.texts[inos[2]] = a.texts[inos[2]][:1000] + "new" + a.texts[inos[2]][1003:]

		for _, size := range []int64{700, 4000} {
			_, err = a.FS.Setattr(bg, inos[3], meta.SetAttr{Mask: meta.SetSize, Size: size})
			must(t, err)
		}
		a.texts[inos[3]] = a.texts[inos[3]][:700] + string(make([]byte, 3300))

		a.readFiles(inos[2:]...)
	})
}

func TestSiblingPrefetchRecallsNoDelegation(t *testing.T) {
	var recalls atomic.Int64
	opts := vfs.Options{Recall: func(context.Context, uint64, meta.Ino) error { recalls.Add(1); return nil }}
	runWithSiblings(t, opts, func(t *testing.T, a *siblingFixture) {
		dir, inos := a.createFolder(5, 1000)
		_, h := a.writeOpenFile(dir, "still open", 1000)
		must(t, a.FS.Fsync(bg, h))
		if trips, fetches := a.readFiles(inos...); trips == 1 || fetches != len(inos) || recalls.Load() > 0 {
			t.Errorf("%.2f round trips for each file, %d fetches, %d recalls", trips, fetches, recalls.Load())
		}
	})
}

func TestOnlyLargeFilesOnFarPeersAreDistant(t *testing.T) {
	trip := fetchRoundTrip
	cached := false
	opts := vfs.Options{
		Distance: func(cluster.PeerID) time.Duration { return trip },
		Cached:   func(blockstore.Span) bool { return cached },
	}
	runWithSiblings(t, opts, func(t *testing.T, a *siblingFixture) {
		expect := func(ino meta.Ino, want bool) {
			t.Helper()
			if o, err := a.reader.Open(bg, ino, vfs.OpenMode{Read: true}); err != nil || o.Distant != want {
				t.Errorf("%+v, %v", o, err)
			}
		}

		_, photo := a.createFolder(1, 1<<20)
		_, film := a.createFolder(1, 16<<20)
		expect(photo[0], false)
		expect(film[0], true)
		cached = true
		expect(film[0], false)
		trip = time.Millisecond
		cached = false
		expect(film[0], false)
	})
}

func TestLocalReadsStartNoSiblingPrefetch(t *testing.T) {
	always := func(blockstore.Span) bool { return true }
	for _, opts := range []vfs.Options{{Self: fstest.NewBlocks().Peer}, {Cached: always}} {
		runWithSiblings(t, opts, func(t *testing.T, a *siblingFixture) {
			_, inos := a.createFolder(10, 1000)
			a.views.Store(0)
			if _, fetches := a.readFiles(inos[:5]...); fetches != 5 || a.views.Load() > 0 {
				t.Errorf("%d fetches and %d further views for 5 files", fetches, a.views.Load())
			}
		})
	}
}
