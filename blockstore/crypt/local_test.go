package crypt

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"reflect"
	"testing"
	"testing/cryptotest"
	"time"

	"dfs/net/fault"
)

func TestLocalCipherRoundTripsAndRefusesForgeries(t *testing.T) {
	local, restarted := NewLocalCipher(Key{1}), NewLocalCipher(Key{1})
	if enabled := local.Enabled() || (*LocalCipher)(nil).Enabled(); enabled {
		t.Error("records are encrypted before Begin")
	}

	local.Enable()
	if !local.Enabled() {
		t.Error("records are not encrypted after Begin")
	}

	plain, place := []byte("a name"), []byte("entry 7")
	sealed := local.Seal([]byte("head"), plain, place)
	if !bytes.HasPrefix(sealed, []byte("head")) || len(sealed) != 4+len(plain)+LocalOverhead ||
		bytes.Contains(sealed, plain) {
		t.Fatalf("sealed: %q", sealed)
	}
	sealed = sealed[4:]
	if second := local.Seal(nil, plain, place); bytes.Equal(sealed[:24], second[:24]) {
		t.Error("a nonce was used twice")
	}

	if got, err := restarted.Open([]byte("x"), sealed, place); err != nil || string(got) != "xa name" {
		t.Errorf("after a restart: %q, %v", got, err)
	}

	tampered := bytes.Clone(sealed)
	tampered[30] ^= 1
	for name, tc := range map[string]struct {
		cipher        *LocalCipher
		sealed, place []byte
		want          error
	}{
		"changed":      {local, tampered, place, fault.Corrupt},
		"moved":        {local, sealed, []byte("entry 8"), fault.Corrupt},
		"short":        {local, sealed[:20], place, fault.Corrupt},
		"another peer": {NewLocalCipher(Key{2}), sealed, place, fault.Corrupt},
		"no key":       {nil, sealed, place, fault.Refused},
	} {
		if _, err := tc.cipher.Open(nil, tc.sealed, tc.place); !errors.Is(err, tc.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Records in this format are stored on disks, so it must not change.
func TestLocalCipherOpensGoldenRecord(t *testing.T) {
	sealed, err := hex.DecodeString(goldenLocal)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := NewLocalCipher(Key{1, 2, 3}).Open(nil, sealed, []byte("p")); err != nil || string(got) != "dfs" {
		t.Errorf("%q, %v", got, err)
	}
}

const goldenLocal = "ca03e5416e3c5ecdde0937c29a9f77170000000000000001a35d587bb9697fab6c2de88efbab8d3ae051ff"

func BenchmarkLocal(b *testing.B) {
	for _, n := range []int{100, 4096, 1 << 20} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			l := NewLocalCipher(Key{1})
			plain := make([]byte, n)
			out := []byte(nil)
			b.SetBytes(int64(n))
			for b.Loop() {
				out = l.Seal(out[:0], plain, nil)
			}
		})
	}
}

// A virtual machine that is restored with its memory has the same LocalCipher twice. If its kernel is not told of that,
// it also gets the same random bytes twice.
func TestNoncesDifferAfterARestore(t *testing.T) {
	running := NewLocalCipher(Key{1})
	nonces := map[string]bool{}
	for range 2 {
		cryptotest.SetGlobalRandom(t, 1)
		restored := reflect.New(reflect.TypeFor[LocalCipher]())
		restored.Elem().Set(reflect.ValueOf(running).Elem())
		for start := time.Now().UnixNano(); time.Now().UnixNano() == start; { // a restore outlasts a tick of the clock
		}

		nonces[string(restored.Interface().(*LocalCipher).Seal(nil, []byte("a name"), nil)[:24])] = true
	}
	if len(nonces) != 2 {
		t.Error("a nonce was used twice")
	}
}
