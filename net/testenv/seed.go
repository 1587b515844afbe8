// Package testenv makes tests independent of chance, and of the signal settings that their run inherits. It also
// tells them their tier: short by default, all that CI checks with DFS_ALL=1, and long with DFS_SOAK=1. Need
// skips a test that the machine does not allow, and RanInOwnProcess keeps other tests out of a measurement.
package testenv

import (
	"cmp"
	"encoding/binary"
	"hash/fnv"
	"iter"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
)

// Seed returns a seed for the test, and logs how to get it again. It follows from the test's name and from DFS_SEED,
// which is a number, or "new" for another one each time. Without DFS_SEED only long runs have new seeds.
func Seed(t testing.TB) uint64 {
	t.Helper()
	run := loggedSeed(t)
	name := fnv.New64a()
	name.Write([]byte(t.Name()))
	return rand.NewPCG(run, name.Sum64()).Uint64()
}

// Seeds returns n consecutive seeds. They begin at 0 unless DFS_SEED or a long run asks for others.
func Seeds(t testing.TB, n int) iter.Seq[uint64] {
	t.Helper()
	first := loggedSeed(t) - 1
	return func(yield func(uint64) bool) {
		for i := range uint64(n) {
			if !yield(first + i) {
				return
			}
		}
	}
}

// PCG returns the numbers of a fixed seed, unless DFS_SEED or a long run asks for others.
func PCG(t testing.TB, seed1, seed2 uint64) *rand.Rand {
	t.Helper()
	return rand.New(rand.NewPCG(seed1+loggedSeed(t)-1, seed2))
}

func loggedSeed(t testing.TB) uint64 {
	t.Helper()
	run := FirstSeed()
	t.Logf("DFS_SEED=%d repeats the random choices of this test", run)
	return run
}

// FirstSeed returns the number that DFS_SEED stands for. It is for simulators that print their seeds themselves.
func FirstSeed() uint64 {
	text := cmp.Or(os.Getenv("DFS_SEED"), ByTier("1", "1", "new"))
	if text == "new" {
		return 1 + rand.Uint64N(1<<40) // leaves room to count on
	}
	run, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		panic(`DFS_SEED must be a number or "new", not ` + text)
	}
	return run
}

// Rand returns random numbers from Seed. Goroutines may share them. A test calls it once: a second call would give the
// same numbers again.
func Rand(t testing.TB) *SharedRand {
	t.Helper()
	var seed [32]byte
	binary.LittleEndian.PutUint64(seed[:], Seed(t))
	c := &SharedRand{source: lockedSource{stream: rand.NewChaCha8(seed)}}
	c.Rand = rand.New(&c.source)
	return c
}

// SharedRand gives seeded numbers and bytes. It is safe for concurrent use.
type SharedRand struct {
	*rand.Rand
	source lockedSource
}

// Read fills p and never fails.
func (r *SharedRand) Read(p []byte) (int, error) {
	r.source.mu.Lock()
	defer r.source.mu.Unlock()
	return r.source.stream.Read(p)
}

type lockedSource struct {
	mu     sync.Mutex
	stream *rand.ChaCha8
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stream.Uint64()
}
