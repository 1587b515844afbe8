package identity_test

import (
	"crypto/ed25519"
	"errors"
	"testing"

	"dfs/cluster/identity"
	"dfs/net/fault"
)

// Any peer can read a key that was encrypted for its public key, and no other peer can.
func TestKeyWrappedForPeerOpensOnlyThere(t *testing.T) {
	var other *identity.Identity
	for range 100 {
		ident, _, err := identity.Create(newKey(t), nil)
		if err != nil {
			t.Fatal(err)
		}

		key := identity.NewClusterSecret()
		wrapped, err := identity.WrapFor(ident.PublicKey(), ident.Cluster, 3, key)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := ident.Unwrap(3, wrapped); err != nil || got != key {
			t.Fatalf("public key %x: %v", ident.PublicKey(), err)
		}

		if _, err := ident.Unwrap(4, wrapped); !errors.Is(err, fault.Refused) {
			t.Errorf("another generation: %v", err)
		}
		if other != nil {
			other.Cluster = ident.Cluster
			other.Secret = ident.Secret
			if _, err := other.Unwrap(3, wrapped); !errors.Is(err, fault.Refused) {
				t.Errorf("another peer: %v", err)
			}
		}
		other = ident
	}

	neutralPoint, weakPoint := make([]byte, 32), make([]byte, 32)
	neutralPoint[0] = 1
	for _, key := range []ed25519.PublicKey{nil, neutralPoint, weakPoint} {
		if _, err := identity.WrapFor(key, other.Cluster, 1, other.Secret); !errors.Is(err, fault.Invalid) {
			t.Errorf("public key %x: %v", key, err)
		}
	}
}
