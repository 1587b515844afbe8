package identity

import (
	"crypto/ecdh"
	"crypto/ed25519"
	"crypto/hpke"
	"crypto/sha512"
	"encoding/binary"
	"math/big"
	"slices"

	"dfs/net/cluster"
	"dfs/net/fault"
)

// WrapFor encrypts a generation of the wrapping key so that only the peer with a public key can read it. It uses HPKE
// (RFC 9180) with X25519, HKDF-SHA-256 and AES-256-GCM. The result is bound to the cluster, the generation and the
// peer.
func WrapFor(to ed25519.PublicKey, c ClusterID, generation uint32, key ClusterSecret) ([]byte, error) {
	op := "wrap a key for peer " + cluster.IDOf(to).Short()
	point, err := toX25519(to)
	if err != nil {
		return nil, fault.WrapKind(op, fault.Invalid, err)
	}
	public, err := hpke.NewDHKEMPublicKey(point)
	if err != nil {
		return nil, fault.WrapKind(op, fault.Invalid, err)
	}
	b, err := hpke.Seal(public, hpke.HKDFSHA256(), hpke.AES256GCM(), wrappingKeyBinding(to, c, generation), key[:])
	if err != nil {
		return nil, fault.WrapKind(op, fault.Invalid, err)
	}
	return append([]byte{wrapVersion}, b...), nil
}

// Unwrap is the inverse of WrapFor. It returns fault.Refused when the peer, the cluster or the generation is a
// different one.
func (i *Identity) Unwrap(generation uint32, wrapped []byte) (ClusterSecret, error) {
	const op = "unwrap the wrapping key"
	if len(wrapped) == 0 || wrapped[0] != wrapVersion {
		return ClusterSecret{}, fault.New(op, fault.Unsupported, "%d bytes of an unknown version", len(wrapped))
	}

	hash := sha512.Sum512(i.key.Seed()) // its first half is the secret scalar of an ed25519 key (RFC 8032, 5.1.5)
	scalar, err := ecdh.X25519().NewPrivateKey(hash[:32])
	if err != nil {
		return ClusterSecret{}, fault.WrapKind(op, fault.Other, err)
	}
	private, err := hpke.NewDHKEMPrivateKey(scalar)
	if err != nil {
		return ClusterSecret{}, fault.WrapKind(op, fault.Other, err)
	}

	binding := wrappingKeyBinding(i.PublicKey(), i.Cluster, generation)
	b, err := hpke.Open(private, hpke.HKDFSHA256(), hpke.AES256GCM(), binding, wrapped[1:])
	if err != nil || len(b) != len(ClusterSecret{}) {
		return ClusterSecret{}, fault.New(op, fault.Refused,
			"generation %d was not encrypted for the private key in identity/", generation)
	}
	return ClusterSecret(b), nil
}

func wrappingKeyBinding(to ed25519.PublicKey, c ClusterID, generation uint32) []byte {
	return binary.BigEndian.AppendUint32(slices.Concat([]byte("dfs wrapping key 1"), c[:], to), generation)
}

// toX25519 returns the X25519 key that has the same secret scalar as an ed25519 key: u = (1+y)/(1-y) modulo 2^255-19
// (RFC 7748, 4.1). The key is public, so the time that the arithmetic takes reveals nothing.
func toX25519(key ed25519.PublicKey) (*ecdh.PublicKey, error) {
	if len(key) != ed25519.PublicKeySize {
		return nil, fault.New("public key", fault.Invalid, "%d bytes", len(key))
	}
	b := slices.Clone(key)
	slices.Reverse(b) // keys are little-endian
	b[0] &= 0x7f      // the sign of x

	one := big.NewInt(1)
	y := new(big.Int).SetBytes(b)
	prime := new(big.Int).Sub(new(big.Int).Lsh(one, 255), big.NewInt(19))
	u := new(big.Int).ModInverse(new(big.Int).Sub(one, y), prime)
	if u == nil {
		return nil, fault.New("public key", fault.Invalid, "the neutral point")
	}
	u.Mul(u, y.Add(y, one)).Mod(u, prime).FillBytes(b)
	slices.Reverse(b)
	return ecdh.X25519().NewPublicKey(b)
}
