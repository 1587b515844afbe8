package crypt

import (
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/chacha20poly1305"

	"dfs/net/fault"
)

// LocalCipher encrypts records that only this peer reads, with XChaCha20-Poly1305. It can always decrypt them, but new
// records stay plain until Enable. A nil LocalCipher encrypts nothing. It is safe for concurrent use.
type LocalCipher struct {
	aead    cipher.AEAD
	enabled atomic.Bool
}

// LocalOverhead is the number of bytes by which a sealed record is longer than its plain text.
const LocalOverhead = chacha20poly1305.NonceSizeX + chacha20poly1305.Overhead

// DatabaseKey returns the key for a database that encrypts itself. peerKey is the peer's key for local data
// (identity.Identity.LocalKey).
func DatabaseKey(peerKey Key) Key { return deriveKey(peerKey, "database") }

// CacheKey returns the key for the cache of other peers' blocks. peerKey is the peer's key for local data.
func CacheKey(peerKey Key) Key { return deriveKey(peerKey, "cache") }

func deriveKey(peerKey Key, purpose string) Key {
	b, err := hkdf.Expand(sha256.New, peerKey[:], "dfs "+purpose, len(peerKey))
	if err != nil {
		panic(err) // only for invalid lengths; 32 is valid
	}
	return Key(b)
}

// NewLocalCipher returns the cipher for records. peerKey is the peer's key for local data.
func NewLocalCipher(peerKey Key) *LocalCipher {
	k := deriveKey(peerKey, "records")
	aead, err := chacha20poly1305.NewX(k[:])
	if err != nil {
		panic(err) // only for invalid key lengths; 32 is valid
	}
	return &LocalCipher{aead: aead}
}

// Enable makes Enabled return true.
func (l *LocalCipher) Enable() { l.enabled.Store(true) }

// Enabled reports whether new records must be encrypted.
func (l *LocalCipher) Enabled() bool { return l != nil && l.enabled.Load() }

// Seal appends the encrypted plain to dst. Open needs the same location, which tells the record from all others of this
// peer. plain and dst must not overlap.
func (l *LocalCipher) Seal(dst, plain, location []byte) []byte {
	start := len(dst)
	dst = appendNonce(dst)
	return l.aead.Seal(dst, dst[start:len(dst):len(dst)], plain, location)
}

// appendNonce appends a random nonce. A counter would repeat in a virtual machine that is restored with its memory. So
// do the kernel's random bytes for a while, unless the hypervisor reports the restore; therefore the time is mixed in.
func appendNonce(dst []byte) []byte {
	var nonce [chacha20poly1305.NonceSizeX]byte
	rand.Read(nonce[:])
	binary.BigEndian.PutUint64(nonce[:], binary.BigEndian.Uint64(nonce[:])^uint64(time.Now().UnixNano()))
	return append(dst, nonce[:]...)
}

// Open appends the decrypted bytes to dst. It returns fault.Corrupt if sealed was changed, moved from another place, or
// written by another peer, and fault.Refused if this peer has no key.
func (l *LocalCipher) Open(dst, sealed, location []byte) ([]byte, error) {
	if l == nil {
		return nil, fault.New("decrypt", fault.Refused, "the record is encrypted, and there is no key")
	}
	if len(sealed) < LocalOverhead {
		return nil, fault.New("decrypt", fault.Corrupt, "a record of %d bytes", len(sealed))
	}
	n := chacha20poly1305.NonceSizeX
	plain, err := l.aead.Open(dst, sealed[:n], sealed[n:], location)
	if err != nil {
		return nil, fault.New("decrypt", fault.Corrupt, "the record was changed, or written with another key")
	}
	return plain, nil
}

// OpenInPlace is Open with the memory of sealed, which it overwrites.
func (l *LocalCipher) OpenInPlace(sealed, location []byte) ([]byte, error) {
	start := min(chacha20poly1305.NonceSizeX, len(sealed))
	return l.Open(sealed[start:start], sealed, location)
}
