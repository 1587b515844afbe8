package webdav

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestOwnCertificateIsSignedBySeparateCA(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "private.pem")
	reloader := &TLSCertificateReloader{File: file, KeyFile: file, Now: time.Now, Hosts: func() []string {
		return []string{"nas"}
	}}
	if _, err := reloader.Load(); err != nil {
		t.Fatal(err)
	}

	text, err := os.ReadFile(filepath.Join(dir, authorityFile))
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(text) {
		t.Fatalf("no authority: %v", err)
	}

	leaf := reloader.current.Load().Leaf
	chains, err := leaf.Verify(x509.VerifyOptions{DNSName: "nas", Roots: roots})
	if err != nil || len(chains[0]) != 2 || leaf.IsCA || leaf.CheckSignature(leaf.SignatureAlgorithm,
		leaf.RawTBSCertificate, leaf.Signature) == nil {
		t.Errorf("want a certificate that another key has signed: %v", err)
	}
}
