package identity

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"dfs/net/cluster"
	"dfs/net/fault"
)

// ClusterSecret is shared by all members of a cluster and no one else. The key that wraps the authority's key and the
// gossip keys are derived from it. The wrapping key of the data keys has this type, too. Formatting does not reveal it;
// conversion to [32]byte does.
type ClusterSecret [32]byte

// NewClusterSecret returns a random secret.
func NewClusterSecret() (s ClusterSecret) {
	rand.Read(s[:])
	return s
}

// redacted is printed in place of every secret.
const redacted = "redacted"

func (ClusterSecret) String() string               { return redacted }
func (ClusterSecret) GoString() string             { return redacted }
func (ClusterSecret) Format(f fmt.State, _ rune)   { f.Write([]byte(redacted)) }
func (ClusterSecret) MarshalText() ([]byte, error) { return []byte(redacted), nil }

// derive returns a key for one purpose.
func (s ClusterSecret) derive(purpose string) []byte {
	key, err := hkdf.Key(sha256.New, s[:], nil, purpose, 32)
	if err != nil {
		panic(err) // only for invalid lengths; 32 is valid
	}
	return key
}

// GossipKey returns the 32-byte key that encrypts gossip packets in an epoch.
func GossipKey(s ClusterSecret, e cluster.Epoch) []byte {
	if e.IsZero() {
		return s.derive("dfs gossip key 1")
	}
	return s.derive("dfs gossip key of epoch " + e.String())
}

// BeaconKey returns the key with which members prove their beacons. All epochs have the same.
func BeaconKey(s ClusterSecret) []byte { return s.derive("dfs beacon key 1") }

const (
	wrapVersion     = 1
	wrapPurpose     = "dfs authority key"
	wrapDataPurpose = "dfs data key"
)

func newWrapAEAD(s ClusterSecret, purpose string) cipher.AEAD {
	block, err := aes.NewCipher(s.derive(purpose))
	if err != nil {
		panic(err) // only for invalid key lengths; 32 is valid
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		panic(err) // only for other block sizes
	}
	return aead
}

// WrapKey encrypts the authority's private key under the cluster's secret: AES-256-GCM with a random nonce, bound to
// the cluster's id.
func WrapKey(s ClusterSecret, c ClusterID, key ed25519.PrivateKey) []byte {
	return newWrapAEAD(s, wrapPurpose).Seal([]byte{wrapVersion}, nil, key.Seed(), c[:])
}

// UnwrapKey is the inverse of WrapKey. It returns fault.Refused when the secret or the cluster is a different one.
func UnwrapKey(s ClusterSecret, c ClusterID, wrapped []byte) (ed25519.PrivateKey, error) {
	if len(wrapped) == 0 || wrapped[0] != wrapVersion {
		return nil, fault.New("unwrap key", fault.Unsupported, "%d bytes of an unknown version", len(wrapped))
	}
	seed, err := newWrapAEAD(s, wrapPurpose).Open(nil, nil, wrapped[1:], c[:])
	if err != nil {
		return nil, fault.New("unwrap key", fault.Refused, "it was wrapped with another cluster's secret")
	}
	if len(seed) != ed25519.SeedSize {
		return nil, fault.New("unwrap key", fault.Invalid, "%d bytes", len(seed))
	}
	return ed25519.NewKeyFromSeed(seed), nil
}

// WrapDataKey encrypts a key for the cluster's data under s, like WrapKey. s is the wrapping key, or the cluster's
// secret if there is none. The result is bound to the cluster's id and to the data key's generation.
func WrapDataKey(s ClusterSecret, c ClusterID, generation uint32, key [32]byte) []byte {
	return newWrapAEAD(s, wrapDataPurpose).Seal([]byte{wrapVersion}, nil, key[:], dataKeyBinding(c, generation))
}

// UnwrapDataKey is the inverse of WrapDataKey. It returns fault.Refused when the secret, the cluster or the generation
// is a different one.
func UnwrapDataKey(s ClusterSecret, c ClusterID, generation uint32, wrapped []byte) (key [32]byte, err error) {
	if len(wrapped) == 0 || wrapped[0] != wrapVersion {
		return key, fault.New("unwrap data key", fault.Unsupported, "%d bytes of an unknown version", len(wrapped))
	}
	b, err := newWrapAEAD(s, wrapDataPurpose).Open(nil, nil, wrapped[1:], dataKeyBinding(c, generation))
	if err != nil || len(b) != len(key) {
		return key, fault.New("unwrap data key", fault.Refused,
			"the key of generation %d was wrapped with another secret than that in identity/", generation)
	}
	return [32]byte(b), nil
}

func dataKeyBinding(c ClusterID, generation uint32) []byte {
	return binary.BigEndian.AppendUint32(c[:], generation)
}
