package dashboard

import (
	"crypto/tls"
	"time"

	"dfs/cmd/internal/web/certificate"
)

// NewCertificate makes a certificate for one server, signed by itself, and returns its fingerprint as browsers show it.
func NewCertificate(host string) (c tls.Certificate, fingerprint string, err error) {
	if c, err = certificate.New([]string{host}, time.Now(), time.Now().AddDate(1, 0, 0)); err != nil {
		return c, "", err
	}
	return c, certificate.Fingerprint(&c), nil
}
