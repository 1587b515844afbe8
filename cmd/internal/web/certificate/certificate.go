// Package certificate makes the certificates of servers for browsers and phones. No known authority signs them,
// so people check them by their fingerprints.
package certificate

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"strings"
	"time"

	"dfs/net/fault"
)

// New makes a key and a certificate for these names and addresses. The first one is its title.
//
// The chain ends with a new authority, because the settings of an iPhone can trust nothing else. Its key is thrown
// away, so trusting it means trusting only this certificate.
func New(hosts []string, now, until time.Time) (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, fault.WrapKind("certificate", fault.Other, err)
	}

	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: "dfs on " + hosts[0]},
		NotBefore:   now.Add(-time.Hour),
		NotAfter:    until,
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}

	chain, err := signWithThrowawayCA(template, &key.PublicKey)
	if err != nil {
		return tls.Certificate{}, fault.WrapKind("certificate", fault.Other, err)
	}
	return tls.Certificate{Certificate: chain, PrivateKey: key}, nil
}

// signWithThrowawayCA returns the certificate, and that of its new authority.
func signWithThrowawayCA(template *x509.Certificate, public *ecdsa.PublicKey) ([][]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}

	id := rand.Text()[:8] // clients may still have an earlier authority
	authority := &x509.Certificate{
		Subject:               pkix.Name{CommonName: "dfs authority " + id},
		SubjectKeyId:          []byte(id),
		NotBefore:             template.NotBefore,
		NotAfter:              template.NotAfter,
		KeyUsage:              x509.KeyUsageCertSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
	}

	root, err := x509.CreateCertificate(rand.Reader, authority, authority, key.Public(), key)
	if err != nil {
		return nil, err
	}
	leaf, err := x509.CreateCertificate(rand.Reader, template, authority, public, key)
	return [][]byte{leaf, root}, err
}

// Fingerprint returns the SHA-256 sum of a certificate, as browsers show it.
func Fingerprint(c *tls.Certificate) string {
	return strings.ReplaceAll(fmt.Sprintf("% X", sha256.Sum256(c.Certificate[0])), " ", ":")
}
