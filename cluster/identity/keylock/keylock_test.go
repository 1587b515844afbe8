package keylock

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"dfs/net/fault"
)

var cheapCost = Argon2Cost{Passes: 1, KiB: 8, Threads: 1}

// Each method opens the slots, whether its secret ends with a line break or not, and no other secret does.
func TestEachUnlockMethodOpensSlots(t *testing.T) {
	key := NewKey()
	now := time.Now()
	var slots Slots
	slots = slots.With(key, Passphrase, []byte("first"), cheapCost, now)
	slots = slots.With(key, KeyFile, []byte{0, 1, 2, '\r', '\n', 3}, cheapCost, now)
	slots = slots.With(key, Passphrase, []byte("second\n"), cheapCost, now)

	slots, err := Decode(slots.Encode())
	if err != nil || !slices.Equal(slots.Methods(), []UnlockMethod{KeyFile, Passphrase}) {
		t.Fatalf("the ways are %v, %v", slots.Methods(), err)
	}

	for _, good := range []string{"second", "second\n", "second\r\n", "\x00\x01\x02\r\n\x03",
		"\x00\x01\x02\r\n\x03\n"} {
		if got, err := slots.Open([]byte(good)); got != key || err != nil {
			t.Errorf("%q does not open the slots: %v", good, err)
		}
	}
	for _, bad := range []string{"first", "", "second ", " second", "second\n\n", "\x00\x01\x02"} {
		if got, err := slots.Open([]byte(bad)); !got.IsZero() || !errors.Is(err, fault.Refused) {
			t.Errorf("%q opens the slots: %v", bad, err)
		}
	}
	if _, err := slots.Without(Passphrase).Open([]byte("second")); !errors.Is(err, fault.Refused) {
		t.Errorf("a removed passphrase: %v", err)
	}
}

func TestFilesAreBoundToNameAndKey(t *testing.T) {
	key := NewKey()
	plain := []byte("contents")
	sealed := key.Seal("a", plain)
	if got, err := key.Open("a", sealed); err != nil || !bytes.Equal(got, plain) {
		t.Fatalf("%q, %v", got, err)
	}
	if bytes.Contains(sealed, plain) || bytes.Equal(sealed, key.Seal("a", plain)) {
		t.Error("the contents can be seen, or compared")
	}

	changed := bytes.Clone(sealed)
	changed[len(changed)-1] ^= 1
	for name, err := range map[string]error{
		"another name":  errorOf(key.Open("b", sealed)),
		"another key":   errorOf(NewKey().Open("a", sealed)),
		"changed bytes": errorOf(key.Open("a", changed)),
		"a short file":  errorOf(key.Open("a", sealed[:5])),
	} {
		if !errors.Is(err, fault.Corrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if text := fmt.Sprintf("%v %+v %#v %s", key, key, key, key); text != "redacted redacted redacted redacted" {
		t.Errorf("a key is printed: %s", text)
	}
}

func errorOf(_ []byte, err error) error { return err }

// Damaged slots are refused before they cost memory or time.
func TestDecodeRefusesDamagedSlots(t *testing.T) {
	for text, want := range map[string]fault.Kind{
		``:                          fault.Corrupt,
		`{"schema":1}`:              fault.Corrupt,
		`{"schema":2,"slots":[{}]}`: fault.Unsupported,
		`{"schema":1,"slots":[{"argon2id":{"passes":1,"kib":4000000000,"threads":1}}]}`: fault.Corrupt,
		`{"schema":1,"slots":[{"argon2id":{"passes":0,"kib":8,"threads":1}}]}`:          fault.Corrupt,
	} {
		if _, err := Decode([]byte(text)); !errors.Is(err, want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// The format must not change: disks have it.
func TestStoredSlotFormatStillOpens(t *testing.T) {
	slots, err := Decode([]byte(storedSlots))
	if err != nil {
		t.Fatal(err)
	}
	key, err := slots.Open([]byte("correct horse"))
	if err != nil || key != (Key{1, 2, 3}) {
		t.Errorf("the stored slots do not open: %v", err)
	}
}

const storedSlots = `{"schema": 1, "slots": [{"way": "passphrase", "created": "2026-12-24T00:00:00Z",
	"salt": "jPobqIbXkwYdFmQvCZ5Byg==", "argon2id": {"passes": 1, "kib": 8, "threads": 1},
	"key": "xgZ0y4+jyVpzG/RmC10snnb/mqqIP8CpAk4ywaxh3zNO44pCnLcZWizPdGQpgRDKVM1tMbmDaNLxcWTUcT6boZTBpkoOqn9l"}]}`
