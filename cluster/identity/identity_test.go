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
	i, ca, err := identity.Create(newKey(t), now)
	if err != nil {
		t.Fatal(err)
	}
	return i, ca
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

// issueCertValidFrom returns a certificate that is not valid before then.
func issueCertValidFrom(t testing.TB, ca *identity.CA, key ed25519.PublicKey, then time.Time) *x509.Certificate {
	t.Helper()
	late := *issueCert(t, ca, key, then)
	late.NotBefore = then
	der, err := x509.CreateCertificate(rand.Reader, &late, ca.Cert, key, ca.Key())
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
	c := &fakeClock{t: noon}
	i, ca := createIdentity(t, c.now)
	other := newKey(t)
	cert := issueCert(t, ca, publicKeyOf(other), noon)
	id, err := i.Verify([]*x509.Certificate{cert})
	if err != nil || id != cluster.IDOf(publicKeyOf(other)) {
		t.Fatalf("%v, %v", id, err)
	}

	foreign, foreignCA := createIdentity(t, c.now)
	for name, chain := range map[string][]*x509.Certificate{
		"none":                  nil,
		"another cluster's":     {issueCert(t, foreignCA, publicKeyOf(other), noon)},
		"the authority's own":   {ca.Cert},
		"a foreign authority's": {foreignCA.Cert},
		"from the far future":   {issueCertValidFrom(t, ca, publicKeyOf(other), noon.Add(time.Hour))},
		"long expired":          {issueCert(t, ca, publicKeyOf(other), noon.Add(-400*24*time.Hour))},
	} {
		if _, err := i.Verify(chain); !errors.Is(err, fault.Refused) {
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
		i, ca := createIdentity(t, (&fakeClock{t: noon}).now)
		_, err := i.Verify([]*x509.Certificate{issueCert(t, ca, publicKeyOf(newKey(t)), noon.Add(c.ahead))})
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
	c := &fakeClock{t: noon.Add(30 * 24 * time.Hour)}
	i, ca := createIdentity(t, c.now)
	early := issueCert(t, ca, publicKeyOf(newKey(t)), c.now())

	c.set(noon)
	for _, leaf := range []*x509.Certificate{early, issueCert(t, ca, publicKeyOf(newKey(t)), noon)} {
		if _, err := i.Verify([]*x509.Certificate{leaf}); err != nil {
			t.Error(err)
		}
	}
}

// The authority's key identifies it. The end date of its certificate does not end the cluster: peers are still
// accepted and can still join.
func TestClusterOutlivesAuthorityCertificate(t *testing.T) {
	c := &fakeClock{t: noon}
	i, ca := createIdentity(t, c.now)

	c.set(ca.Cert.NotAfter.Add(24 * time.Hour))
	leaf := issueCert(t, ca, publicKeyOf(newKey(t)), c.now())
	if _, err := i.Verify([]*x509.Certificate{leaf}); err != nil {
		t.Errorf("a peer of the eleventh year: %v", err)
	}
	if err := i.Renew(issueCert(t, ca, i.PublicKey(), c.now()).Raw); err != nil {
		t.Errorf("a certificate of the eleventh year: %v", err)
	}

	c.set(leaf.NotAfter.Add(time.Hour))
	if _, err := i.Verify([]*x509.Certificate{leaf}); !errors.Is(err, fault.Refused) {
		t.Errorf("after its own end: %v, want Refused", err)
	}
}

// The authority's signature for another cluster is refused, so that no later use of its key can give access to this
// one.
func TestAuthoritySignsForItsClusterOnly(t *testing.T) {
	i, ca := createIdentity(t, (&fakeClock{t: noon}).now)
	liar, err := identity.LoadCA(ca.Cert.Raw, ca.Key())
	if err != nil {
		t.Fatal(err)
	}

	liar.Cluster = identity.NewClusterID() // signs names of another cluster
	if _, err := i.Verify([]*x509.Certificate{issueCert(t, liar, publicKeyOf(newKey(t)), noon)}); !errors.Is(err,
		fault.Refused) {
		t.Errorf("%v, want Refused", err)
	}
	if _, err := identity.LoadCA(ca.Cert.Raw, newKey(t)); !errors.Is(err, fault.Invalid) {
		t.Errorf("an authority with another's key: %v, want Invalid", err)
	}
}

func TestRenewReplacesTheCertificate(t *testing.T) {
	c := &fakeClock{t: noon}
	i, ca := createIdentity(t, c.now)
	if due := i.RenewAt(); due.Before(noon.Add(240*24*time.Hour)) || due.After(noon.Add(250*24*time.Hour)) {
		t.Errorf("due at %v", due)
	}
	if i.NeedsRenewal() {
		t.Error("a new one is due")
	}

	c.set(noon.Add(-time.Hour))
	if i.NeedsRenewal() {
		t.Error("a new one is due that would not be valid sooner")
	}
	c.set(noon)
	if err := i.Renew(issueCertValidFrom(t, ca, i.PublicKey(), noon.Add(time.Hour)).Raw); err != nil ||
		!i.NeedsRenewal() {
		t.Errorf("one that is not valid yet is kept: %v", err)
	}

	before := i.Certificate()
	c.set(i.RenewAt())
	if !i.NeedsRenewal() {
		t.Error("none is due when it should be")
	}
	if err := i.Renew(issueCert(t, ca, i.PublicKey(), c.now()).Raw); err != nil {
		t.Fatal(err)
	}
	if i.Certificate() == before || !i.RenewAt().After(c.now()) {
		t.Error("the old certificate stayed")
	}

	now := i.Certificate()
	if err := i.Renew(issueCert(t, ca, publicKeyOf(newKey(t)), c.now()).Raw); !errors.Is(err, fault.Invalid) {
		t.Errorf("another peer's: %v, want Invalid", err)
	}
	_, foreign := createIdentity(t, c.now)
	if err := i.Renew(issueCert(t, foreign, i.PublicKey(), c.now()).Raw); !errors.Is(err, fault.Refused) {
		t.Errorf("another authority's: %v, want Refused", err)
	}
	if err := i.Renew([]byte("garbage")); !errors.Is(err, fault.Invalid) || i.Certificate() != now {
		t.Errorf("garbage: %v, want Invalid and the old one kept", err)
	}
}

func TestClusterNamesAreStable(t *testing.T) {
	id, again := identity.ClusterID{1, 2, 3}, identity.ClusterID{1, 2, 3}
	if again.Name() != id.Name() || strings.Count(id.Name(), "-") != 1 {
		t.Errorf("%q", id.Name())
	}
	back, err := identity.ParseClusterID(id.String())
	if err != nil || back != id || len(id.String()) != 26 {
		t.Errorf("%v came back as %v, %v", id, back, err)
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
	s := identity.NewClusterSecret()
	c := identity.NewClusterID()
	key := newKey(t)
	wrapped := identity.WrapKey(s, c, key)
	if bytes.Contains(wrapped, key.Seed()) {
		t.Fatal("the key is in the open")
	}

	back, err := identity.UnwrapKey(s, c, wrapped)
	if err != nil || !back.Equal(key) {
		t.Fatalf("%v", err)
	}
	if bytes.Equal(wrapped, identity.WrapKey(s, c, key)) {
		t.Error("the same key is wrapped the same way twice")
	}

	for name, f := range map[string]func() error{
		"another secret": func() error {
			_, err := identity.UnwrapKey(identity.NewClusterSecret(), c, wrapped)
			return err
		},
		"another cluster": func() error {
			_, err := identity.UnwrapKey(s, identity.NewClusterID(), wrapped)
			return err
		},
		"a flipped bit": func() error {
			b := bytes.Clone(wrapped)
			b[len(b)-1] ^= 1
			_, err := identity.UnwrapKey(s, c, b)
			return err
		},
		"cut off": func() error { _, err := identity.UnwrapKey(s, c, wrapped[:5]); return err },
	} {
		if err := f(); !errors.Is(err, fault.Refused) {
			t.Errorf("%s: %v, want Refused", name, err)
		}
	}
	if _, err := identity.UnwrapKey(s, c, nil); !errors.Is(err, fault.Unsupported) {
		t.Errorf("nothing: %v, want Unsupported", err)
	}
}

func TestGossipKeysDifferByEpochAndSecret(t *testing.T) {
	a, b := identity.ClusterSecret{1}, identity.ClusterSecret{2}
	first, next, apart := cluster.Epoch{}, cluster.Epoch{}.Next(1, 1, time.Now()),
		cluster.Epoch{}.Next(1, 1, time.Now())
	if len(identity.GossipKey(a, first)) != 32 ||
		!bytes.Equal(identity.GossipKey(a, first), identity.GossipKey(a, first)) ||
		bytes.Equal(identity.GossipKey(a, first), identity.GossipKey(a, next)) ||
		bytes.Equal(identity.GossipKey(a, apart), identity.GossipKey(a, next)) ||
		bytes.Equal(identity.GossipKey(a, first), identity.GossipKey(b, first)) {
		t.Error("keys are not what they should be")
	}
}

// Every way of printing a secret prints "redacted" instead.
func TestSecretsDoNotPrint(t *testing.T) {
	i, ca := createIdentity(t, (&fakeClock{t: noon}).now)
	token := i.NewToken(noon, []string{"a:1"})

	var log bytes.Buffer
	for _, h := range []slog.Handler{slog.NewTextHandler(&log, nil), slog.NewJSONHandler(&log, nil)} {
		slog.New(h).Info("x", "secret", i.Secret, "token", token, "identity", i, "authority", ca, "in",
			struct{ S any }{i.Secret})
	}
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%x", "%q", "%d"} {
		fmt.Fprintf(&log, verb+" "+verb+"\n", i.Secret, token)
		fmt.Fprintf(&log, verb+"\n", struct {
			S identity.ClusterSecret
			T identity.Token
		}{i.Secret, token})
	}
	for _, verb := range []string{"%v", "%+v", "%#v", "%s"} {
		fmt.Fprintf(&log, verb+" "+verb+"\n", i, ca)
	}
	j, err := json.Marshal(map[string]any{"s": i.Secret, "t": token})
	if err != nil {
		t.Fatal(err)
	}
	log.Write(j)

	out := log.String()
	for _, secret := range [][]byte{i.Secret[:], token.Secret[:], ca.Key().Seed(), ca.Key()} {
		short := secret[:8]
		for _, form := range []string{string(short), fmt.Sprintf("%x", short), strings.Trim(fmt.Sprint(short), "[]"),
			fmt.Sprintf("%#v", short)[7:20]} {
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
	if again, err := identity.Key(dir); err != nil || !again.Equal(key) {
		t.Fatalf("the key changed: %v", err)
	}
	if _, err := identity.Load(dir, nil); !errors.Is(err, fault.NotExist) {
		t.Errorf("only a key: %v, want NotExist", err)
	}

	c := &fakeClock{t: noon}
	i, _, err := identity.Create(key, c.now)
	if err != nil {
		t.Fatal(err)
	}
	if err := i.Save(dir); err != nil {
		t.Fatal(err)
	}

	back, err := identity.Load(dir, c.now)
	if err != nil {
		t.Fatal(err)
	}
	if back.ID() != i.ID() || back.Cluster != i.Cluster || back.Name != i.Name || back.Secret != i.Secret ||
		!bytes.Equal(back.CA(), i.CA()) {
		t.Errorf("%v came back as %v", i, back)
	}
	if _, err := back.Verify([]*x509.Certificate{i.Certificate().Leaf}); err != nil {
		t.Error(err)
	}

	if back.Encrypts.Load() {
		t.Error("a peer encrypts its data from the start")
	}
	back.Encrypts.Store(true)
	if err := back.Save(dir); err != nil {
		t.Errorf("over itself: %v", err)
	}
	if back, err = identity.Load(dir, c.now); err != nil || !back.Encrypts.Load() {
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
	i, _ := createIdentity(t, nil)
	dir := filepath.Join(t.TempDir(), "identity")
	if err := i.Save(dir); err != nil {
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
	i, _ := createIdentity(t, nil)
	other, _ := createIdentity(t, nil)
	dir, otherDir := filepath.Join(t.TempDir(), "a"), filepath.Join(t.TempDir(), "b")
	for d, i := range map[string]*identity.Identity{dir: i, otherDir: other} {
		if err := i.Save(d); err != nil {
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

func chainOf(i *identity.Identity) []*x509.Certificate {
	return []*x509.Certificate{i.Certificate().Leaf}
}

// A password outlives its daemon. If a power cut has emptied the file, a new password is made, because an empty one
// would admit everybody.
func TestPasswordPersistsAndIsReplacedIfEmpty(t *testing.T) {
	dir := t.TempDir()
	first, err := identity.Password(dir, "s")
	if err != nil || len(first) < 20 {
		t.Fatalf("%q, %v", first, err)
	}
	if again, err := identity.Password(dir, "s"); again != first || err != nil {
		t.Fatalf("%q became %q, %v", first, again, err)
	}

	if err := os.Truncate(filepath.Join(dir, "s"), 0); err != nil {
		t.Fatal(err)
	}
	if next, err := identity.Password(dir, "s"); next == first || len(next) < 20 || err != nil {
		t.Fatalf("%q, %v", next, err)
	}
}
