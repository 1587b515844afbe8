// Package crypt encrypts the extents of a cluster. It is pure; DESIGN.md has the format and the hierarchy of keys.
//
// A Key is a data key of the cluster. Every extent has a key of its own, derived from a data key and the extent's id.
// Each of its runs (blockstore.RunBlocks) is encrypted by itself, with its number as the nonce. That is safe because an
// id is used once, and its bytes are encrypted once: retries, copies and repairs send the ciphertext.
package crypt

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"runtime"

	"golang.org/x/crypto/chacha20poly1305"
	"golang.org/x/sys/cpu"

	"dfs/blockstore"
	"dfs/net/fault"
)

// Key is a data key of the cluster. Formatting does not reveal it; conversion to [32]byte does.
type Key [32]byte

// NewKey returns a random key.
func NewKey() (k Key) {
	rand.Read(k[:])
	return k
}

const redacted = "redacted"

func (Key) String() string               { return redacted }
func (Key) GoString() string             { return redacted }
func (Key) Format(f fmt.State, _ rune)   { f.Write([]byte(redacted)) }
func (Key) MarshalText() ([]byte, error) { return []byte(redacted), nil }

// KeyNumber identifies the data key and the cipher of an extent: twice the generation of the key, plus 1 for
// ChaCha20-Poly1305 instead of AES-256-GCM. 0 means that the extent is not encrypted.
type KeyNumber uint32

const chaCha KeyNumber = 1

// Generation returns the generation of the data key. The first one is 1.
func (n KeyNumber) Generation() uint32 { return uint32(n) / 2 }

// NumberOf returns the number for a generation with the cipher that is faster on this machine.
func NumberOf(generation uint32) KeyNumber {
	n := KeyNumber(generation * 2)
	if !HasAES() {
		n |= chaCha
	}
	return n
}

// HasAES reports whether the processor has instructions for AES-GCM.
func HasAES() bool {
	switch runtime.GOARCH {
	case "amd64", "386":
		return cpu.X86.HasAES && cpu.X86.HasPCLMULQDQ
	case "arm64":
		return runtime.GOOS == "darwin" || (cpu.ARM64.HasAES && cpu.ARM64.HasPMULL)
	case "s390x":
		return cpu.S390X.HasAES && cpu.S390X.HasAESGCM
	}
	return false
}

const extentKeyLabel = "dfs extent 1"

// ExtentCipher encrypts and decrypts the runs of one extent. One goroutine may use it at a time.
type ExtentCipher struct {
	aead      cipher.AEAD
	assocData [20]byte // the extent's id, and the number of a run: the associated data
	nonce     [12]byte // ends with the number of the run
}

// ExtentCipher returns the cipher of an extent. k is the data key of n.
func (k Key) ExtentCipher(n KeyNumber, id blockstore.ID) (*ExtentCipher, error) {
	return k.Ciphers(n).ExtentCipher(id)
}

// CipherSource makes the ciphers of many extents under one data key. One goroutine may use it at a time.
type CipherSource struct {
	number KeyNumber
	mac    hash.Hash // HMAC-SHA256 with the data key
	used   bool      // mac has to be reset
	buf    [sha256.Size]byte
}

// Ciphers returns a source of ciphers. k is the data key of n.
func (k Key) Ciphers(n KeyNumber) *CipherSource {
	return &CipherSource{number: n, mac: hmac.New(sha256.New, k[:])}
}

// deriveKey returns the key of an extent, which is valid until the next call. It is the first block of HKDF-Expand
// (RFC 5869). Package hkdf would set up the HMAC anew for each extent, which costs more than to encrypt a block.
func (s *CipherSource) deriveKey(id blockstore.ID) []byte {
	if s.used {
		s.mac.Reset()
	}
	s.used = true

	info := append(append(s.buf[:0], extentKeyLabel...), id[:]...)
	s.mac.Write(append(info, 1))
	return s.mac.Sum(s.buf[:0])
}

// ExtentCipher returns the cipher of an extent.
func (s *CipherSource) ExtentCipher(id blockstore.ID) (*ExtentCipher, error) {
	extentKey := s.deriveKey(id)
	defer clear(extentKey)

	c := &ExtentCipher{}
	copy(c.assocData[:], id[:])
	var err error
	if s.number&chaCha != 0 {
		c.aead, err = chacha20poly1305.New(extentKey)
	} else {
		var block cipher.Block
		if block, err = aes.NewCipher(extentKey); err == nil {
			c.aead, err = cipher.NewGCM(block)
		}
	}
	return c, fault.WrapKind("extent key", fault.Other, err)
}

func (c *ExtentCipher) selectRun(run uint32) {
	binary.BigEndian.PutUint32(c.assocData[16:], run)
	binary.BigEndian.PutUint32(c.nonce[8:], run)
}

const runBytes = blockstore.RunBlocks * blockstore.Size

// Seal encrypts the whole extent in plain into sealed, which has blockstore.SealedBytes, and returns its sums.
func (c *ExtentCipher) Seal(sealed, plain []byte) []blockstore.Sum {
	sums := make([]blockstore.Sum, 0, len(plain)/blockstore.Size)
	for run := uint32(0); len(plain) > 0; run++ {
		n := min(len(plain), runBytes)
		c.selectRun(run)
		out := c.aead.Seal(sealed[:0], c.nonce[:], plain[:n], c.assocData[:])
		for i := range n / blockstore.Size {
			sums = append(sums, blockstore.SumOf(blockstore.BlockOf(out, i, true)))
		}
		plain = plain[n:]
		sealed = sealed[len(out):]
	}
	return sums
}

// Open decrypts the blocks of s into plain, which has s.Bytes(). sealed has the runs that contain s. It returns
// fault.Corrupt if the bytes are not those that were sealed there.
func (c *ExtentCipher) Open(plain []byte, s blockstore.Span, sealed []byte) error {
	var runBuf []byte // of a run that s contains in part
	skip := int(s.First%blockstore.RunBlocks) * blockstore.Size
	for run := s.First / blockstore.RunBlocks; len(plain) > 0; run++ {
		n := min(len(sealed), runBytes+blockstore.TagBytes)
		if n < skip+blockstore.Size+blockstore.TagBytes {
			return fault.New("decrypt", fault.Invalid, "%d bytes are left for run %d of %v", n, run, s.Extent)
		}

		c.selectRun(run)
		dst := plain
		partial := skip > 0 || len(plain) < n-blockstore.TagBytes
		if partial {
			if runBuf == nil {
				runBuf = make([]byte, runBytes)
			}
			dst = runBuf
		}

		out, err := c.aead.Open(dst[:0], c.nonce[:], sealed[:n], c.assocData[:])
		if err != nil {
			return fault.New("decrypt", fault.Corrupt, "run %d of extent %v was changed", run, s.Extent)
		}

		used := len(out)
		if partial {
			used = copy(plain, out[skip:])
		}
		plain = plain[used:]
		sealed = sealed[n:]
		skip = 0
	}
	return nil
}
