package identity

import (
	"crypto/ed25519"
	"fmt"
	"testing"
)

// Disks are encrypted with this key, so the derivation must not change.
func TestLocalKeyDerivationIsStable(t *testing.T) {
	keyOf := func(seed byte) string {
		key := ed25519.NewKeyFromSeed(append(make([]byte, ed25519.SeedSize-1), seed))
		return fmt.Sprintf("%x", (&Identity{key: key}).LocalKey())
	}
	if keyOf(1) != goldenLocalKey || keyOf(2) == goldenLocalKey {
		t.Errorf("the key is %s, and that of another peer %s", keyOf(1), keyOf(2))
	}
}

const goldenLocalKey = "dde9960b0ebb8a20c838b48681981264216933f252170317657b0ec8d039e734"
