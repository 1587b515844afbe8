package identity

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"net/url"
	"strings"
	"time"

	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	caLifetime   = 10 * 365 * 24 * time.Hour
	leafLifetime = 365 * 24 * time.Hour
	clockSkewMax = 10 * time.Minute // largest accepted difference between two clocks
	scheme       = "dfs"
)

// CA is a cluster's certificate authority.
type CA struct {
	Cluster ClusterID
	Cert    *x509.Certificate
	key     ed25519.PrivateKey
}

// NewCA makes the authority of a cluster. Its certificate ends after ten years for other programs. Peers check only
// its key, which is valid as long as the cluster exists.
func NewCA(clusterID ClusterID, now time.Time) (*CA, error) {
	public, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, fault.WrapKind("new authority", fault.Other, err)
	}
	der, err := x509.CreateCertificate(rand.Reader, caTemplate(clusterID, now), caTemplate(clusterID, now), public, key)
	if err != nil {
		return nil, fault.WrapKind("new authority", fault.Other, err)
	}
	return LoadCA(der, key)
}

func caTemplate(clusterID ClusterID, now time.Time) *x509.Certificate {
	return &x509.Certificate{
		SerialNumber:                randomSerial(),
		Subject:                     pkix.Name{CommonName: "dfs " + clusterID.Name(), SerialNumber: clusterID.String()},
		NotBefore:                   now.Add(-clockSkewMax),
		NotAfter:                    now.Add(caLifetime),
		URIs:                        []*url.URL{{Scheme: scheme, Host: clusterID.String(), Path: "/authority"}},
		IsCA:                        true,
		BasicConstraintsValid:       true,
		MaxPathLenZero:              true,
		KeyUsage:                    x509.KeyUsageCertSign,
		PermittedDNSDomainsCritical: true, // despite its name it covers domains of any kind
		PermittedURIDomains:         []string{clusterID.String()},
	}
}

// LoadCA returns the authority with this certificate and key, or fault.Invalid.
func LoadCA(cert []byte, key ed25519.PrivateKey) (*CA, error) {
	root, c, err := parseCA(cert)
	if err != nil {
		return nil, err
	}
	if len(key) != ed25519.PrivateKeySize || !root.PublicKey.(ed25519.PublicKey).Equal(key.Public()) {
		return nil, fault.New("authority", fault.Invalid, "the key is not the certificate's")
	}
	return &CA{Cluster: c, Cert: root, key: key}, nil
}

// Key returns the private key, so that it can be wrapped.
func (ca *CA) Key() ed25519.PrivateKey { return ca.key }

// String contains no secret.
func (ca *CA) String() string { return "authority of " + ca.Cluster.Name() }

// GoString returns String.
func (ca *CA) GoString() string { return ca.String() }

// Issue makes a certificate for a peer's key that ends a year from now. It is valid from the authority's start, so
// that a clock that is ahead here does not make other peers refuse it.
func (ca *CA) Issue(key ed25519.PublicKey, now time.Time) ([]byte, error) {
	if len(key) != ed25519.PublicKeySize {
		return nil, fault.New("issue certificate", fault.Invalid, "a key of %d bytes", len(key))
	}
	id := cluster.IDOf(key)
	leaf := &x509.Certificate{
		SerialNumber: randomSerial(),
		Subject:      pkix.Name{CommonName: id.String()},
		NotBefore:    ca.Cert.NotBefore,
		NotAfter:     now.Add(leafLifetime),
		URIs:         []*url.URL{{Scheme: scheme, Host: ca.Cluster.String(), Path: "/peer/" + id.String()}},
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, leaf, ca.Cert, key, ca.key)
	return der, fault.WrapKind("issue certificate", fault.Other, err)
}

// CAHash returns the hash that tokens contain: the SHA-256 of the authority's public key.
func CAHash(cert *x509.Certificate) (hash [32]byte, ok bool) {
	key, ok := cert.PublicKey.(ed25519.PublicKey)
	return sha256.Sum256(key), ok
}

func randomSerial() *big.Int {
	var b [16]byte
	rand.Read(b[:])
	b[0] &= 0x7f
	return new(big.Int).SetBytes(b[:])
}

// parseCA parses an authority's certificate and returns the cluster that it names, or fault.Invalid.
func parseCA(der []byte) (*x509.Certificate, ClusterID, error) {
	root, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, ClusterID{}, fault.WrapKind("authority", fault.Invalid, err)
	}
	if _, ok := root.PublicKey.(ed25519.PublicKey); !ok || !root.IsCA || len(root.URIs) != 1 {
		return nil, ClusterID{}, fault.New("authority", fault.Invalid, "not the certificate of one")
	}
	u := root.URIs[0]
	c, err := ParseClusterID(u.Host)
	if err != nil || u.Scheme != scheme || u.Path != "/authority" {
		return nil, ClusterID{}, fault.New("authority", fault.Invalid, "names %v", u)
	}
	return root, c, nil
}

// verifyLeaf checks the signature, dates and name of leaf and returns the peer that it names, or fault.Refused.
func verifyLeaf(
	ca *x509.Certificate, clusterID ClusterID, leaf *x509.Certificate, now time.Time,
) (id cluster.PeerID, err error) {
	refuse := func(why string, args ...any) (cluster.PeerID, error) {
		return cluster.PeerID{}, fault.New("verify certificate", fault.Refused, why, args...)
	}

	root := *ca
	root.NotAfter = leaf.NotAfter // only the key identifies an authority: tokens contain its hash, and it never expires
	roots := x509.NewCertPool()
	roots.AddCert(&root)
	if _, err := leaf.Verify(x509.VerifyOptions{
		Roots:       roots,
		CurrentTime: clampToValidity(now, leaf, ca),
		KeyUsages:   []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
	}); err != nil {
		return cluster.PeerID{}, fault.WrapKind("verify certificate", fault.Refused, err)
	}

	key, ok := leaf.PublicKey.(ed25519.PublicKey)
	if !ok || leaf.IsCA || len(leaf.URIs) != 1 {
		return refuse("not a peer's")
	}

	u := leaf.URIs[0]
	name, ok := strings.CutPrefix(u.Path, "/peer/")
	if u.Scheme != scheme || u.Host != clusterID.String() || !ok {
		return refuse("it names %v, not a peer of %v", u, clusterID)
	}
	if id, err = cluster.ParsePeerID(name); err != nil || id != cluster.IDOf(key) {
		return refuse("it names %q, its key is %v's", name, cluster.IDOf(key).Short())
	}
	return id, nil
}

// clampToValidity returns now, moved to the start or end of leaf's validity if it misses that by no more than
// clockSkewMax. A start that is the authority's may be missed by half of a certificate's life, because the founder's
// clock may have been ahead, and no renewal changes that start.
func clampToValidity(now time.Time, leaf, ca *x509.Certificate) time.Time {
	earlyTolerance := clockSkewMax
	if leaf.NotBefore.Equal(ca.NotBefore) {
		earlyTolerance = leafLifetime / 2
	}
	switch {
	case now.Before(leaf.NotBefore) && now.After(leaf.NotBefore.Add(-earlyTolerance)):
		return leaf.NotBefore
	case now.After(leaf.NotAfter) && now.Before(leaf.NotAfter.Add(clockSkewMax)):
		return leaf.NotAfter
	}
	return now
}
