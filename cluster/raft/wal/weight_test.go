package wal

import (
	"testing"

	"dfs/blockstore/disk/disktest"
)

// The weight must be correct after the log has grown, and after it was cut, replaced or opened again.
func TestWeightFollowsAppendsCompactionAndReopen(t *testing.T) {
	d := disktest.NewMemory()
	l, err := Open(d, "test", Options{SegmentBytes: 1 << 10})
	if err != nil {
		t.Fatal(err)
	}

	sizes := map[uint64]int{}
	saveEntries := func(first, last uint64, size int) {
		t.Helper()
		for i := first; i <= last; i++ {
			sizes[i] = size + int(i%7)
			if err := l.Save(Batch{Entries: []Entry{{
				Index: i,
				Term:  uint64(size),
				Data:  make([]byte, sizes[i]),
			}}}); err != nil {
				t.Fatal(err)
			}
		}
	}

	checkWeights := func(when string) {
		t.Helper()
		const entryOverhead = 10
		want := int64(0)
		for i := l.Last(); ; i-- {
			if got := l.Weight(i, entryOverhead); got != want {
				t.Fatalf("%s: after %d of %d to %d: %d, want %d", when, i, l.First(), l.Last(), got, want)
			}
			if got := l.OldestWithin(want, entryOverhead); got != i {
				t.Fatalf("%s: within %d: after %d, want %d", when, want, got, i)
			}
			if i < l.First() {
				break
			}
			want += int64(sizes[i]) + entryOverhead
		}
		if got := l.Weight(0, entryOverhead); got != want {
			t.Fatalf("%s: all weigh %d, want %d", when, got, want)
		}
	}

	checkWeights("empty")
	saveEntries(1, 60, 20)
	checkWeights("grown")
	saveEntries(41, 80, 30)
	checkWeights("replaced")

	if err := l.Compact(50, Conf{Index: 50}); err != nil || l.First() == 1 {
		t.Fatal(l.First(), err)
	}
	checkWeights("cut")

	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if l, err = Open(d, "test", Options{SegmentBytes: 1 << 10}); err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	checkWeights("opened")
	saveEntries(81, 90, 5)
	checkWeights("grown again")
}
