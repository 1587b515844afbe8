package refill

import (
	"slices"
	"testing"
	"time"

	"dfs/net/clock/clocktest"
)

const writer, other = 7, 8

// No drop ever ends here, so the time of a write shows which waits it has chosen.
func TestWriteDropsRefilledPages(t *testing.T) {
	page := int(pageBytes)
	readBy := func(thread uint32) func(*ReadWriteRaceTracker) {
		return func(tracker *ReadWriteRaceTracker) { tracker.BeginRead(thread, 0, 2*page)() }
	}
	askBy := func(thread uint32) func(*ReadWriteRaceTracker) {
		return func(tracker *ReadWriteRaceTracker) { tracker.AboutToWrite(thread) }
	}
	readElsewhere := func(tracker *ReadWriteRaceTracker) { tracker.BeginRead(other, pageBytes, page)() }
	slowRead := func(tracker *ReadWriteRaceTracker) { tracker.BeginRead(other, 0, page) }

	type steps []func(*ReadWriteRaceTracker)
	small := NonMmapWrite{Thread: writer, Off: 16, Data: make([]byte, 8)}
	itsBytes := []byteRange{{16, 24}}
	for name, tc := range map[string]struct {
		before, during steps
		write          NonMmapWrite
		drops          []byteRange
		waits          time.Duration
	}{
		"no read":              {write: small},
		"its own read":         {before: steps{readBy(writer)}, write: small},
		"another page":         {during: steps{readElsewhere}, write: small},
		"read before it asked": {before: steps{readBy(other), askBy(writer)}, write: small},
		"read after it asked": {
			before: steps{askBy(writer), readBy(other)},
			write:  small,
			drops:  itsBytes,
			waits:  briefWait,
		},
		"another thread has asked": {
			before: steps{readBy(other), askBy(other)},
			write:  small,
			drops:  itsBytes,
			waits:  briefWait,
		},
		"unknown threads": {
			before: steps{readBy(0)},
			write:  NonMmapWrite{Off: 16, Data: small.Data},
			drops:  itsBytes,
			waits:  briefWait,
		},
		"a forgotten read": {
			before: append(steps{readBy(other)}, slices.Repeat(steps{readElsewhere}, readsMax)...),
			write:  small,
			drops:  itsBytes,
			waits:  briefWait,
		},
		"read meanwhile":  {during: steps{readBy(other)}, write: small, drops: itsBytes, waits: longWait},
		"unanswered read": {before: steps{slowRead}, write: small, drops: itsBytes, waits: longWait},
		"unanswered among many": {
			before: append(steps{slowRead}, slices.Repeat(steps{readElsewhere}, readsMax)...),
			write:  small,
			drops:  itsBytes,
			waits:  longWait,
		},
		"direct": {
			before: steps{readBy(other)},
			write:  NonMmapWrite{Thread: writer, Off: 16, Data: small.Data, Direct: true},
			drops:  itsBytes,
			waits:  longWait,
		},
		"a whole page": {
			before: steps{readBy(other)},
			write:  NonMmapWrite{Thread: writer, Data: make([]byte, page)},
			drops:  []byteRange{{0, pageBytes}},
			waits:  longWait,
		},
		"parts of two pages": {
			before: steps{readBy(other)},
			write:  NonMmapWrite{Thread: writer, Off: 16, Data: make([]byte, page)},
			drops:  []byteRange{{16, pageBytes}, {pageBytes, pageBytes + 16}},
			waits:  longWait + briefWait,
		},
	} {
		clocktest.Run(t, func(t *testing.T) {
			var tracker ReadWriteRaceTracker
			var drops []byteRange
			drop := func(off, bytes int64) <-chan struct{} {
				drops = append(drops, byteRange{off, off + bytes})
				return nil
			}

			start := time.Now()
			for _, step := range tc.before {
				step(&tracker)
			}
			end := tracker.BeginWrite(t.Context(), tc.write, drop)
			for _, step := range tc.during {
				step(&tracker)
			}
			end(len(tc.write.Data))
			tracker.BeginWrite(t.Context(), tc.write, drop)(len(tc.write.Data)) // a second write has nothing to drop

			if waits := time.Since(start); !slices.Equal(drops, tc.drops) || waits != tc.waits {
				t.Errorf("%s: dropped %v in %v, want %v in %v", name, drops, waits, tc.drops, tc.waits)
			}
		})
	}
}

func TestWriteFollowsAMappedWriteOfARefilledPage(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var tracker ReadWriteRaceTracker
		tracker.BeginRead(other, 0, 8)()
		start := time.Now()
		time.AfterFunc(time.Second, tracker.BeginMappedWrite(0, []byte("oooooooo")))

		tracker.BeginWrite(t.Context(), NonMmapWrite{Thread: writer, Off: 2, Data: []byte("new")}, nil)
		if waited := time.Since(start); waited != time.Second {
			t.Errorf("the write has begun after %v", waited)
		}
	})
}

func TestFsyncAwaitsALateDrop(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var tracker ReadWriteRaceTracker
		tracker.BeginRead(other, 0, 8)()
		start := time.Now()
		done := make(chan struct{})
		time.AfterFunc(time.Second, func() { close(done) })
		drop := func(_, _ int64) <-chan struct{} { return done }

		tracker.BeginWrite(t.Context(), NonMmapWrite{Thread: writer, Data: []byte("new")}, drop)(3)
		tracker.AwaitDrops(t.Context())
		if waited := time.Since(start); waited != time.Second {
			t.Errorf("the fsync has gone on after %v", waited)
		}
	})
}

func TestDropStoresNoRefusedBytes(t *testing.T) {
	for written, want := range []string{"ooo", "noo", "neo", "new"} {
		clocktest.Run(t, func(t *testing.T) {
			var tracker ReadWriteRaceTracker
			tracker.BeginRead(other, 0, 8)()
			page := []byte("ooo")
			drop := func(_, _ int64) <-chan struct{} {
				tracker.BeginMappedWrite(0, page)()
				return nil
			}
			tracker.BeginWrite(t.Context(), NonMmapWrite{Thread: writer, Data: []byte("new")}, drop)(written)
			if string(page) != want {
				t.Errorf("after a write of %d bytes: %q, want %q", written, page, want)
			}
		})
	}
}

func TestOnlyRefilledPagesGetTheWrittenBytes(t *testing.T) {
	var tracker ReadWriteRaceTracker
	tracker.BeginWrite(t.Context(), NonMmapWrite{Thread: writer, Off: 2, Data: []byte("abcdefgh")}, nil)
	tracker.BeginRead(other, 0, 4)()
	tracker.BeginRead(other, 8, 8)()

	for off, want := range map[int64]string{0: "ooab", 4: "oooo", 8: "ghoo", 12: "oooo"} {
		buf := []byte("oooo")
		tracker.BeginMappedWrite(off, buf)()
		if string(buf) != want {
			t.Errorf("at %d: %q, want %q", off, buf, want)
		}
	}
}
