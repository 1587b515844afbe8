package readahead

import (
	"bytes"
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/testenv"
)

// patternPeers serves bytes that depend on their position, and counts them.
type patternPeers struct {
	mu        sync.Mutex
	sent      int64
	roundTrip time.Duration // of each read
}

func (p *patternPeers) Read(_ context.Context, s blockstore.Span, _ placement.ExtentLocation, b []byte) error {
	p.mu.Lock()
	p.sent += int64(len(b))
	p.mu.Unlock()
	time.Sleep(p.roundTrip)
	for i := range b {
		b[i] = byteAt(s.Extent, int64(s.First)*blockstore.Size+int64(i))
	}
	return nil
}

func byteAt(id blockstore.ID, pos int64) byte { return byte(pos/blockstore.Size) ^ byte(pos) ^ id[0] }

// readAheadFixture is a file on other peers whose bytes depend on their position.
type readAheadFixture struct {
	patternPeers
	cache     *Cache
	sequences Sequences
	fetches   sync.WaitGroup
	extents   extent.Map
}

const (
	fixtureIno        = 7
	fixtureExtentSize = 4 << 20
)

func newReadAheadFixture(t *testing.T, extents int, aheadBytes int64) *readAheadFixture {
	f := &readAheadFixture{}
	f.cache = NewCache(Options{
		Blocks:    &f.patternPeers,
		Self:      cluster.PeerID{9},
		MaxBytes:  aheadBytes,
		RoundTrip: func(extent.Extent) time.Duration { return f.roundTrip },
		Start: func(fetch func()) bool {
			f.fetches.Go(fetch)
			return true
		},
	})
	for i := range extents {
		f.extents = append(f.extents, extent.Extent{
			Off:      int64(i) * fixtureExtentSize,
			Span:     blockstore.Span{Extent: blockstore.ID{byte(i)}, Count: fixtureExtentSize / blockstore.Size},
			Location: placement.ExtentLocation{Peers: []cluster.PeerID{{1}}},
		})
	}
	t.Cleanup(f.fetches.Wait)
	return f
}

func (f *readAheadFixture) size() int64 { return int64(len(f.extents)) * fixtureExtentSize }

// read reads as the package comment describes, and checks the bytes.
func (f *readAheadFixture) read(t *testing.T, off int64, n int) {
	t.Helper()
	sequence, aheadBytes := f.sequences.NoteRead(off, n)
	end := min(off+int64(n)+aheadBytes, f.size())
	var m extent.Map
	for _, e := range f.extents {
		if e.Off < end && e.End() > off {
			m = append(m, e)
		}
	}

	got, want := make([]byte, n), make([]byte, n)
	for i := range want {
		pos := off + int64(i)
		want[i] = byteAt(blockstore.ID{byte(pos / fixtureExtentSize)}, pos%fixtureExtentSize)
	}

	var loan Loan
	defer loan.Return()
	r := meta.ByteRange{Off: off, End: off + int64(n)}
	f.cache.ReadAhead(sequence, fixtureIno, m, r, nil)
	for _, e := range m {
		if from, to := max(e.Off, r.Off), min(e.End(), r.End); from < to {
			f.readExtent(t, e, from, got[from-off:to-off], &loan)
		}
	}
	if !bytes.Equal(bytes.Join(loan.Parts(off, got), nil), want) {
		t.Fatalf("wrong bytes at %d", off)
	}
}

// readExtent fills p from the cache, and the rest from the peers. off and len(p) are whole blocks.
func (f *readAheadFixture) readExtent(t *testing.T, e extent.Extent, off int64, p []byte, loan *Loan) {
	t.Helper()
	cached, err := f.cache.Read(t.Context(), fixtureIno, e, off, p, loan)
	if err == nil && cached < len(p) {
		off += int64(cached)
		if len(p)-cached < SmallReadBytes {
			f.cache.NoteMiss(fixtureIno, e, off)
		}
		span := blockstore.Span{Extent: e.Span.Extent, First: uint32((off - e.Off) / blockstore.Size)}
		err = f.Read(t.Context(), span, e.Location, p[cached:])
	}
	if err != nil {
		t.Fatal(err)
	}
}

func (f *readAheadFixture) awaitSentBytes() int64 {
	f.fetches.Wait() // reads in flight are counted, too
	return f.sent
}

// A file that is read from start to end is sent once, in whatever order the kernel's read-ahead arrives. Nothing of it
// stays in the cache.
func TestSequentialReadFetchesEachByteOnce(t *testing.T) {
	for name, order := range map[string][]int{"in order": {0, 1, 2, 3}, "as a kernel sends it": {1, 0, 3, 2}} {
		t.Run(name, func(t *testing.T) {
			const unit = 128 << 10
			fixture := newReadAheadFixture(t, 8, 64<<20)
			for at := int64(0); at < fixture.size(); at += 4 * unit {
				for _, k := range order {
					fixture.read(t, at+int64(k)*unit, unit)
				}
			}
			if sent := fixture.awaitSentBytes(); sent != fixture.size() {
				t.Errorf("%d bytes travelled for %d", sent, fixture.size())
			}
			if fixture.cache.bytes != 0 || len(fixture.cache.steps) != 0 ||
				fixture.cache.lru.Len() != 0 {
				t.Errorf("%d bytes are kept", fixture.cache.bytes)
			}
		})
	}
}

// Scattered reads start no read-ahead, not even in a small file, unless they return to the same megabyte again and
// again.
func TestRandomReadsReadNothingAhead(t *testing.T) {
	const reads, unit = 60, 4 << 10
	fixture := newReadAheadFixture(t, 2, 64<<20)
	r := rand.New(rand.NewPCG(1, 2))
	for range reads {
		fixture.read(t, r.Int64N(fixture.size()/unit)*unit, unit)
	}
	if sent := fixture.awaitSentBytes(); sent != reads*unit {
		t.Errorf("%d bytes travelled for %d", sent, reads*unit)
	}
}

func TestOnlyForwardReadingIsReadAhead(t *testing.T) {
	const unit = 128 << 10
	for name, tc := range map[string]struct{ first, stride, part int64 }{
		"samples in order":         {1 << 20, 1 << 20, unit},
		"backwards":                {31 << 20, -1 << 20, 1 << 20},
		"backwards in small parts": {31 << 20, -2 * unit, 2 * unit},
		"backwards with a buffer":  {31 << 20, -2 * unit, 1 << 20},
		"backwards in large parts": {28 << 20, -4 << 20, 4 << 20},
	} {
		fixture := newReadAheadFixture(t, 8, 64<<20)
		requested := int64(0)
		for i := range int64(6) {
			for at := int64(0); at < tc.part; at += unit {
				fixture.read(t, tc.first+i*tc.stride+at, unit)
				requested += unit
			}
		}
		if sent := fixture.awaitSentBytes(); sent > requested+seekStepBytes {
			t.Errorf("%s: %d bytes travelled for %d", name, sent, requested)
		}
	}
}

// readRange reads the bytes from off to end in sequence.
func (f *readAheadFixture) readRange(t *testing.T, off, end int64) {
	const unit = 384 << 10
	for ; off < end; off += unit {
		f.read(t, off, int(min(unit, end-off)))
	}
}

func TestScatteredTensorsFetchLittleMoreThanTheyNeed(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		const tensor, stride, tensors = 8<<20 + 4096, 21 << 20, 4
		fixture := newReadAheadFixture(t, 32, 64<<20)
		fixture.roundTrip = 200 * time.Microsecond
		fixture.readRange(t, 0, 2<<20)
		before := fixture.awaitSentBytes()

		for _, i := range [tensors]int64{3, 1, 4, 2} {
			fixture.readRange(t, i*stride, i*stride+tensor)
		}

		if ratio := float64(fixture.awaitSentBytes()-before) / (tensors * tensor); ratio > 1.3 {
			t.Errorf("%.2f bytes travelled for each byte, want at most 1.3", ratio)
		}
	})
}

func TestReadAheadStopsAtATensorThatWasReadLongAgo(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		const tensor = 2 << 20
		fixture := newReadAheadFixture(t, 32, 64<<20)
		fixture.roundTrip = time.Microsecond
		for _, mib := range []int64{20, 40, 60, 80, 100, 120} {
			fixture.readRange(t, mib<<20, mib<<20+tensor)
		}
		before := fixture.awaitSentBytes()

		fixture.readRange(t, 40<<20-tensor, 40<<20)
		fixture.readRange(t, 20<<20-tensor, 20<<20)

		if sent := fixture.awaitSentBytes() - before; sent > 2*tensor+StepBytes/2 {
			t.Errorf("%d bytes travelled for %d", sent, 2*tensor)
		}
	})
}

func TestJumpDoesNotSlowASequenceOnADistantLink(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		const start, roundTrip = 16 << 20, 15 * time.Millisecond
		tripsAfter := func(firstBytes int64) time.Duration {
			fixture := newReadAheadFixture(t, 8, 64<<20)
			fixture.roundTrip = roundTrip
			fixture.readRange(t, 0, firstBytes)
			fixture.awaitSentBytes()

			began := time.Now()
			fixture.readRange(t, start, fixture.size())
			return time.Since(began) / roundTrip
		}

		if got, want := tripsAfter(2<<20), tripsAfter(4096); got > want {
			t.Errorf("%d round trips after a jump, and %d after a look at the header", got, want)
		}
	})
}

// Programs read two tracks, columns or halves of a file by turns. Each stream waits only for its first round trips, and
// no byte travels twice.
func TestAlternatingStreamsAreReadAhead(t *testing.T) {
	testenv.NeedAll(t, "it reads 100 MiB")
	clocktest.Run(t, testAlternatingStreams)
}

func testAlternatingStreams(t *testing.T) {
	const unit, roundTrip = 128 << 10, 40 * time.Millisecond
	for name, tc := range map[string]struct {
		starts       []int64 // in MiB
		length, turn int64
	}{
		"near":                  {[]int64{0, 3}, 3 << 20, unit},
		"short turns":           {[]int64{0, 8}, 8 << 20, unit},
		"long turns":            {[]int64{0, 8}, 8 << 20, 1 << 20},
		"the later part begins": {[]int64{8, 0}, 8 << 20, 4 * unit},
		"far apart":             {[]int64{16, 0}, 16 << 20, 2 * unit},
		"four streams":          {[]int64{4, 12, 0, 8}, 4 << 20, 2 * unit},
	} {
		size := int64(len(tc.starts)) * tc.length
		fixture := newReadAheadFixture(t, int((size+fixtureExtentSize-1)/fixtureExtentSize), 64<<20)
		fixture.roundTrip = roundTrip

		start := time.Now()
		for done := int64(0); done < tc.length; done += tc.turn {
			for _, start := range tc.starts {
				for at := done; at < done+tc.turn; at += unit {
					fixture.read(t, start<<20+at, unit)
				}
			}
		}

		if trips := int(time.Since(start) / roundTrip); trips > 12*len(tc.starts) {
			t.Errorf("%s: %d round trips for %d reads", name, trips, size/unit)
		}
		if sent := fixture.awaitSentBytes(); sent > fixture.size()+1<<20 {
			t.Errorf("%s: %d bytes travelled for %d", name, sent, size)
		}
	}
}

// The tracks of a film are interleaved, and a player reads one of them ahead of the other.
func TestInterleavedTracksAreReadAhead(t *testing.T) { clocktest.Run(t, testInterleavedTracks) }

func testInterleavedTracks(t *testing.T) {
	const unit, lead, roundTrip = 128 << 10, 2 << 20, 40 * time.Millisecond
	for _, turn := range []int64{unit, 4 * unit} {
		fixture := newReadAheadFixture(t, 2, 64<<20)
		fixture.roundTrip = roundTrip
		start := time.Now()
		for off := int64(0); off+lead < fixture.size(); off += 2 * turn {
			for _, from := range []int64{off + lead + turn, off} {
				for at := from; at < from+turn; at += unit {
					fixture.read(t, at, unit)
				}
			}
		}
		if trips := int(time.Since(start) / roundTrip); trips > 16 {
			t.Errorf("turns of %d bytes: %d round trips for 48 reads", turn, trips)
		}
	}
}

// A step that was pushed to the kernel leaves the cache. The second track must not fetch it again.
func TestInterleavedTracksShareTheirSteps(t *testing.T) {
	const turn, lead = 128 << 10, 2 << 20
	var sequences Sequences
	fixture := newReadAheadFixture(t, 4, 64<<20)
	for off := int64(0); off+lead < fixture.size(); off += 2 * turn {
		for _, at := range []int64{off + lead + turn, off} {
			sequence, _ := sequences.NoteRead(at, turn)
			for _, e := range fixture.extents {
				if !sequence.requestAhead(fixture.cache, fixtureIno, e, false, nil) {
					break
				}
			}
			fixture.awaitSentBytes()
			fixture.cache.DropAll()
		}
	}
	if sent := fixture.awaitSentBytes(); sent > fixture.size()+lead {
		t.Errorf("%d bytes travelled for %d", sent, fixture.size())
	}
}

// The kernel's requests overtake each other. One that meets the end of an earlier part is no return to that part.
func TestReorderedBackwardReadsStartNoReadAhead(t *testing.T) {
	const unit = 128 << 10
	fixture := newReadAheadFixture(t, 8, 64<<20)
	for at := range int64(16) {
		fixture.read(t, 20<<20+at*unit, unit)
	}

	before := fixture.awaitSentBytes()
	fixture.cache.DropAll()
	order := []int64{-2, -1, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 15, 13, 14}
	for _, at := range order {
		fixture.read(t, 20<<20+at*unit, unit)
	}
	if sent := fixture.awaitSentBytes() - before; sent > int64(len(order))*unit {
		t.Errorf("%d bytes travelled for %d reads", sent, len(order))
	}
}

// Players look for tags at the end of a file before they play it.
func TestReadAheadStartsAfterAReadAtTheEnd(t *testing.T) {
	const unit, played = 128 << 10, 2 << 20
	fixture := newReadAheadFixture(t, 2, 64<<20)
	fixture.read(t, fixture.size()-4096, 4096)
	for at := int64(0); at < played; at += unit {
		fixture.read(t, at, unit)
	}
	if sent := fixture.awaitSentBytes(); sent < played+distanceMin {
		t.Errorf("only %d bytes were read", sent)
	}
}

// The cache drops a file's bytes after its last close, and older bytes when it is full.
func TestReadAheadIsBounded(t *testing.T) {
	fixture := newReadAheadFixture(t, 8, 3<<20)
	for at := int64(0); at < 6<<20; at += 64 << 10 {
		fixture.read(t, at, 64<<10)
		if fixture.cache.bytes > 3<<20 {
			t.Fatalf("%d bytes are kept", fixture.cache.bytes)
		}
	}

	fixture.awaitSentBytes()
	if fixture.cache.bytes == 0 {
		t.Error("nothing was read ahead")
	}

	fixture.cache.Forget(fixtureIno)
	if fixture.cache.bytes != 0 || len(fixture.cache.steps) != 0 {
		t.Errorf("%d bytes of a closed file are kept", fixture.cache.bytes)
	}
}

// A program that reads a film's first MiB and its end causes little more than the kernel's requests. One that goes on
// gets the whole read-ahead.
func TestHeaderReadCausesLittleReadAhead(t *testing.T) { clocktest.Run(t, testHeaderOfAFilm) }

func testHeaderOfAFilm(t *testing.T) {
	for name, requests := range map[string][]int{ // in KiB, as Linux sends them
		"root, reads of 4 KiB":  {16, 64, 128, 256, 384, 384, 384},
		"root, reads of 64 KiB": {128, 256, 384, 384, 384},
		"user":                  {128, 128, 128, 128, 128, 128, 128, 128, 128, 128},
	} {
		for _, holder := range []cluster.PeerID{{1}, {9}} {
			fixture := newReadAheadFixture(t, 8, 64<<20)
			for i := range fixture.extents {
				fixture.extents[i].Location.Peers[0] = holder
			}
			at := int64(0)
			readAll := func() {
				for _, n := range requests {
					fixture.read(t, at, n<<10)
					at += int64(n) << 10
				}
			}

			readAll()
			if sent := fixture.awaitSentBytes(); sent > 3<<20-64<<10 {
				t.Errorf("%s, peer %d: %d bytes were read for a header", name, holder[0], sent)
			}

			readAll()
			aheadBytes := int64(localDistanceMax)
			if holder != fixture.cache.opts.Self {
				aheadBytes = 3 * at / 2
			}
			if sent := fixture.awaitSentBytes(); sent < at+aheadBytes {
				t.Errorf("%s, peer %d: only %d bytes were read for a reader at %d", name, holder[0], sent, at)
			}
		}
	}
}
