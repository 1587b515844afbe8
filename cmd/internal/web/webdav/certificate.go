package webdav

import (
	"bytes"
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"dfs/blockstore/disk"
	"dfs/cmd/internal/web/certificate"
	"dfs/net/fault"
)

const (
	ownCertLifetime = 820 * 24 * time.Hour // Apple's devices refuse more than 825 days
	renewBefore     = 14 * 24 * time.Hour
)

// TLSCertificateReloader is the server's certificate, which follows its files.
type TLSCertificateReloader struct {
	File, KeyFile string
	// Hosts is set for the server's own certificate, which is made if it is missing or about to end.
	Hosts func() []string
	Now   func() time.Time
	Log   *slog.Logger

	current      atomic.Pointer[tls.Certificate]
	loading      atomic.Bool // one handshake checks the files, and the others go on
	fileContents []byte      // of the files when they were last read
	lastFailure  string      // the last one that was logged
}

// Load reads the files, and returns the certificate's fingerprint. It must have succeeded before Config is used.
func (r *TLSCertificateReloader) Load() (fingerprint string, err error) {
	err = r.read()
	expiresSoon := err == nil && r.Now().After(RenewalTime(r.current.Load().Leaf))
	if r.Hosts != nil && (expiresSoon || errors.Is(err, fs.ErrNotExist)) {
		if err = r.create(); err == nil {
			err = r.read()
		}
	}
	if err != nil {
		return "", fault.WrapKind("certificate", fault.Invalid, err)
	}
	return certificate.Fingerprint(r.current.Load()), nil
}

// RenewalTime returns the time at which the server replaces its own certificate and authority.
func RenewalTime(own *x509.Certificate) time.Time { return own.NotAfter.Add(-renewBefore) }

// ReadCertificate returns the first certificate in a file, or nil if none can be read.
func ReadCertificate(file string) *x509.Certificate {
	text, _ := os.ReadFile(file)
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if leaf, err := x509.ParseCertificate(block.Bytes); err == nil {
			return leaf
		}
	}
	return nil
}

// SHA1 returns the older kind of fingerprint, which is the only one that davfs2 shows.
func (r *TLSCertificateReloader) SHA1() string {
	return strings.ReplaceAll(fmt.Sprintf("% X", sha1.Sum(r.current.Load().Certificate[0])), " ", ":")
}

func (r *TLSCertificateReloader) read() error {
	chain, err := os.ReadFile(r.File)
	if err != nil {
		return err
	}
	key, err := os.ReadFile(r.KeyFile)
	if err != nil {
		return err
	}

	text := append(chain[:len(chain):len(chain)], key...)
	if r.fileContents != nil && bytes.Equal(text, r.fileContents) {
		return nil
	}

	pair, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return err
	}

	r.fileContents = text
	if r.current.Swap(&pair) != nil {
		r.Log.Info("new certificate", "sha256", certificate.Fingerprint(&pair))
	}
	return nil
}

// create writes the key and the certificate into File, so that they change in one step, and the public parts into
// files beside it, for clients.
func (r *TLSCertificateReloader) create() error {
	cert, err := certificate.New(r.Hosts(), r.Now(), r.Now().Add(ownCertLifetime))
	if err != nil {
		return err
	}
	key, err := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
	if err != nil {
		return err
	}

	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[1]})
	public := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]}), authority...)
	dir, name := filepath.Split(r.File)
	if err := disk.Replace(dir, PublicFile, public); err != nil {
		return err
	}
	if err := disk.Replace(dir, authorityFile, authority); err != nil {
		return err
	}

	private := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})
	return disk.Replace(dir, name, append(private, public...))
}

// PublicFile is the name of the file with the server's own certificate and without its key.
const PublicFile = "certificate.crt"

// authorityFile has only the authority that has signed it, for the settings of a device.
const authorityFile = "authority.crt"

// Config returns the settings of TLS. Each new connection gets the newest valid pair of files. So a renewal that has
// written only one of them does no harm.
func (r *TLSCertificateReloader) Config() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		NextProtos: []string{"http/1.1"},
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			if r.loading.CompareAndSwap(false, true) {
				defer r.loading.Store(false)
				if _, err := r.Load(); err == nil {
					r.lastFailure = ""
				} else if r.lastFailure != err.Error() {
					r.lastFailure = err.Error()
					r.Log.Warn("the earlier certificate stays in use", "error", err)
				}
			}
			return r.current.Load(), nil
		},
	}
}
