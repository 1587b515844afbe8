package crypt

import (
	"bytes"
	"crypto/hkdf"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"

	"golang.org/x/sys/cpu"

	"dfs/blockstore"
	"dfs/net/fault"
)

func randomPlaintext(blocks int) []byte {
	b := make([]byte, blocks*blockstore.Size)
	rng := rand.New(rand.NewPCG(uint64(blocks), 1))
	for i := range b {
		b[i] = byte(rng.Uint32())
	}
	return b
}

func newTestCipher(t testing.TB, k Key, n KeyNumber, id blockstore.ID) *ExtentCipher {
	t.Helper()
	extentCipher, err := k.ExtentCipher(n, id)
	if err != nil {
		t.Fatal(err)
	}
	return extentCipher
}

// Every span of an extent can be decrypted from the runs around it, with both ciphers.
func TestEverySpanDecryptsWithBothCiphers(t *testing.T) {
	k := NewKey()
	id := blockstore.ID{1, 2}
	for _, n := range []KeyNumber{2, 3} {
		for _, blocks := range []int{1, 7, 8, 9, 27} {
			plain := randomPlaintext(blocks)
			sealed := make([]byte, blockstore.SealedBytes(uint32(blocks)))
			sums := newTestCipher(t, k, n, id).Seal(sealed, plain)
			if len(sums) != blocks || blockstore.Verify(sealed, sums) != nil {
				t.Fatalf("%d blocks: %d sums, %v", blocks, len(sums), blockstore.Verify(sealed, sums))
			}

			for first := range uint32(blocks) {
				for count := uint32(1); first+count <= uint32(blocks); count++ {
					s := blockstore.Span{Extent: id, First: first, Count: count}
					r := s.Runs(uint32(blocks))
					from := blockstore.SealedBytes(r.First)
					got := make([]byte, s.Bytes())
					err := newTestCipher(t, k, n, id).Open(got, s, sealed[from:from+blockstore.SealedBytes(r.Count)])
					if err != nil || !bytes.Equal(got, plain[first*blockstore.Size:][:len(got)]) {
						t.Fatalf("cipher %d, %d blocks, %d+%d: %v", n, blocks, first, count, err)
					}
				}
			}
		}
	}
}

// Bytes that were changed, or come from another place, another extent or another key, are refused.
func TestForgeriesAreRefused(t *testing.T) {
	k := NewKey()
	id := blockstore.ID{1}
	sealed := make([]byte, blockstore.SealedBytes(16))
	newTestCipher(t, k, 2, id).Seal(sealed, randomPlaintext(16))
	half := len(sealed) / 2
	s := blockstore.Span{Extent: id, Count: 16}

	tampered := bytes.Clone(sealed)
	tampered[half+5000-len(sealed)/2] ^= 1

	for name, tc := range map[string]struct {
		cipher *ExtentCipher
		data   []byte
	}{
		"changed":        {newTestCipher(t, k, 2, id), tampered},
		"swapped":        {newTestCipher(t, k, 2, id), append(bytes.Clone(sealed[half:]), sealed[:half]...)},
		"another extent": {newTestCipher(t, k, 2, blockstore.ID{2}), sealed},
		"another cipher": {newTestCipher(t, k, 3, id), sealed},
		"another key":    {newTestCipher(t, NewKey(), 2, id), sealed},
	} {
		if err := tc.cipher.Open(make([]byte, s.Bytes()), s, tc.data); fault.KindOf(err) != fault.Corrupt {
			t.Errorf("%s: %v", name, err)
		}
	}

	if err := newTestCipher(t, k, 2, id).Open(make([]byte, s.Bytes()), s, sealed[:half]); err == nil {
		t.Error("half of the runs were enough")
	}
}

// Extents in this format are stored on disks, so it must not change.
func TestExtentCiphertextMatchesGolden(t *testing.T) {
	sealed := make([]byte, blockstore.SealedBytes(1))
	for n, want := range map[KeyNumber]string{2: golden2, 3: golden3} {
		newTestCipher(t, Key{1, 2, 3}, n, blockstore.ID{4, 5, 6}).Seal(sealed, make([]byte, blockstore.Size))
		if got := fmt.Sprintf("%x", sealed[len(sealed)-24:]); got != want {
			t.Errorf("number %d: the last bytes are %s, want %s", n, got, want)
		}
	}
}

const (
	golden2 = "cd2b5739b331184ada4b50acdf83d41ec3c1c2a0abb948c7"
	golden3 = "d2f996485bdcad9652ba32ba260761e33ca22195499269cf"
)

// The processor decides the cipher of new extents.
func TestChaChaIsChosenWithoutAESHardware(t *testing.T) {
	if runtime.GOARCH != "amd64" {
		t.Skip("the test knows only the flags of amd64")
	}

	before := cpu.X86
	defer func() { cpu.X86 = before }()

	cpu.X86.HasPCLMULQDQ = true
	for aes, want := range map[bool]KeyNumber{true: 10, false: 11} {
		cpu.X86.HasAES = aes
		if n := NumberOf(5); n != want || n.Generation() != 5 {
			t.Errorf("AES %v: number %d", aes, n)
		}
	}
}

// A key that the cluster gets is used for the next extent, and one that cannot be read stops writes.
func TestKeyRingUsesNewestKeyAndReportsLoadErrors(t *testing.T) {
	var mu sync.Mutex
	keys := map[uint32]Key{}
	loadErr := error(nil)
	ring := NewKeyRing(func() (map[uint32]Key, error) {
		mu.Lock()
		defer mu.Unlock()
		loaded := map[uint32]Key{}
		for generation, k := range keys {
			loaded[generation] = k
		}
		return loaded, loadErr
	})

	if n, _, err := ring.Current(); n != 0 || err != nil {
		t.Fatalf("a cluster without keys: %d, %v", n, err)
	}

	addKey := func(generation uint32) {
		mu.Lock()
		keys[generation] = Key{byte(generation)}
		mu.Unlock()
		ring.Invalidate()
	}
	for generation := uint32(1); generation < 4; generation++ {
		addKey(generation)
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				if n, k, err := ring.Current(); n.Generation() != generation || k != (Key{byte(generation)}) ||
					err != nil {
					t.Errorf("generation %d: number %d, %v", generation, n, err)
				}
			})
		}
		wg.Wait()
	}

	if k, err := ring.Key(2); err != nil || k != (Key{1}) {
		t.Errorf("the first key: %v", err)
	}
	if _, err := ring.Key(2 * 9); fault.KindOf(err) != fault.Refused {
		t.Errorf("an unknown key: %v", err)
	}

	loadErr = errors.New("on purpose")
	ring.Invalidate()
	if _, _, err := ring.Current(); !errors.Is(err, loadErr) {
		t.Errorf("keys that cannot be read: %v", err)
	}

	if fmt.Sprintf("%v %+v %#v %s", Key{}, Key{}, Key{}, Key{}) != "redacted redacted redacted redacted" {
		t.Error("a key is printed")
	}
}

func BenchmarkSeal(b *testing.B) {
	for _, n := range []KeyNumber{2, 3} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			plain := randomPlaintext(blockstore.MaxBlocks)
			sealed := make([]byte, blockstore.SealedBytes(blockstore.MaxBlocks))
			b.SetBytes(int64(len(plain)))
			for b.Loop() {
				newTestCipher(b, Key{1}, n, blockstore.ID{1}).Seal(sealed, plain)
			}
		})
	}
}

func BenchmarkOpen(b *testing.B) {
	plain := randomPlaintext(blockstore.MaxBlocks)
	sealed := make([]byte, blockstore.SealedBytes(blockstore.MaxBlocks))
	newTestCipher(b, Key{1}, 2, blockstore.ID{1}).Seal(sealed, plain)
	s := blockstore.Span{Extent: blockstore.ID{1}, Count: blockstore.MaxBlocks}
	b.SetBytes(int64(len(plain)))
	for b.Loop() {
		if err := newTestCipher(b, Key{1}, 2, blockstore.ID{1}).Open(plain, s, sealed); err != nil {
			b.Fatal(err)
		}
	}
}

func TestCipherSourceDerivesTheKeysOfHKDF(t *testing.T) {
	key := Key{7}
	source := key.Ciphers(2)
	for i := range byte(3) {
		id := blockstore.ID{i, 15: i}
		want, err := hkdf.Expand(sha256.New, key[:], extentKeyLabel+string(id[:]), 32)
		if got := source.deriveKey(id); err != nil || !bytes.Equal(got, want) {
			t.Errorf("extent %d has the key %x, want %x (%v)", i, got, want, err)
		}
	}
}
