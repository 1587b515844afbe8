package cache

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/crypt"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/testenv"
)

func span(extent byte, first, count uint32) blockstore.Span {
	return blockstore.Span{Extent: blockstore.ID{extent}, First: first, Count: count}
}

// peerBytes returns the bytes that the peers have for s.
func peerBytes(s blockstore.Span) []byte {
	data := make([]byte, s.Bytes())
	for i := range s.Count {
		b := s.First + i
		rand.NewChaCha8([32]byte{s.Extent[0], byte(b), byte(b >> 8)}).Read(data[i*blockstore.Size:][:blockstore.Size])
	}
	return data
}

type cacheFixture struct {
	*Cache
	t       *testing.T
	fetched atomic.Int64 // blocks
}

func newFixture(t *testing.T, size int64) *cacheFixture {
	r := &cacheFixture{
		t:     t,
		Cache: Open(Options{Dir: filepath.Join(t.TempDir(), "cache"), Size: size, Key: crypt.Key{1}}),
	}
	r.BeginEvicting()
	return r
}

func (r *cacheFixture) restart(size int64) {
	opts := r.opts
	opts.Size = size
	r.Cache = Open(opts)
}

func (r *cacheFixture) addSpans(spans ...blockstore.Span) {
	for _, s := range spans {
		r.Add(s, peerBytes(s))
	}
}

// readHits reads s, and checks the bytes of a hit.
func (r *cacheFixture) readHits(s blockstore.Span) bool {
	r.t.Helper()
	got := make([]byte, s.Bytes())
	hit := r.Read(s, got)
	if hit && !bytes.Equal(got, peerBytes(s)) {
		r.t.Errorf("wrong bytes for %v", s)
	}
	return hit
}

func (r *cacheFixture) ensureCached(s blockstore.Span) error {
	return r.Ensure(r.t.Context(), s, func(_ context.Context, s blockstore.Span, dst []byte) error {
		r.fetched.Add(int64(s.Count))
		copy(dst, peerBytes(s))
		return nil
	})
}

func (r *cacheFixture) isVerified(s blockstore.Span) bool {
	_, sound := r.Has(s)
	return sound == s.Count
}

func (r *cacheFixture) filesOnDisk() (paths []string, size int64) {
	paths, _ = filepath.Glob(filepath.Join(r.opts.Dir, "*"))
	for _, path := range paths {
		info, err := os.Stat(path)
		must(r.t, err)
		size += (info.Size() + pageBytes - 1) / pageBytes * pageBytes
	}
	return paths, size
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

const threePages = 3 * pageBytes // room for three pieces of up to seven blocks

func TestPiecesAreJoinedEncryptedAndSurviveRestart(t *testing.T) {
	r := newFixture(t, 8<<20)
	r.addSpans(span(1, 3, 10), span(1, 20, 1))
	if r.readHits(span(1, 3, 18)) || r.readHits(span(1, 2, 2)) || r.readHits(span(2, 3, 1)) {
		t.Error("a hit for blocks that were never added")
	}

	r.addSpans(span(1, 0, blockstore.MaxBlocks))
	r.restart(8 << 20)
	if !r.readHits(span(1, 0, blockstore.MaxBlocks)) || !r.readHits(span(1, 11, 11)) || !r.readHits(span(1, 8191, 1)) {
		t.Error("a miss after the restart")
	}

	paths, _ := r.filesOnDisk()
	for _, path := range paths {
		p, _ := parseName(filepath.Base(path))
		if file, _ := os.ReadFile(path); bytes.Contains(file, peerBytes(p.span)[:16]) {
			t.Errorf("%s has plain bytes", path)
		}
	}

	r.opts.Key = crypt.Key{2}
	r.restart(8 << 20)
	if r.readHits(span(1, 3, 1)) {
		t.Error("another key reads the cache")
	}
}

func TestLeastRecentlyReadExtentIsEvictedUnlessHeld(t *testing.T) {
	r := newFixture(t, threePages)
	a, b, c, d, e := span(1, 0, 7), span(2, 0, 7), span(3, 0, 7), span(4, 0, 7), span(5, 0, 7)
	r.Hold(a.Extent)
	r.addSpans(a, b, c)
	r.readHits(b)
	r.addSpans(d)
	if r.readHits(c) || !r.readHits(a) || !r.readHits(b) || !r.readHits(d) {
		t.Error("the wrong extent was evicted")
	}

	r.restart(threePages)
	r.addSpans(e)
	if r.readHits(e) {
		t.Error("an extent was evicted before the holds were known")
	}

	for _, s := range []blockstore.Span{a, b, d, e} {
		r.Hold(s.Extent)
	}
	r.BeginEvicting()
	if err := r.ensureCached(e); err != ErrFull || r.fetched.Load() != 0 {
		t.Errorf("a full cache: %v, and %d blocks were fetched", err, r.fetched.Load())
	}

	r.Release(b.Extent)
	must(t, r.ensureCached(e))

	r.restart(pageBytes)
	r.Hold(a.Extent)
	r.Hold(d.Extent)
	r.BeginEvicting()
	if _, size := r.filesOnDisk(); size != pageBytes || r.readHits(e) {
		t.Errorf("a smaller cache keeps %d bytes; the extent without a hold: %v", size, r.readHits(e))
	}
}

func TestCacheShrinksOnFullDisk(t *testing.T) {
	r := newFixture(t, 1<<20)
	disk := int64(threePages)
	r.opts.Spare = func() int64 { _, size := r.filesOnDisk(); return disk - size }
	held, more := span(1, 0, 7), span(9, 0, 7)
	r.Hold(held.Extent)

	r.addSpans(held, span(2, 0, 7), span(3, 0, 7), span(4, 0, 7))
	if _, size := r.filesOnDisk(); size != threePages || !r.readHits(span(4, 0, 7)) {
		t.Errorf("%d bytes on a disk with room for %d", size, threePages)
	}

	disk = 0
	r.trim()
	r.Hold(more.Extent)
	if paths, _ := r.filesOnDisk(); len(paths) != 1 || !r.readHits(held) || r.ensureCached(more) != ErrDiskFull {
		t.Errorf("a full disk: %d files, %v", len(paths), r.ensureCached(more))
	}
}

func TestDamagedPieceMissesAndIsFetchedAgain(t *testing.T) {
	s, other := span(1, 0, 20), span(2, 0, 20)
	for name, damage := range map[string]func(path, otherPath string) error{
		"removed":           func(path, _ string) error { return os.Remove(path) },
		"directory removed": func(path, _ string) error { return os.RemoveAll(filepath.Dir(path)) },
		"empty":             func(path, _ string) error { return os.Truncate(path, 0) },
		"short":             func(path, _ string) error { return os.Truncate(path, 9000) },
		"replaced":          func(path, otherPath string) error { return os.Rename(otherPath, path) },
		"a bit": func(path, _ string) error {
			b, err := os.ReadFile(path)
			b[5000] ^= 1
			return errors.Join(err, os.WriteFile(path, b, 0o600))
		},
	} {
		for _, finder := range []string{"read", "restart", "look", "doubt"} {
			r := newFixture(t, 1<<20)
			r.Hold(s.Extent)
			must(t, r.ensureCached(s))
			r.addSpans(other)

			paths, _ := r.filesOnDisk()
			must(t, damage(paths[0], paths[1]))
			_ = os.Chtimes(paths[0], time.Time{}, time.Unix(5, 0)) // the clock of files may be coarse

			switch finder {
			case "read":
				if r.readHits(s) {
					t.Errorf("%s: a hit", name)
				}
			case "restart":
				r.restart(1 << 20)
				r.Hold(s.Extent)
			case "look":
				must(t, r.ReverifyChanged(t.Context()))
			case "doubt":
				r.ReverifyAll()
			}
			if r.isVerified(s) || (finder != "restart" && !clock.IsClosed(r.Unverified())) {
				t.Errorf("%s, %s: it counts as sound, or nobody was told", name, finder)
			}

			must(t, r.ensureCached(s))
			if !r.isVerified(s) || !r.readHits(s) || r.fetched.Load() != 40 {
				t.Errorf("%s, %s: not mended; %d blocks were fetched", name, finder, r.fetched.Load())
			}
		}
	}
}

func TestEnsureFetchesOnlyMissingBlocks(t *testing.T) {
	r := newFixture(t, 1<<20)
	s := span(1, 0, 30)
	r.addSpans(span(1, 5, 10))

	must(t, r.ensureCached(s))
	if r.fetched.Load() != 0 {
		t.Error("an extent without a hold was fetched")
	}

	r.Hold(s.Extent)
	err := r.Ensure(t.Context(), s, func(context.Context, blockstore.Span, []byte) error { return fault.Unreachable })
	if present, _ := r.Has(s); err != fault.Unreachable || present != 10 {
		t.Errorf("a failed fetch: %v, %d blocks", err, present)
	}

	must(t, r.ensureCached(s))
	r.ReverifyAll()
	must(t, r.ensureCached(s))
	if r.fetched.Load() != 20 || !r.isVerified(s) {
		t.Errorf("%d blocks were fetched", r.fetched.Load())
	}
}

func TestSmallReadsOfOnePieceStartReadAhead(t *testing.T) {
	r := newFixture(t, 1<<20)
	r.addSpans(span(1, 0, 1024), span(2, 0, 8))
	for i := range uint32(hotReads + hotRepeatReads) {
		if !r.readHits(span(1, i, 1)) || !r.readHits(span(2, 0, 1)) ||
			len(r.readAheadQueue) != int(i+1+hotRepeatReads-hotReads)/hotRepeatReads {
			t.Fatalf("%d pieces are queued after read %d", len(r.readAheadQueue), i)
		}
	}
}

func TestUnwritableCacheOnlyMisses(t *testing.T) {
	r := newFixture(t, 1<<20)
	must(t, os.WriteFile(r.opts.Dir, nil, 0o600))
	r.restart(1 << 20)
	s := span(1, 0, 8)
	r.addSpans(s)
	r.Hold(s.Extent)
	if r.readHits(s) || r.ensureCached(s) == nil || r.Usage().Used != 0 || r.Usage().Failed != 2 {
		t.Errorf("%+v", r.Usage())
	}
}

func TestConcurrentUseKeepsBytesAndBounds(t *testing.T) {
	const size = 40 * pageBytes
	r := newFixture(t, size)
	seed := testenv.Seed(t)

	var all sync.WaitGroup
	for n := range uint64(4) {
		all.Go(func() {
			rnd := rand.New(rand.NewPCG(seed, n))
			for range 300 {
				s := span(byte(rnd.IntN(12)), rnd.Uint32N(40), 1+rnd.Uint32N(24))
				if rnd.IntN(30) == 0 {
					r.Hold(s.Extent)
					if err := r.ensureCached(s); err != ErrFull && (err != nil || !r.readHits(s)) {
						t.Errorf("a kept span is missing: %v", err)
					}
					r.Release(s.Extent)
				} else if !r.readHits(s) {
					r.addSpans(s)
				}
			}
		})
	}

	all.Wait()
	u := r.Usage()
	if _, onDisk := r.filesOnDisk(); onDisk != u.Used || u.Used > size || u.Held != 0 || u.Damaged != 0 || u.Hit == 0 {
		t.Errorf("%d bytes on the disk, %+v", onDisk, u)
	}
}

func TestParseNameAcceptsOnlyCanonicalNames(t *testing.T) {
	rnd := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	good := (&cachedSpan{serial: 7, span: span(1, 8000, 192), cipher: newPieceCipher}).name()
	for range 20000 {
		b := []byte(good + "0")[:len(good)-1+rnd.IntN(3)]
		for range rnd.IntN(4) {
			b[rnd.IntN(len(b))] = "0123456789abcdefF."[rnd.IntN(18)]
		}
		p, ok := parseName(string(b))
		if (ok && (p.name() != string(b) || p.span.Count == 0 || spanEnd(p.span) > blockstore.MaxBlocks)) ||
			(!ok && string(b) == good) {
			t.Fatalf("%s: %+v, %v", b, p, ok)
		}
	}
}
