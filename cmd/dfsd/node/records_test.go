package node

import (
	"crypto/rand"
	"crypto/x509"
	"path/filepath"
	"testing"

	"dfs/cluster/identity"
	"dfs/cluster/member"
	"dfs/cluster/state"
)

// A certificate is valid for a year, and a membership for longer. This holds for a running peer, and for one that was
// off for more than a year.
func TestCertificatesAreRenewed(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken())

		must(t, a.id.Renew(a.expiredCertificate(a)))
		a.waitUntil("it has a new certificate", func() bool { return !a.id.NeedsRenewal() })
		a.waitUntil("the next start has it too", func() bool {
			saved, err := identity.Load(a.Node.data.PartPath("identity"), nil)
			return err == nil && !saved.NeedsRenewal()
		})

		b.stop()
		must(t, b.id.Renew(a.expiredCertificate(b)))
		must(t, b.id.Save(b.Node.data.PartPath("identity")))
		startPeer(t, b.dataDir) // the others let it in
	})
}

// expiredCertificate returns a copy of the owner's certificate that has just expired.
func (peer *testPeer) expiredCertificate(owner *testPeer) (leaf []byte) {
	peer.t.Helper()
	must(peer.t, peer.store.ReadFacts(func(v state.View) error {
		ca, err := member.Authority(peer.id, v)
		if err != nil {
			return err
		}
		cert := *owner.id.Certificate().Leaf
		cert.NotBefore, cert.NotAfter = ca.Cert.NotBefore, ca.Cert.NotBefore
		leaf, err = x509.CreateCertificate(rand.Reader, &cert, ca.Cert, owner.id.PublicKey(), ca.Key())
		return err
	}))
	return leaf
}
