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
	listed         atomic.Int64 // directory entries that those views have returned
}

type countedViews struct {
	meta.Store
	n, listed *atomic.Int64
}

func (c countedViews) At(index uint64) (meta.View, error) {
	c.n.Add(1)
	v, err := c.Store.At(index)
	if err != nil {
		return nil, err
	}
	return countedListings{v, c.listed}, nil
}

type countedListings struct {
	meta.View
	listed *atomic.Int64
}

func (c countedListings) ListBare(dir meta.Ino, after meta.DirCursor, limit int) ([]meta.Dentry, error) {
	entries, err := c.View.ListBare(dir, after, limit)
	c.listed.Add(int64(len(entries)))
	return entries, err
}

func runWithSiblings(t *testing.T, opts vfs.Options, test func(*testing.T, *siblingFixture)) {
	clocktest.Run(t, func(t *testing.T) {
		f := &siblingFixture{Drive: fstest.NewDrive(t, vfs.Options{}), t: t, texts: map[meta.Ino]string{}}
		f.Blocks.OnRead = func(blockstore.Span) error {
			f.fetches.Add(1)
			time.Sleep(fetchRoundTrip)
			return nil
		}
		opts.Session = f.Meta.Session() + 1
		f.reader = f.NewPlainFSOn(countedViews{f.Meta, &f.views, &f.listed}, f.Blocks,
			coherencetest.SingleMount{Store: f.Meta}, opts)
		runInBackground(t, f.reader)
		synctest.Wait()
		test(t, f)
	})
}

// writeOpenFile fills a file, and leaves it open.
func (f *siblingFixture) writeOpenFile(dir meta.Ino, name string, size int) (meta.Ino, vfs.Handle) {
	e, opened, err := f.FS.Create(bg, vfs.Caller{}, dir, name, 0o644, readWrite, nil)
	must(f.t, err)
	f.texts[e.Inode.Ino] = strings.Repeat(name, size/len(name)+1)[:size]
	writeString(f.t, f.FS, opened.Handle, 0, f.texts[e.Inode.Ino])
	return e.Inode.Ino, opened.Handle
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
	start := time.Now()
	before := f.fetches.Load()
	for _, ino := range inos {
		f.checkFile(ino)
		synctest.Wait()
	}
	return float64(time.Since(start)/fetchRoundTrip) / float64(len(inos)), int(f.fetches.Load() - before)
}

func (f *siblingFixture) checkFile(ino meta.Ino) {
	opened, err := f.reader.Open(bg, ino, vfs.OpenMode{Read: true, NoAtime: true})
	must(f.t, err)
	defer f.reader.Release(opened.Handle)
	p := make([]byte, len(f.texts[ino])+1)
	if n, err := f.reader.Read(bg, opened.Handle, 0, p); err != nil || string(p[:n]) != f.texts[ino] {
		f.t.Errorf("inode %d has %.20q: %v", ino, p[:n], err)
	}
}

func TestSiblingsAreFetchedOnceInEachOrder(t *testing.T) {
	runWithSiblings(t, vfs.Options{}, func(t *testing.T, f *siblingFixture) {
		_, created := f.createFolder(200, 1000)
		sortedBy := func(key func(string) string) []meta.Ino {
			return slices.SortedFunc(slices.Values(created), func(x, y meta.Ino) int {
				return strings.Compare(key(f.texts[x]), key(f.texts[y]))
			})
		}

		var tree []meta.Ino
		for range 20 {
			_, inos := f.createFolder(10, 1000)
			tree = append(tree, inos...)
		}

		for i, inos := range [][]meta.Ino{created, sortedBy(strings.Clone), sortedBy(strings.ToLower), tree} {
			time.Sleep(time.Minute)
			if trips, fetches := f.readFiles(inos...); trips > 0.15 || fetches != len(inos) {
				t.Errorf("order %d: %.2f round trips for each file, %d fetches", i, trips, fetches)
			}
		}
	})
}

func TestSiblingsInASnapshotArePrefetched(t *testing.T) {
	runWithSiblings(t, vfs.Options{}, func(t *testing.T, f *siblingFixture) {
		dir, inos := f.createFolder(100, 1000)
		_, err := f.Meta.Apply(bg, meta.TakeSnapshot{Dir: dir, Name: "backup", Path: "/"})
		must(t, err)

		lookup := func(dir meta.Ino, name string) meta.Ino {
			e, err := f.reader.Lookup(bg, dir, name, nil)
			must(t, err)
			return e.Inode.Ino
		}

		dir = lookup(lookup(dir, meta.SnapshotsName), "backup")
		for i, live := range inos {
			inos[i] = lookup(dir, f.texts[live][:len("f0000")])
			f.texts[inos[i]] = f.texts[live]
		}

		if trips, _ := f.readFiles(inos...); trips > 0.15 {
			t.Errorf("%.2f round trips for each file", trips)
		}
	})
}

func TestSiblingPrefetchIsBoundedAndExpires(t *testing.T) {
	for size, maxPrefetched := range map[int]int{1000: 32, 128 << 10: 8, 257 << 10: 0} {
		runWithSiblings(t, vfs.Options{}, func(t *testing.T, f *siblingFixture) {
			_, inos := f.createFolder(60, size)
			f.readFiles(inos[:20]...)
			time.Sleep(time.Minute)
			if ahead := int(f.fetches.Load()) - 20; ahead > maxPrefetched || (ahead == 0 && maxPrefetched > 0) {
				t.Errorf("%d files of %d bytes were fetched ahead", ahead, size)
			}
			if _, fetches := f.readFiles(inos[20]); fetches != 1 {
				t.Errorf("after a pause, one file causes %d fetches", fetches)
			}
		})
	}
}

func TestSiblingPrefetchStopsWhenUnused(t *testing.T) {
	runWithSiblings(t, vfs.Options{}, func(t *testing.T, f *siblingFixture) {
		var pairs []meta.Ino
		for range 40 {
			_, inos := f.createFolder(10, 1000)
			pairs = append(pairs, inos[:2]...)
		}
		if _, fetches := f.readFiles(pairs...); fetches > len(pairs)*5/4 {
			t.Errorf("%d fetches for %d files", fetches, len(pairs))
		}
	})
}

func TestShuffledReadsCauseFewListings(t *testing.T) {
	runWithSiblings(t, vfs.Options{}, func(t *testing.T, f *siblingFixture) {
		var all []meta.Ino
		for range 12 {
			_, inos := f.createFolder(100, 1000)
			all = append(all, inos...)
		}
		shuffled := slices.Clone(all[:1100])
		rand.New(rand.NewPCG(1, 1)).Shuffle(len(shuffled), func(i, j int) {
			shuffled[i], shuffled[j] = shuffled[j], shuffled[i]
		})

		f.readFiles(shuffled...)
		if listed := int(f.listed.Load()); listed > 8*len(shuffled) {
			t.Errorf("%d entries were listed for %d reads", listed, len(shuffled))
		}

		if trips, _ := f.readFiles(all[1100:]...); trips > 0.7 {
			t.Errorf("%.2f round trips for each file in a row after the shuffled ones", trips)
		}
	})
}

func TestSiblingPrefetchYieldsToAWaitingRead(t *testing.T) {
	runWithSiblings(t, vfs.Options{}, func(t *testing.T, f *siblingFixture) {
		_, film := f.createFolder(1, 300<<10)
		_, inos := f.createFolder(20, 1000)
		f.readFiles(inos[0])
		go f.checkFile(film[0])
		synctest.Wait()
		if _, fetches := f.readFiles(inos[1]); fetches != 1 {
			t.Errorf("%d fetches began while the film waited", fetches)
		}
		if _, fetches := f.readFiles(inos[2]); fetches == 1 {
			t.Error("nothing is fetched ahead afterwards")
		}
	})
}

func TestPrefetchedSiblingsAreNeverStale(t *testing.T) {
	runWithSiblings(t, vfs.Options{}, func(t *testing.T, f *siblingFixture) {
		_, inos := f.createFolder(4, 4000)
		if _, fetches := f.readFiles(inos[:2]...); fetches != len(inos) {
			t.Fatalf("%d fetches", fetches)
		}

		opened, err := f.FS.Open(bg, inos[2], readWrite)
		must(t, err)
		writeString(t, f.FS, opened.Handle, 1000, "new")
		must(t, f.FS.Flush(bg, opened.Handle))
		f.texts[inos[2]] = f.texts[inos[2]][:1000] + "new" + f.texts[inos[2]][1003:]

		for _, size := range []int64{700, 4000} {
			_, err = f.FS.Setattr(bg, inos[3], meta.SetAttr{Mask: meta.SetSize, Size: size})
			must(t, err)
		}
		f.texts[inos[3]] = f.texts[inos[3]][:700] + string(make([]byte, 3300))

		f.readFiles(inos[2:]...)
	})
}

func TestSiblingPrefetchRecallsNoDelegation(t *testing.T) {
	var recalls atomic.Int64
	opts := vfs.Options{Recall: func(context.Context, uint64, meta.Ino) error { recalls.Add(1); return nil }}
	runWithSiblings(t, opts, func(t *testing.T, f *siblingFixture) {
		dir, inos := f.createFolder(5, 1000)
		_, h := f.writeOpenFile(dir, "still open", 1000)
		must(t, f.FS.Fsync(bg, h))
		if trips, fetches := f.readFiles(inos...); trips == 1 || fetches != len(inos) || recalls.Load() > 0 {
			t.Errorf("%.2f round trips for each file, %d fetches, %d recalls", trips, fetches, recalls.Load())
		}
	})
}

func TestOnlyLargeFilesOnFarPeersAreDistant(t *testing.T) {
	roundTrip := fetchRoundTrip
	cached := false
	opts := vfs.Options{
		Distance: func(cluster.PeerID) time.Duration { return roundTrip },
		Cached:   func(blockstore.Span) bool { return cached },
	}
	runWithSiblings(t, opts, func(t *testing.T, f *siblingFixture) {
		requireDistant := func(ino meta.Ino, want bool) {
			t.Helper()
			if opened, err := f.reader.Open(bg, ino, vfs.OpenMode{Read: true}); err != nil || opened.Distant != want {
				t.Errorf("%+v, %v", opened, err)
			}
		}

		_, photo := f.createFolder(1, 1<<20)
		_, film := f.createFolder(1, 16<<20)
		requireDistant(photo[0], false)
		requireDistant(film[0], true)
		cached = true
		requireDistant(film[0], false)
		roundTrip = time.Millisecond
		cached = false
		requireDistant(film[0], false)
	})
}

func TestLocalReadsStartNoSiblingPrefetch(t *testing.T) {
	always := func(blockstore.Span) bool { return true }
	for _, opts := range []vfs.Options{{Self: fstest.NewBlocks().Peer}, {Cached: always}} {
		runWithSiblings(t, opts, func(t *testing.T, f *siblingFixture) {
			_, inos := f.createFolder(10, 1000)
			f.views.Store(0)
			if _, fetches := f.readFiles(inos[:5]...); fetches != 5 || f.views.Load() > 0 {
				t.Errorf("%d fetches and %d further views for 5 files", fetches, f.views.Load())
			}
		})
	}
}
