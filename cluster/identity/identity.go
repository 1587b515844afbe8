// Package identity defines who belongs to a cluster: keys, certificates, join tokens, and the exchange by which a
// machine with a token becomes a member.
//
// Identities: a peer is identified by its ed25519 key; its id is the key's hash. A cluster is identified by its
// certificate authority. That is an ed25519 key made by the first peer; its certificate names the cluster's 128-bit
// id and may sign for that id alone. Every peer has a certificate with one name, dfs://CLUSTER/peer/PEER, and shows
// it on every link. Addresses and host names prove nothing and are never checked.
//
// Signing: the authority's private key is stored in the replicated state, wrapped (WrapKey) under a secret that every
// member receives at admission. So any member can admit others, and none is special.
//
// Joining: a token contains the hash of the authority's public key, a token id and a secret. The joiner connects to
// an address from the token and sends nothing until the other side has shown a certificate signed by that authority.
// Then it sends its claims with two proofs. Both cover the claims and the TLS exporter value of this connection. One
// is an HMAC keyed with the secret's hash, which is all that the cluster stores of the secret; the other is a
// signature by the joiner's own new key. So a relay, a replay on another connection, or a server of another cluster
// gains nothing. The number of failures from one address is limited.
//
// Everything is stored in DATA/identity, with mode 0600 for files and 0700 for the directory. Looser modes are
// refused.
package identity

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"sync"
	"sync/atomic"
	"time"

	"dfs/net/cluster"
	"dfs/net/fault"
)

// Identity is one peer's membership in one cluster. It is safe for concurrent use.
type Identity struct {
	Cluster ClusterID
	Name    string        // of the cluster, for people
	Secret  ClusterSecret // shared by all members
	Epoch   cluster.Epoch
	// Encrypts means that this peer encrypts its log, state, journal and tasks with LocalKey. It never ends. It must be
	// saved before anything is encrypted, because versions that cannot decrypt refuse such an identity.
	Encrypts    atomic.Bool
	markedNewer atomic.Bool // see Dir.MarkNewer
	saveMu      sync.Mutex  // held while clusterFile is written

	key  ed25519.PrivateKey
	ca   *x509.Certificate
	cert atomic.Pointer[tls.Certificate] // leaf, then authority
	now  func() time.Time
}

// New returns the identity with these parts, after checking that they belong together. A nil now is time.Now.
func New(
	clusterID ClusterID, name string, secret ClusterSecret, key ed25519.PrivateKey, ca, leaf []byte,
	now func() time.Time,
) (*Identity, error) {
	if now == nil {
		now = time.Now
	}
	if len(key) != ed25519.PrivateKeySize {
		return nil, fault.New("identity", fault.Invalid, "no private key")
	}
	root, err := x509.ParseCertificate(ca)
	if err != nil {
		return nil, fault.WrapKind("identity: authority", fault.Invalid, err)
	}
	i := &Identity{Cluster: clusterID, Name: name, Secret: secret, key: key, ca: root, now: now}
	return i, i.Renew(leaf)
}

// Create makes a new cluster and this peer's identity in it. The caller must wrap and store the returned authority,
// because the identity does not keep its key.
func Create(key ed25519.PrivateKey, now func() time.Time) (*Identity, *CA, error) {
	if now == nil {
		now = time.Now
	}
	id := NewClusterID()
	ca, err := NewCA(id, now())
	if err != nil {
		return nil, nil, err
	}
	leaf, err := ca.Issue(key.Public().(ed25519.PublicKey), now())
	if err != nil {
		return nil, nil, err
	}
	i, err := New(id, id.Name(), NewClusterSecret(), key, ca.Cert.Raw, leaf, now)
	return i, ca, err
}

// ID returns the peer's id.
func (i *Identity) ID() cluster.PeerID { return cluster.IDOf(i.PublicKey()) }

// PublicKey returns the peer's public key.
func (i *Identity) PublicKey() ed25519.PublicKey { return i.key.Public().(ed25519.PublicKey) }

// CA returns the authority's certificate.
func (i *Identity) CA() []byte { return i.ca.Raw }

// Certificate returns the certificates for handshakes: the peer's own, then the authority's.
func (i *Identity) Certificate() *tls.Certificate { return i.cert.Load() }

// Verify returns the peer of this cluster that chain, leaf first, identifies, or fault.Refused.
func (i *Identity) Verify(chain []*x509.Certificate) (cluster.PeerID, error) {
	if len(chain) == 0 {
		return cluster.PeerID{}, fault.New("verify certificate", fault.Refused, "none was shown")
	}
	return verifyLeaf(i.ca, i.Cluster, chain[0], i.now())
}

// Renew replaces the peer's certificate for later handshakes. After fault.Invalid or fault.Refused the old one
// remains.
func (i *Identity) Renew(leaf []byte) error {
	cert, err := x509.ParseCertificate(leaf)
	if err != nil {
		return fault.WrapKind("identity: certificate", fault.Invalid, err)
	}
	// An expired certificate is loaded too: a refusal by other peers explains more than a daemon that does not start.
	id, err := verifyLeaf(i.ca, i.Cluster, cert, cert.NotBefore)
	if err != nil {
		return err
	}
	if id != i.ID() {
		return fault.New("identity", fault.Invalid, "the certificate is %v's, the key is %v's", id.Short(),
			i.ID().Short())
	}
	i.cert.Store(&tls.Certificate{Certificate: [][]byte{leaf, i.ca.Raw}, PrivateKey: i.key, Leaf: cert})
	return nil
}

// RenewAt returns when a new certificate is due: a third of a certificate's life before the current one ends.
func (i *Identity) RenewAt() time.Time { return i.cert.Load().Leaf.NotAfter.Add(-leafLifetime / 3) }

// NeedsRenewal reports whether a new certificate is due: after RenewAt, or if the current one is not valid yet and a
// new one would be. Old versions made certificates valid only from the time of issue, by a clock that may have been
// ahead.
func (i *Identity) NeedsRenewal() bool {
	now := i.now()
	from := i.cert.Load().Leaf.NotBefore
	return !now.Before(i.RenewAt()) || (now.Before(from) && from.After(i.ca.NotBefore))
}

// String contains no secret.
func (i *Identity) String() string { return i.Name + "/" + i.ID().Short() }

// GoString returns String.
func (i *Identity) GoString() string { return i.String() }
