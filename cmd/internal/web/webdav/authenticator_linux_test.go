package webdav

import (
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/cmd/internal/web/certificate"
)

func basicAuthHeader(password string) string {
	return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte("ann:"+password))
}

func TestPasswordGuessingIsRateLimited(t *testing.T) {
	f := newFixture(t)
	for range 20 {
		f.request(401, "GET /", "", "Authorization: ")
		f.request(401, "OPTIONS /", "", basicAuthHeader(""))
		f.request(401, "PUT /a", "x", basicAuthHeader("guess of an old phone"))
	}

	for i := range perAddressLimit.burst - 1 {
		f.request(200, "GET /", "") // a success does not reset the limit
		f.request(401, "GET /", "", basicAuthHeader(fmt.Sprint("guess ", i)))
	}
	if w := f.request(429, "GET /", ""); w.Header().Get("Retry-After") != "60" {
		t.Error(w.Header())
	}

	f.now = f.now.Add(time.Minute)
	f.request(200, "GET /", "")
	f.request(401, "GET /", "", basicAuthHeader("guess again"))
	f.request(429, "GET /", "", basicAuthHeader("guess once more"))

	if log := f.log.String(); strings.Count(log, "wrong password") != 6 || strings.Contains(log, "guess") {
		t.Error(log)
	}
	f.expectTree()
}

func TestRepeatedStalePasswordsCauseNoLockout(t *testing.T) {
	f := newFixture(t)
	for i := range 20 {
		f.request(401, "GET /", "", basicAuthHeader(fmt.Sprint("old password ", i%3)))
	}
	f.request(200, "GET /", "")
}

func TestGuessLimitHoldsAcrossManyAddresses(t *testing.T) {
	auth := newAuthenticator(password)
	now := time.Unix(1e9, 0)
	phone := clientAddress("192.0.2.1:1")
	auth.check(phone, password, false, now)

	countAttempts := func(format string) (attempts int) {
		for i := range 2 * trackedClientsMax {
			if _, fresh, _ := auth.check(clientAddress(fmt.Sprintf(format, i)), fmt.Sprint(i), false, now); fresh {
				attempts++
			}
		}
		return attempts
	}

	fromOneNetwork, fromManyNetworks := countAttempts("[2001:db8::%x]:1"), countAttempts("[2001:db8:1:%x::1]:1")
	if ok, _, _ := auth.check(phone, password, false, now); !ok || fromOneNetwork != perAddressLimit.burst ||
		fromOneNetwork+fromManyNetworks != unknownClientsLimit.burst {
		t.Errorf("one network tried %d, and many %d; the known phone gets in: %v", fromOneNetwork, fromManyNetworks, ok)
	}
}

func TestCertificatesPersistRenewAndReload(t *testing.T) {
	f := newFixture(t)
	load := func(reloader *TLSCertificateReloader) *TLSCertificateReloader {
		reloader.Now = f.opts.Now
		reloader.Log = f.opts.Log
		_, err := reloader.Load()
		f.must(err)
		return reloader
	}
	loadOwn := func(dir string) *TLSCertificateReloader {
		file := filepath.Join(dir, "private.pem")
		return load(&TLSCertificateReloader{File: file, KeyFile: file, Hosts: func() []string {
			return []string{"nas"}
		}})
	}

	fingerprint := func(reloader *TLSCertificateReloader) string {
		pair, err := reloader.Config().GetCertificate(&tls.ClientHelloInfo{})
		f.must(err)
		return certificate.Fingerprint(pair)
	}
	install := func(from, to string) {
		text, err := os.ReadFile(f.path(from))
		f.must(err)
		f.writeFile(to, string(text))
	}

	reloader := loadOwn(f.dir)
	first := fingerprint(reloader)
	install(PublicFile, "given.crt")
	install("private.pem", "given.key")
	userReloader := load(&TLSCertificateReloader{File: f.path("given.crt"), KeyFile: f.path("given.key")})

	f.now = f.now.Add(ownCertLifetime - renewBefore)
	if fingerprint(loadOwn(f.dir)) != first {
		t.Error("a restart has changed the certificate")
	}

	f.now = f.now.Add(time.Second)
	second := fingerprint(reloader)
	if second == first || fingerprint(loadOwn(f.dir)) != second {
		t.Error("the certificate was not renewed once")
	}

	install(PublicFile, "given.crt")
	fingerprint(userReloader) // the failure is logged once
	if fingerprint(userReloader) != first || strings.Count(f.log.String(), "stays in use") != 1 {
		t.Errorf("half a renewal: %s", &f.log)
	}

	install("private.pem", "given.key")
	if fingerprint(userReloader) != second {
		t.Error("the given certificate was not read again")
	}
}

func TestPasswordMatchesEitherUnicodeForm(t *testing.T) {
	const composed, decomposed = "caf\u00e9 noir", "cafe\u0301 noir"
	for _, stored := range []string{composed, decomposed} {
		for typed, want := range map[string]bool{composed: true, decomposed: true, "cafe noir": false} {
			if ok, _, _ := newAuthenticator(stored).check(clientAddress("127.0.0.1:1"), typed, false,
				time.Now()); ok != want {
				t.Errorf("%+q for %+q: %v", typed, stored, ok)
			}
		}
	}
}
