package identity_test

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/cluster/identity"
	"dfs/net/cluster"
	"dfs/net/fault"
)

var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// fakeClock is a time that tests can set.
type fakeClock struct {
	mu sync.Mutex
	t  time.Time
}

func (c *fakeClock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.t
}

func (c *fakeClock) set(t time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.t = t
}

func newKey(t testing.TB) ed25519.PrivateKey {
	t.Helper()
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func publicKeyOf(key ed25519.PrivateKey) ed25519.PublicKey { return key.Public().(ed25519.PublicKey) }

func createIdentity(t testing.TB, now func() time.Time) (*identity.Identity, *identity.CA) {
	t.Helper()
	ident, ca, err := identity.Create(newKey(t), now)
	if err != nil {
		t.Fatal(err)
	}
	return ident, ca
}

func issueCert(t testing.TB, ca *identity.CA, key ed25519.PublicKey, now time.Time) *x509.Certificate {
	t.Helper()
	der, err := ca.Issue(key, now)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return cert
}

// issueCertValidFrom returns a certificate whose validity begins at notBefore.
func issueCertValidFrom(t testing.TB, ca *identity.CA, key ed25519.PublicKey, notBefore time.Time) *x509.Certificate {
	t.Helper()
	template := *issueCert(t, ca, key, notBefore)
	template.NotBefore = notBefore
	der, err := x509.CreateCertificate(rand.Reader, &template, ca.Cert, key, ca.Key())
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return cert
}

func TestCertificateIdentifiesPeer(t *testing.T) {
	clock := &fakeClock{t: noon}
	ident, ca := createIdentity(t, clock.now)
	otherKey := newKey(t)
	cert := issueCert(t, ca, publicKeyOf(otherKey), noon)
	id, err := ident.Verify([]*x509.Certificate{cert})
	if err != nil || id != cluster.IDOf(publicKeyOf(otherKey)) {
		t.Fatalf("%v, %v", id, err)
	}

	foreign, foreignCA := createIdentity(t, clock.now)
	for name, chain := range map[string][]*x509.Certificate{
		"none":                  nil,
		"another cluster's":     {issueCert(t, foreignCA, publicKeyOf(otherKey), noon)},
		"the authority's own":   {ca.Cert},
		"a foreign authority's": {foreignCA.Cert},
		"from the far future":   {issueCertValidFrom(t, ca, publicKeyOf(otherKey), noon.Add(time.Hour))},
		"long expired":          {issueCert(t, ca, publicKeyOf(otherKey), noon.Add(-400*24*time.Hour))},
	} {
		if _, err := ident.Verify(chain); !errors.Is(err, fault.Refused) {
			t.Errorf("%s: %v, want Refused", name, err)
		}
	}

	if _, err := foreign.Verify([]*x509.Certificate{cert}); !errors.Is(err, fault.Refused) {
		t.Errorf("ours, there: %v, want Refused", err)
	}
}

// The issuer's clock may be ahead by any time. It may be behind by a certificate's life and ten minutes.
func TestVerifyToleratesClockSkew(t *testing.T) {
	for _, c := range []struct {
		ahead time.Duration // of the issuer's clock
		ok    bool
	}{
		{0, true}, {9 * time.Minute, true}, {21 * time.Minute, true}, {1000 * 24 * time.Hour, true},
		{-365*24*time.Hour - 9*time.Minute, true}, {-365*24*time.Hour - 11*time.Minute, false},
	} {
		ident, ca := createIdentity(t, (&fakeClock{t: noon}).now)
		_, err := ident.Verify([]*x509.Certificate{issueCert(t, ca, publicKeyOf(newKey(t)), noon.Add(c.ahead))})
		if (err == nil) != c.ok {
			t.Errorf("issued %v from now: %v", c.ahead, err)
		}
	}

	// A peer joins just after the founder's clock was set back.
	key := newKey(t)
	now := (&fakeClock{t: noon.Add(-9 * time.Minute)}).now
	founder, ca := createIdentity(t, (&fakeClock{t: noon}).now)
	leaf := issueCert(t, ca, publicKeyOf(key), now())
	if _, err := identity.New(ca.Cluster, "", founder.Secret, key, ca.Cert.Raw, leaf.Raw, now); err != nil {
		t.Errorf("issued 9 minutes before the authority was: %v", err)
	}
}

// A cluster that was founded while the clock was a month ahead goes on after the clock is corrected.
func TestCertificatesStayValidAfterClockIsSetBack(t *testing.T) {
	clock := &fakeClock{t: noon.Add(30 * 24 * time.Hour)}
	ident, ca := createIdentity(t, clock.now)
	issuedBefore := issueCert(t, ca, publicKeyOf(newKey(t)), clock.now())

	clock.set(noon)
	for _, leaf := range []*x509.Certificate{issuedBefore, issueCert(t, ca, publicKeyOf(newKey(t)), noon)} {
		if _, err := ident.Verify([]*x509.Certificate{leaf}); err != nil {
			t.Error(err)
		}
	}
}

// The authority's key identifies it. The end date of its certificate does not end the cluster: peers are still
// accepted and can still join.
func TestClusterOutlivesAuthorityCertificate(t *testing.T) {
	clock := &fakeClock{t: noon}
	ident, ca := createIdentity(t, clock.now)

	clock.set(ca.Cert.NotAfter.Add(24 * time.Hour))
	leaf := issueCert(t, ca, publicKeyOf(newKey(t)), clock.now())
	if _, err := ident.Verify([]*x509.Certificate{leaf}); err != nil {
		t.Errorf("a peer of the eleventh year: %v", err)
	}
	if err := ident.Renew(issueCert(t, ca, ident.PublicKey(), clock.now()).Raw); err != nil {
		t.Errorf("a certificate of the eleventh year: %v", err)
	}

	clock.set(leaf.NotAfter.Add(time.Hour))
	if _, err := ident.Verify([]*x509.Certificate{leaf}); !errors.Is(err, fault.Refused) {
		t.Errorf("after its own end: %v, want Refused", err)
	}
}

// The authority's signature for another cluster is refused, so that no later use of its key can give access to this
// one.
func TestAuthoritySignsForItsClusterOnly(t *testing.T) {
	ident, ca := createIdentity(t, (&fakeClock{t: noon}).now)
	otherClusterCA, err := identity.LoadCA(ca.Cert.Raw, ca.Key())
	if err != nil {
		t.Fatal(err)
	}

	otherClusterCA.Cluster = identity.NewClusterID() // signs names of another cluster
	if _, err := ident.Verify([]*x509.Certificate{
		issueCert(t, otherClusterCA, publicKeyOf(newKey(t)), noon),
	}); !errors.Is(err, fault.Refused) {
		t.Errorf("%v, want Refused", err)
	}
	if _, err := identity.LoadCA(ca.Cert.Raw, newKey(t)); !errors.Is(err, fault.Invalid) {
		t.Errorf("an authority with another's key: %v, want Invalid", err)
	}
}

func TestRenewReplacesTheCertificate(t *testing.T) {
	clock := &fakeClock{t: noon}
	ident, ca := createIdentity(t, clock.now)
	if due := ident.RenewAt(); due.Before(noon.Add(240*24*time.Hour)) || due.After(noon.Add(250*24*time.Hour)) {
		t.Errorf("due at %v", due)
	}
	if ident.NeedsRenewal() {
		t.Error("a new one is due")
	}

	clock.set(noon.Add(-time.Hour))
	if ident.NeedsRenewal() {
		t.Error("a new one is due that would not be valid sooner")
	}
	clock.set(noon)
	if err := ident.Renew(issueCertValidFrom(t, ca, ident.PublicKey(), noon.Add(time.Hour)).Raw); err != nil ||
		!ident.NeedsRenewal() {
		t.Errorf("one that is not valid yet is kept: %v", err)
	}

	oldCert := ident.Certificate()
	clock.set(ident.RenewAt())
	if !ident.NeedsRenewal() {
		t.Error("none is due when it should be")
	}
	if err := ident.Renew(issueCert(t, ca, ident.PublicKey(), clock.now()).Raw); err != nil {
		t.Fatal(err)
	}
	if ident.Certificate() == oldCert || !ident.RenewAt().After(clock.now()) {
		t.Error("the old certificate stayed")
	}

	renewedCert := ident.Certificate()
	if err := ident.Renew(issueCert(t, ca, publicKeyOf(newKey(t)), clock.now()).Raw); !errors.Is(err, fault.Invalid) {
		t.Errorf("another peer's: %v, want Invalid", err)
	}
	_, foreignCA := createIdentity(t, clock.now)
	if err := ident.Renew(issueCert(t, foreignCA, ident.PublicKey(), clock.now()).Raw); !errors.Is(err, fault.Refused) {
		t.Errorf("another authority's: %v, want Refused", err)
	}
	if err := ident.Renew([]byte("garbage")); !errors.Is(err, fault.Invalid) || ident.Certificate() != renewedCert {
		t.Errorf("garbage: %v, want Invalid and the old one kept", err)
	}
}

func TestClusterNamesAreStable(t *testing.T) {
	id, sameID := identity.ClusterID{1, 2, 3}, identity.ClusterID{1, 2, 3}
	if sameID.Name() != id.Name() || strings.Count(id.Name(), "-") != 1 {
		t.Errorf("%q", id.Name())
	}
	parsed, err := identity.ParseClusterID(id.String())
	if err != nil || parsed != id || len(id.String()) != 26 {
		t.Errorf("%v came back as %v, %v", id, parsed, err)
	}
	if _, err := identity.ParseClusterID("nonsense!"); !errors.Is(err, fault.Invalid) {
		t.Errorf("%v, want Invalid", err)
	}

	seen := map[string]bool{}
	for range 200 {
		seen[identity.NewClusterID().Name()] = true
	}
	if len(seen) < 150 {
		t.Errorf("200 clusters have %d names", len(seen))
	}
}

func TestWrappedKeyNeedsSecretAndCluster(t *testing.T) {
	secret := identity.NewClusterSecret()
	clusterID := identity.NewClusterID()
	key := newKey(t)
	wrapped := identity.WrapKey(secret, clusterID, key)
	if bytes.Contains(wrapped, key.Seed()) {
		t.Fatal("the key is in the open")
	}

	unwrapped, err := identity.UnwrapKey(secret, clusterID, wrapped)
	if err != nil || !unwrapped.Equal(key) {
		t.Fatalf("%v", err)
	}
	if bytes.Equal(wrapped, identity.WrapKey(secret, clusterID, key)) {
		t.Error("the same key is wrapped the same way twice")
	}

	for name, unwrap := range map[string]func() error{
		"another secret": func() error {
			_, err := identity.UnwrapKey(identity.NewClusterSecret(), clusterID, wrapped)
			return err
		},
		"another cluster": func() error {
			_, err := identity.UnwrapKey(secret, identity.NewClusterID(), wrapped)
			return err
		},
		"a flipped bit": func() error {
			b := bytes.Clone(wrapped)
			b[len(b)-1] ^= 1
			_, err := identity.UnwrapKey(secret, clusterID, b)
			return err
		},
		"cut off": func() error { _, err := identity.UnwrapKey(secret, clusterID, wrapped[:5]); return err },
	} {
		if err := unwrap(); !errors.Is(err, fault.Refused) {
			t.Errorf("%s: %v, want Refused", name, err)
		}
	}
	if _, err := identity.UnwrapKey(secret, clusterID, nil); !errors.Is(err, fault.Unsupported) {
		t.Errorf("nothing: %v, want Unsupported", err)
	}
}

func TestGossipKeysDifferByEpochAndSecret(t *testing.T) {
	a, b := identity.ClusterSecret{1}, identity.ClusterSecret{2}
	first, next, otherNext := cluster.Epoch{}, cluster.Epoch{}.Next(1, 1, time.Now()),
		cluster.Epoch{}.Next(1, 1, time.Now())
	if len(identity.GossipKey(a, first)) != 32 ||
		!bytes.Equal(identity.GossipKey(a, first), identity.GossipKey(a, first)) ||
		bytes.Equal(identity.GossipKey(a, first), identity.GossipKey(a, next)) ||
		bytes.Equal(identity.GossipKey(a, otherNext), identity.GossipKey(a, next)) ||
		bytes.Equal(identity.GossipKey(a, first), identity.GossipKey(b, first)) {
		t.Error("keys are not what they should be")
	}
}

// Every way of printing a secret prints "redacted" instead.
func TestSecretsDoNotPrint(t *testing.T) {
	ident, ca := createIdentity(t, (&fakeClock{t: noon}).now)
	token := ident.NewToken(noon, []string{"a:1"})

	var log bytes.Buffer
	for _, h := range []slog.Handler{slog.NewTextHandler(&log, nil), slog.NewJSONHandler(&log, nil)} {
		slog.New(h).Info("x", "secret", ident.Secret, "token", token, "identity", ident, "authority", ca, "in",
			struct{ S any }{ident.Secret})
	}
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%x", "%q", "%d"} {
		fmt.Fprintf(&log, verb+" "+verb+"\n", ident.Secret, token)
		fmt.Fprintf(&log, verb+"\n", struct {
			S identity.ClusterSecret
			T identity.Token
		}{ident.Secret, token})
	}
	for _, verb := range []string{"%v", "%+v", "%#v", "%s"} {
		fmt.Fprintf(&log, verb+" "+verb+"\n", ident, ca)
	}
	encoded, err := json.Marshal(map[string]any{"s": ident.Secret, "t": token})
	if err != nil {
		t.Fatal(err)
	}
	log.Write(encoded)

	out := log.String()
	for _, secret := range [][]byte{ident.Secret[:], token.Secret[:], ca.Key().Seed(), ca.Key()} {
		prefix := secret[:8]
		for _, form := range []string{string(prefix), fmt.Sprintf("%x", prefix), strings.Trim(fmt.Sprint(prefix), "[]"),
			fmt.Sprintf("%#v", prefix)[7:20]} {
			if strings.Contains(out, form) {
				t.Errorf("a secret was printed as %q", form)
			}
		}
	}
	if !strings.Contains(out, "redacted") || strings.Contains(out, token.Text()) {
		t.Error("not redacted")
	}
}

func TestIdentitySurvivesSaveAndLoad(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data", "identity")
	if _, err := identity.Load(dir, nil); !errors.Is(err, fault.NotExist) {
		t.Errorf("nothing there: %v, want NotExist", err)
	}

	key, err := identity.Key(dir)
	if err != nil {
		t.Fatal(err)
	}
	if sameKey, err := identity.Key(dir); err != nil || !sameKey.Equal(key) {
		t.Fatalf("the key changed: %v", err)
	}
	if _, err := identity.Load(dir, nil); !errors.Is(err, fault.NotExist) {
		t.Errorf("only a key: %v, want NotExist", err)
	}

	clock := &fakeClock{t: noon}
	ident, _, err := identity.Create(key, clock.now)
	if err != nil {
		t.Fatal(err)
	}
	if err := ident.Save(dir); err != nil {
		t.Fatal(err)
	}

	loaded, err := identity.Load(dir, clock.now)
	if err != nil {
		t.Fatal(err)
	}
	if loaded.ID() != ident.ID() || loaded.Cluster != ident.Cluster || loaded.Name != ident.Name ||
		loaded.Secret != ident.Secret || !bytes.Equal(loaded.CA(), ident.CA()) {
		t.Errorf("%v came back as %v", ident, loaded)
	}
	if _, err := loaded.Verify([]*x509.Certificate{ident.Certificate().Leaf}); err != nil {
		t.Error(err)
	}

	if loaded.Encrypts.Load() {
		t.Error("a peer encrypts its data from the start")
	}
	loaded.Encrypts.Store(true)
	if err := loaded.Save(dir); err != nil {
		t.Errorf("over itself: %v", err)
	}
	if loaded, err = identity.Load(dir, clock.now); err != nil || !loaded.Encrypts.Load() {
		t.Errorf("a peer forgot that it encrypts its data: %v", err)
	}

	if runtime.GOOS == "windows" {
		return
	}

	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		info, _ := e.Info()
		if info.Mode().Perm() != 0o600 {
			t.Errorf("%s has mode %v", e.Name(), info.Mode())
		}
	}
	if len(entries) != 5 {
		t.Errorf("%d files", len(entries))
	}
	if info, _ := os.Stat(dir); info.Mode().Perm() != 0o700 {
		t.Errorf("the directory has mode %v", info.Mode())
	}
}

func TestLoadRefusesGroupReadableFiles(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("rights are inherited there")
	}
	ident, _ := createIdentity(t, nil)
	dir := filepath.Join(t.TempDir(), "identity")
	if err := ident.Save(dir); err != nil {
		t.Fatal(err)
	}

	entries, _ := os.ReadDir(dir)
	paths := []string{dir}
	for _, e := range entries {
		paths = append(paths, filepath.Join(dir, e.Name()))
	}

	for _, path := range paths {
		info, _ := os.Stat(path)
		os.Chmod(path, info.Mode()|0o040)
		if _, err := identity.Load(dir, nil); !errors.Is(err, fault.Permission) ||
			!strings.Contains(err.Error(), "chmod") {
			t.Errorf("%s: %v, want Permission and a way out", path, err)
		}
		os.Chmod(path, info.Mode())
	}
	if _, err := identity.Load(dir, nil); err != nil {
		t.Error(err)
	}
}

func TestDamagedFilesAreDetected(t *testing.T) {
	ident, _ := createIdentity(t, nil)
	other, _ := createIdentity(t, nil)
	dir, otherDir := filepath.Join(t.TempDir(), "a"), filepath.Join(t.TempDir(), "b")
	for d, ident := range map[string]*identity.Identity{dir: ident, otherDir: other} {
		if err := ident.Save(d); err != nil {
			t.Fatal(err)
		}
	}

	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		good, _ := os.ReadFile(path)
		for name, bad := range map[string][]byte{
			"empty": {},
			"cut":   good[:len(good)/2],
			"zeros": make([]byte, len(good)),
		} {
			os.WriteFile(path, bad, 0o600)
			if _, err := identity.Load(dir, nil); !errors.Is(err, fault.Corrupt) {
				t.Errorf("%s %s: %v, want Corrupt", e.Name(), name, err)
			}
		}

		foreign, _ := os.ReadFile(filepath.Join(otherDir, e.Name()))
		os.WriteFile(path, foreign, 0o600)
		if _, err := identity.Load(dir, nil); !errors.Is(err, fault.Corrupt) && e.Name() != "secret" {
			t.Errorf("%s of another cluster: %v, want Corrupt", e.Name(), err)
		}
		os.WriteFile(path, good, 0o600)
	}
}

func chainOf(ident *identity.Identity) []*x509.Certificate {
	return []*x509.Certificate{ident.Certificate().Leaf}
}

// A password outlives its daemon. If a power cut has emptied the file, a new password is made, because an empty one
// would admit everybody.
func TestPasswordPersistsAndIsReplacedIfEmpty(t *testing.T) {
	dir := t.TempDir()
	first, err := identity.Password(dir, "s")
	if err != nil || len(first) < 20 {
		t.Fatalf("%q, %v", first, err)
	}
	if second, err := identity.Password(dir, "s"); second != first || err != nil {
		t.Fatalf("%q became %q, %v", first, second, err)
	}

	if err := os.Truncate(filepath.Join(dir, "s"), 0); err != nil {
		t.Fatal(err)
	}
	if replacement, err := identity.Password(dir, "s"); replacement == first || len(replacement) < 20 || err != nil {
		t.Fatalf("%q, %v", replacement, err)
	}
}
