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
	t             *testing.T
	fetchedBlocks atomic.Int64 // blocks
}

func newFixture(t *testing.T, size int64) *cacheFixture {
	f := &cacheFixture{
		t:     t,
		Cache: Open(Options{Dir: filepath.Join(t.TempDir(), "cache"), Size: size, Key: crypt.Key{1}}),
	}
	f.BeginEvicting()
	return f
}

func (f *cacheFixture) restart(size int64) {
	opts := f.opts
	opts.Size = size
	f.Cache = Open(opts)
}

func (f *cacheFixture) addSpans(spans ...blockstore.Span) {
	for _, s := range spans {
		f.Add(s, peerBytes(s))
	}
}

// readIsHit reads s, and checks the bytes of a hit.
func (f *cacheFixture) readIsHit(s blockstore.Span) bool {
	f.t.Helper()
	got := make([]byte, s.Bytes())
	hit := f.Read(s, got)
	if hit && !bytes.Equal(got, peerBytes(s)) {
		f.t.Errorf("wrong bytes for %v", s)
	}
	return hit
}

func (f *cacheFixture) ensureCached(s blockstore.Span) error {
	return f.Ensure(f.t.Context(), s, func(_ context.Context, s blockstore.Span, dst []byte) error {
		f.fetchedBlocks.Add(int64(s.Count))
		copy(dst, peerBytes(s))
		return nil
	})
}

func (f *cacheFixture) isVerified(s blockstore.Span) bool {
	_, verified := f.Has(s)
	return verified == s.Count
}

func (f *cacheFixture) filesOnDisk() (paths []string, size int64) {
	paths, _ = filepath.Glob(filepath.Join(f.opts.Dir, "*"))
	for _, path := range paths {
		info, err := os.Stat(path)
		must(f.t, err)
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
	f := newFixture(t, 8<<20)
	f.addSpans(span(1, 3, 10), span(1, 20, 1))
	if f.readIsHit(span(1, 3, 18)) || f.readIsHit(span(1, 2, 2)) || f.readIsHit(span(2, 3, 1)) {
		t.Error("a hit for blocks that were never added")
	}

	f.addSpans(span(1, 0, blockstore.MaxBlocks))
	f.restart(8 << 20)
	if !f.readIsHit(span(1, 0, blockstore.MaxBlocks)) || !f.readIsHit(span(1, 11, 11)) ||
		!f.readIsHit(span(1, 8191, 1)) {
		t.Error("a miss after the restart")
	}

	paths, _ := f.filesOnDisk()
	for _, path := range paths {
		p, _ := parseName(filepath.Base(path))
		if file, _ := os.ReadFile(path); bytes.Contains(file, peerBytes(p.span)[:16]) {
			t.Errorf("%s has plain bytes", path)
		}
	}

	f.opts.Key = crypt.Key{2}
	f.restart(8 << 20)
	if f.readIsHit(span(1, 3, 1)) {
		t.Error("another key reads the cache")
	}
}

func TestLeastRecentlyReadExtentIsEvictedUnlessHeld(t *testing.T) {
	f := newFixture(t, threePages)
	a, b, c, d, e := span(1, 0, 7), span(2, 0, 7), span(3, 0, 7), span(4, 0, 7), span(5, 0, 7)
	f.Hold(a.Extent)
	f.addSpans(a, b, c)
	f.readIsHit(b)
	f.addSpans(d)
	if f.readIsHit(c) || !f.readIsHit(a) || !f.readIsHit(b) || !f.readIsHit(d) {
		t.Error("the wrong extent was evicted")
	}

	f.restart(threePages)
	f.addSpans(e)
	if f.readIsHit(e) {
		t.Error("an extent was evicted before the holds were known")
	}

	for _, s := range []blockstore.Span{a, b, d, e} {
		f.Hold(s.Extent)
	}
	f.BeginEvicting()
	if err := f.ensureCached(e); err != ErrFull || f.fetchedBlocks.Load() != 0 {
		t.Errorf("a full cache: %v, and %d blocks were fetched", err, f.fetchedBlocks.Load())
	}

	f.Release(b.Extent)
	must(t, f.ensureCached(e))

	f.restart(pageBytes)
	f.Hold(a.Extent)
	f.Hold(d.Extent)
	f.BeginEvicting()
	if _, size := f.filesOnDisk(); size != pageBytes || f.readIsHit(e) {
		t.Errorf("a smaller cache keeps %d bytes; the extent without a hold: %v", size, f.readIsHit(e))
	}
}

func TestCacheShrinksOnFullDisk(t *testing.T) {
	f := newFixture(t, 1<<20)
	diskSize := int64(threePages)
	f.opts.Spare = func() int64 { _, size := f.filesOnDisk(); return diskSize - size }
	held, extra := span(1, 0, 7), span(9, 0, 7)
	f.Hold(held.Extent)

	f.addSpans(held, span(2, 0, 7), span(3, 0, 7), span(4, 0, 7))
	if _, size := f.filesOnDisk(); size != threePages || !f.readIsHit(span(4, 0, 7)) {
		t.Errorf("%d bytes on a disk with room for %d", size, threePages)
	}

	diskSize = 0
	f.trim()
	f.Hold(extra.Extent)
	if paths, _ := f.filesOnDisk(); len(paths) != 1 || !f.readIsHit(held) || f.ensureCached(extra) != ErrDiskFull {
		t.Errorf("a full disk: %d files, %v", len(paths), f.ensureCached(extra))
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
		for _, detectedBy := range []string{"read", "restart", "look", "doubt"} {
			f := newFixture(t, 1<<20)
			f.Hold(s.Extent)
			must(t, f.ensureCached(s))
			f.addSpans(other)

			paths, _ := f.filesOnDisk()
			must(t, damage(paths[0], paths[1]))
			_ = os.Chtimes(paths[0], time.Time{}, time.Unix(5, 0)) // the clock of files may be coarse

			switch detectedBy {
			case "read":
				if f.readIsHit(s) {
					t.Errorf("%s: a hit", name)
				}
			case "restart":
				f.restart(1 << 20)
				f.Hold(s.Extent)
			case "look":
				must(t, f.ReverifyChanged(t.Context()))
			case "doubt":
				f.ReverifyAll()
			}
			if f.isVerified(s) || (detectedBy != "restart" && !clock.IsClosed(f.Unverified())) {
				t.Errorf("%s, %s: it counts as sound, or nobody was told", name, detectedBy)
			}

			must(t, f.ensureCached(s))
			if !f.isVerified(s) || !f.readIsHit(s) || f.fetchedBlocks.Load() != 40 {
				t.Errorf("%s, %s: not mended; %d blocks were fetched", name, detectedBy, f.fetchedBlocks.Load())
			}
		}
	}
}

func TestEnsureFetchesOnlyMissingBlocks(t *testing.T) {
	f := newFixture(t, 1<<20)
	s := span(1, 0, 30)
	f.addSpans(span(1, 5, 10))

	must(t, f.ensureCached(s))
	if f.fetchedBlocks.Load() != 0 {
		t.Error("an extent without a hold was fetched")
	}

	f.Hold(s.Extent)
	err := f.Ensure(t.Context(), s, func(context.Context, blockstore.Span, []byte) error { return fault.Unreachable })
	if present, _ := f.Has(s); err != fault.Unreachable || present != 10 {
		t.Errorf("a failed fetch: %v, %d blocks", err, present)
	}

	must(t, f.ensureCached(s))
	f.ReverifyAll()
	must(t, f.ensureCached(s))
	if f.fetchedBlocks.Load() != 20 || !f.isVerified(s) {
		t.Errorf("%d blocks were fetched", f.fetchedBlocks.Load())
	}
}

func TestSmallReadsOfOnePieceStartReadAhead(t *testing.T) {
	f := newFixture(t, 1<<20)
	f.addSpans(span(1, 0, 1024), span(2, 0, 8))
	for i := range uint32(hotReads + hotRepeatReads) {
		if !f.readIsHit(span(1, i, 1)) || !f.readIsHit(span(2, 0, 1)) ||
			len(f.readAheadQueue) != int(i+1+hotRepeatReads-hotReads)/hotRepeatReads {
			t.Fatalf("%d pieces are queued after read %d", len(f.readAheadQueue), i)
		}
	}
}

func TestUnwritableCacheOnlyMisses(t *testing.T) {
	f := newFixture(t, 1<<20)
	must(t, os.WriteFile(f.opts.Dir, nil, 0o600))
	f.restart(1 << 20)
	s := span(1, 0, 8)
	f.addSpans(s)
	f.Hold(s.Extent)
	if f.readIsHit(s) || f.ensureCached(s) == nil || f.Usage().Used != 0 || f.Usage().Failed != 2 {
		t.Errorf("%+v", f.Usage())
	}
}

func TestConcurrentUseKeepsBytesAndBounds(t *testing.T) {
	const size = 40 * pageBytes
	f := newFixture(t, size)
	seed := testenv.Seed(t)

	var wg sync.WaitGroup
	for n := range uint64(4) {
		wg.Go(func() {
			rnd := rand.New(rand.NewPCG(seed, n))
			for range 300 {
				s := span(byte(rnd.IntN(12)), rnd.Uint32N(40), 1+rnd.Uint32N(24))
				if rnd.IntN(30) == 0 {
					f.Hold(s.Extent)
					if err := f.ensureCached(s); err != ErrFull && (err != nil || !f.readIsHit(s)) {
						t.Errorf("a kept span is missing: %v", err)
					}
					f.Release(s.Extent)
				} else if !f.readIsHit(s) {
					f.addSpans(s)
				}
			}
		})
	}

	wg.Wait()
	usage := f.Usage()
	if _, onDisk := f.filesOnDisk(); onDisk != usage.Used || usage.Used > size || usage.Held != 0 ||
		usage.Damaged != 0 || usage.Hit == 0 {
		t.Errorf("%d bytes on the disk, %+v", onDisk, usage)
	}
}

func TestParseNameAcceptsOnlyCanonicalNames(t *testing.T) {
	rnd := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	validName := (&cachedSpan{serial: 7, span: span(1, 8000, 192), cipher: newPieceCipher}).name()
	for range 20000 {
		b := []byte(validName + "0")[:len(validName)-1+rnd.IntN(3)]
		for range rnd.IntN(4) {
			b[rnd.IntN(len(b))] = "0123456789abcdefF."[rnd.IntN(18)]
		}
		p, ok := parseName(string(b))
		if (ok && (p.name() != string(b) || p.span.Count == 0 || spanEnd(p.span) > blockstore.MaxBlocks)) ||
			(!ok && string(b) == validName) {
			t.Fatalf("%s: %+v, %v", b, p, ok)
		}
	}
}
