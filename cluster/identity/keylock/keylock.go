// Package keylock protects small files with a random key. Slots hold that key, each of them encrypted under a
// passphrase or a key file. So several secrets can open the files, and a secret can be changed without rewriting the
// files.
//
// A slot is opened with any bytes, whether a person typed them or a file had them. All of them go through argon2id, a
// function that is slow on purpose, because a key file may contain a passphrase. One line break at the end does not
// count, so a passphrase can also be given as a text file.
package keylock

import (
	"bytes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"golang.org/x/crypto/argon2"
	"golang.org/x/crypto/chacha20poly1305"

	"dfs/net/fault"
)

// Key encrypts files. The zero Key stands for files that are not encrypted. Formatting does not reveal it; conversion
// to [32]byte does.
type Key [32]byte

// NewKey returns a random key.
func NewKey() (k Key) {
	rand.Read(k[:])
	return k
}

// IsZero reports whether k is no key.
func (k Key) IsZero() bool { return k == Key{} }

const redacted = "redacted"

func (Key) String() string               { return redacted }
func (Key) GoString() string             { return redacted }
func (Key) Format(f fmt.State, _ rune)   { f.Write([]byte(redacted)) }
func (Key) MarshalText() ([]byte, error) { return []byte(redacted), nil }

// Seal encrypts the contents of the file with a name.
func (k Key) Seal(name string, plain []byte) []byte {
	nonce := make([]byte, chacha20poly1305.NonceSizeX, chacha20poly1305.NonceSizeX+len(plain)+chacha20poly1305.Overhead)
	rand.Read(nonce)
	return k.aead().Seal(nonce, nonce, plain, []byte(name))
}

// Open is the inverse of Seal. It returns fault.Corrupt if sealed was changed, or was sealed with another key or name.
func (k Key) Open(name string, sealed []byte) ([]byte, error) {
	const n = chacha20poly1305.NonceSizeX
	if len(sealed) < n {
		return nil, fault.New("open "+name, fault.Corrupt, "%d bytes", len(sealed))
	}
	plain, err := k.aead().Open(nil, sealed[:n], sealed[n:], []byte(name))
	return plain, fault.WrapKind("open "+name, fault.Corrupt, err)
}

func (k Key) aead() cipher.AEAD {
	a, err := chacha20poly1305.NewX(k[:])
	if err != nil {
		panic(err) // only for keys of another length
	}
	return a
}

// UnlockMethod is a kind of secret that opens a slot. There is one slot for each.
type UnlockMethod string

// The methods. Their names are in files.
const (
	Passphrase UnlockMethod = "passphrase"
	KeyFile    UnlockMethod = "key file"
)

// Slots hold a key. They are stored as JSON.
type Slots struct {
	Schema int    `json:"schema"`
	List   []Slot `json:"slots"`
}

// Slot is the key, encrypted under one secret.
type Slot struct {
	Way     UnlockMethod `json:"way"`
	Created time.Time    `json:"created"`
	Salt    []byte       `json:"salt"`
	Cost    Argon2Cost   `json:"argon2id"`
	Key     []byte       `json:"key"`
}

// Argon2Cost is the work that argon2id needs for one attempt.
type Argon2Cost struct {
	Passes  uint32 `json:"passes"`
	KiB     uint32 `json:"kib"` // memory
	Threads uint8  `json:"threads"`
}

// DefaultCost is the second choice of RFC 9106. An attempt takes a tenth of a second.
var DefaultCost = Argon2Cost{Passes: 3, KiB: 64 << 10, Threads: 4}

// A damaged file must not make this process use all memory.
const (
	passesMax = 1 << 10
	kibMax    = 1 << 20
)

// Decode reads slots. It returns fault.Corrupt or, for slots of a later version, fault.Unsupported.
func Decode(text []byte) (s Slots, err error) {
	if err := json.Unmarshal(text, &s); err != nil {
		return s, fault.WrapKind("slots", fault.Corrupt, err)
	}
	if s.Schema != 1 {
		return s, fault.New("slots", fault.Unsupported, "they were written by a newer version")
	}
	for _, slot := range s.List {
		if c := slot.Cost; c.Passes == 0 || c.Threads == 0 || c.Passes > passesMax || c.KiB > kibMax {
			return s, fault.New("slots", fault.Corrupt, "argon2id with %+v", c)
		}
	}
	if len(s.List) == 0 {
		return s, fault.New("slots", fault.Corrupt, "there are none")
	}
	return s, nil
}

// Encode returns the slots as text.
func (s Slots) Encode() []byte {
	s.Schema = 1
	text, err := json.MarshalIndent(s, "", "  ")
	if err != nil {
		panic(err) // plain data
	}
	return append(text, '\n')
}

// With returns the slots with one for a secret, which replaces an earlier one of the same method.
func (s Slots) With(k Key, method UnlockMethod, secret []byte, cost Argon2Cost, now time.Time) Slots {
	slot := Slot{Way: method, Created: now.UTC().Truncate(time.Second), Salt: make([]byte, 16), Cost: cost}
	rand.Read(slot.Salt)
	slot.Key = slot.wrappingKey(secret).Seal(string(method), k[:])
	return Slots{List: append(s.Without(method).List, slot)}
}

// Without returns the slots without those of a method.
func (s Slots) Without(method UnlockMethod) Slots {
	return Slots{List: slices.DeleteFunc(slices.Clone(s.List), func(slot Slot) bool { return slot.Way == method })}
}

// Methods returns the methods that open the slots.
func (s Slots) Methods() (list []UnlockMethod) {
	for _, slot := range s.List {
		list = append(list, slot.Way)
	}
	return list
}

// Open returns the key if a secret opens any slot, or else fault.Refused.
func (s Slots) Open(secret []byte) (k Key, err error) {
	for _, slot := range s.List {
		if b, err := slot.wrappingKey(secret).Open(string(slot.Way), slot.Key); err == nil && len(b) == len(k) {
			return Key(b), nil
		}
	}
	return k, fault.New("unlock", fault.Refused, "none of the %d slots opens", len(s.List))
}

// wrappingKey returns the key that encrypts the slot's key.
func (x Slot) wrappingKey(secret []byte) Key {
	return Key(argon2.IDKey(Trim(secret), x.Salt, x.Cost.Passes, x.Cost.KiB, x.Cost.Threads, 32))
}

// Trim returns a secret without the line break at its end.
func Trim(secret []byte) []byte {
	return bytes.TrimSuffix(bytes.TrimSuffix(secret, []byte("\n")), []byte("\r"))
}
