package erasure

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/klauspost/reedsolomon"

	"dfs/net/fault"
)

// randomStripe returns random data shards and their parity.
func randomStripe(t testing.TB, data, parity, size int) (*Code, [][]byte) {
	t.Helper()
	code, err := CodeFor(data, parity)
	if err != nil {
		t.Fatal(err)
	}
	rng := rand.New(rand.NewPCG(1, uint64(size)))
	shards := make([][]byte, data+parity)
	for i := range shards {
		shards[i] = make([]byte, size)
		for k := 0; i < data && k < size; k++ {
			shards[i][k] = byte(rng.Uint32())
		}
	}
	if err := code.Encode(shards); err != nil {
		t.Fatal(err)
	}
	return code, shards
}

// As long as no more shards are lost than there is parity, each one is rebuilt; a byte range of the others gives that
// range.
func TestRebuildWorksFromAnySufficientShards(t *testing.T) {
	for _, counts := range []shardCounts{{2, 1}, {3, 2}, {4, 2}, {8, 3}} {
		code, shards := randomStripe(t, counts.data, counts.parity, 3*512)

		for lostMask := range 1 << len(shards) {
			surviving := make([][]byte, len(shards))
			survivors := 0
			for i := range shards {
				if lostMask&(1<<i) == 0 {
					surviving[i] = shards[i][512:1024]
					survivors++
				}
			}
			for i := range shards {
				if lostMask&(1<<i) == 0 {
					continue
				}
				got, err := code.Rebuild(surviving, i)
				if survivors < counts.data {
					if !errors.Is(err, fault.Invalid) {
						t.Fatalf("%v: shard %d from %d others: %v", counts, i, survivors, err)
					}
				} else if err != nil || !bytes.Equal(got, shards[i][512:1024]) {
					t.Fatalf("%v: shard %d without %b: %v", counts, i, lostMask, err)
				}
				if surviving[i] != nil {
					t.Fatal("the caller's shards were changed")
				}
			}
		}
	}
}

// Parity is stored on disks, so a later version of the library must compute the same.
func TestParityMatchesGolden(t *testing.T) {
	c, err := CodeFor(4, 2)
	if err != nil {
		t.Fatal(err)
	}
	shards := [][]byte{{1}, {2}, {3}, {250}, {0}, {0}}
	if err := c.Encode(shards); err != nil {
		t.Fatal(err)
	}
	if got := [2]byte{shards[4][0], shards[5][0]}; got != [2]byte{193, 228} {
		t.Fatalf("parity %v", got)
	}
}

func TestInvalidShardCountsAreRefused(t *testing.T) {
	for _, s := range []shardCounts{{0, 1}, {2, -1}, {200, 100}} {
		if _, err := CodeFor(s.data, s.parity); !errors.Is(err, fault.Invalid) {
			t.Errorf("%v: %v", s, err)
		}
	}
}

// BenchmarkErasure also reports the rate of the bare library: the two must be close.
func BenchmarkErasure(b *testing.B) {
	const size = 1 << 20
	for _, counts := range []shardCounts{{2, 1}, {4, 2}, {8, 3}} {
		code, shards := randomStripe(b, counts.data, counts.parity, size)
		library, err := reedsolomon.New(counts.data, counts.parity)
		if err != nil {
			b.Fatal(err)
		}
		run := func(name string, fn func() error) {
			b.Run(fmt.Sprintf("%s/%d+%d", name, counts.data, counts.parity), func(b *testing.B) {
				b.SetBytes(int64(counts.data) * size)
				for b.Loop() {
					if err := fn(); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
		run("encode", func() error { return code.Encode(shards) })
		run("encode-library", func() error { return library.Encode(shards) })
		surviving := append([][]byte{nil}, shards[1:]...)
		run("rebuild", func() error { _, err := code.Rebuild(surviving, 0); return err })
		run("rebuild-library", func() error {
			surviving[0] = nil
			return library.ReconstructData(surviving)
		})
	}
}
