// Package testenv makes tests independent of chance, and of the signal settings that their run inherits.
package testenv

import (
	"encoding/binary"
	"hash/fnv"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
)

// Seed returns a seed for the test, and logs how to get it again. It follows from the test's name and from DFS_SEED,
// which is a number, or "new" for another one each time. Without DFS_SEED every run has the same seeds.
func Seed(t testing.TB) uint64 {
	t.Helper()
	run, err := runSeed(os.Getenv("DFS_SEED"))
	if err != nil {
		t.Fatalf("DFS_SEED must be a number or \"new\": %v", err)
	}
	t.Logf("DFS_SEED=%d repeats the random choices of this test", run)
	name := fnv.New64a()
	name.Write([]byte(t.Name()))
	return rand.NewPCG(run, name.Sum64()).Uint64()
}

func runSeed(text string) (uint64, error) {
	switch text {
	case "":
		return 1, nil
	case "new":
		return rand.Uint64(), nil
	}
	return strconv.ParseUint(text, 10, 64)
}

// Rand returns random numbers from Seed. Goroutines may share them. A test calls it once: a second call would give the
// same numbers again.
func Rand(t testing.TB) *Chance {
	t.Helper()
	var seed [32]byte
	binary.LittleEndian.PutUint64(seed[:], Seed(t))
	c := &Chance{source: source{stream: rand.NewChaCha8(seed)}}
	c.Rand = rand.New(&c.source)
	return c
}

// Chance gives seeded numbers and bytes. It is safe for concurrent use.
type Chance struct {
	*rand.Rand
	source source
}

// Read fills p and never fails.
func (c *Chance) Read(p []byte) (int, error) {
	c.source.mu.Lock()
	defer c.source.mu.Unlock()
	return c.source.stream.Read(p)
}

type source struct {
	mu     sync.Mutex
	stream *rand.ChaCha8
}

func (s *source) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stream.Uint64()
}
