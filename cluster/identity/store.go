package identity

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"dfs/blockstore/disk"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// Files in an identity's directory. The key is written first, before any attempt to join. The cluster's file is
// written last and makes the others valid.
const (
	keyFile     = "key.pem"
	caFile      = "authority.pem"
	certFile    = "cert.pem"
	secretFile  = "secret"
	clusterFile = "cluster.json"
	fileMax     = 64 << 10
)

const (
	pemKey  = "PRIVATE KEY"
	pemCert = "CERTIFICATE"
)

type clusterJSON struct {
	Schema int       `json:"schema"` // 2 if the peer encrypts what it stores for itself, else 1; plus 2 after MarkNewer
	ID     ClusterID `json:"id"`
	Name   string    `json:"name"`
}

// Key is Dir.Key of a directory that is not locked.
func Key(dir string) (ed25519.PrivateKey, error) { return Dir{Path: dir}.Key() }

// Key returns the peer's private key. It makes the directory and the key if they do not exist.
func (d Dir) Key() (ed25519.PrivateKey, error) {
	if err := d.ensureDir(); err != nil {
		return nil, err
	}
	key, err := d.loadKey()
	if !errors.Is(err, fault.NotExist) {
		return key, err
	}
	if _, key, err = ed25519.GenerateKey(rand.Reader); err != nil {
		return nil, fault.WrapKind("identity", fault.Other, err)
	}
	return key, d.saveKey(key)
}

// Save is Dir.Save for a directory that is not locked.
func (i *Identity) Save(dir string) error { return Dir{Path: dir}.Save(i) }

// Save writes an identity. A crash leaves the old one or the new one. It returns fault.Refused if the directory is
// locked and d is not.
func (d Dir) Save(i *Identity) error {
	if err := d.ensureDir(); err != nil {
		return err
	}
	if locked, err := d.Locked(); err != nil || (locked && d.Lock.IsZero()) {
		return cmp.Or(err, fault.New("save identity", fault.Refused, "%s is locked", d.Path))
	}

	if err := d.saveKey(i.key); err != nil {
		return err
	}
	if err := SaveEpoch(d.Path, i.Epoch); err != nil {
		return err
	}
	if err := d.saveSecret(secretFile, []byte(textEncoding.EncodeToString(i.Secret[:])+"\n")); err != nil {
		return err
	}

	for _, f := range []struct {
		name string
		data []byte
	}{
		{caFile, encodePEM(pemCert, i.ca.Raw)},
		{certFile, encodePEM(pemCert, i.cert.Load().Certificate[0])},
	} {
		if err := disk.Replace(d.Path, f.name, f.data); err != nil {
			return err
		}
	}

	// The cluster's file comes last, because it makes the other files valid.
	return d.saveCluster(i)
}

func (d Dir) saveCluster(i *Identity) error {
	i.saveMu.Lock()
	defer i.saveMu.Unlock()
	schema := 1
	if i.Encrypts.Load() {
		schema++
	}
	if i.markedNewer.Load() {
		schema += 2
	}
	c, err := json.Marshal(clusterJSON{Schema: schema, ID: i.Cluster, Name: i.Name})
	if err != nil {
		return fault.WrapKind("save identity", fault.Other, err)
	}
	return disk.Replace(d.Path, clusterFile, append(c, '\n'))
}

// MarkNewer makes the releases before 0.3.0 refuse the saved identity for good. They would not find the data on further
// disks, and the first release would ignore the format level.
func (d Dir) MarkNewer(i *Identity) error {
	i.markedNewer.Store(true)
	return d.saveCluster(i)
}

// MissingFile returns the name of the one file that the identity lacks, and "" if it lacks none or several.
func (d Dir) MissingFile() string {
	var missing []string
	for _, name := range []string{keyFile, secretFile, caFile, certFile, clusterFile} {
		if _, err := os.Stat(filepath.Join(d.Path, name)); errors.Is(err, fs.ErrNotExist) {
			missing = append(missing, name)
		}
	}
	if len(missing) != 1 {
		return ""
	}
	return missing[0]
}

// Load is Dir.Load of a directory that is not locked.
func Load(dir string, now func() time.Time) (*Identity, error) { return Dir{Path: dir}.Load(now) }

// Load reads the identity that Save wrote. It returns fault.NotExist if the directory holds no membership (there may be
// a key), fault.Permission if other users may read it, fault.Refused if the files are locked and d has no key for them,
// and fault.Corrupt if the files do not belong together. A nil now is time.Now.
func (d Dir) Load(now func() time.Time) (*Identity, error) {
	dir := d.Path
	c, err := d.loadCluster()
	if err != nil {
		return nil, err
	}

	key, err := d.loadKey()
	if err != nil {
		return nil, err
	}

	var secret ClusterSecret
	raw, err := d.readSecret(secretFile)
	if err != nil {
		return nil, err
	}
	b, err := textEncoding.DecodeString(string(bytes.TrimSpace(raw)))
	if err != nil || len(b) != len(secret) {
		return nil, corruptError(dir, secretFile, nil)
	}
	copy(secret[:], b)

	ca, err := loadPEM(dir, caFile, pemCert)
	if err != nil {
		return nil, err
	}
	leaf, err := loadPEM(dir, certFile, pemCert)
	if err != nil {
		return nil, err
	}

	epoch, err := loadEpoch(dir)
	if err != nil {
		return nil, err
	}

	i, err := New(c.ID, c.Name, secret, key, ca, leaf, now)
	if err != nil {
		return nil, fault.WrapKind("load identity from "+dir, fault.Corrupt, err)
	}
	i.Epoch = epoch
	i.Encrypts.Store(c.Schema%2 == 0)
	i.markedNewer.Store(c.Schema > 2)
	return i, nil
}

// Cluster returns the id and the name of the cluster to which the peer belongs. It needs no key.
func (d Dir) Cluster() (id ClusterID, name string, err error) {
	c, err := d.loadCluster()
	return c.ID, c.Name, err
}

func (d Dir) loadCluster() (c clusterJSON, err error) {
	raw, err := readFile(d.Path, clusterFile)
	if err == nil {
		err = checkPrivate(d.Path)
	}
	if err != nil {
		return c, err
	}

	decoder := json.NewDecoder(bytes.NewReader(raw))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&c); err != nil {
		return c, corruptError(d.Path, clusterFile, err)
	}
	if c.Schema < 1 || c.Schema > 4 {
		return c, fault.New("load identity", fault.Unsupported, "%s was written by a newer version", clusterFile)
	}
	return c, nil
}

func (d Dir) saveKey(key ed25519.PrivateKey) error {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return fault.WrapKind("save key", fault.Other, err)
	}
	return d.saveSecret(keyFile, encodePEM(pemKey, der))
}

func (d Dir) loadKey() (ed25519.PrivateKey, error) {
	raw, err := d.readSecret(keyFile)
	if err != nil {
		return nil, err
	}
	der, err := parsePEM(d.Path, keyFile, pemKey, raw)
	if err != nil {
		return nil, err
	}

	key, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, corruptError(d.Path, keyFile, err)
	}
	k, ok := key.(ed25519.PrivateKey)
	if !ok {
		return nil, corruptError(d.Path, keyFile, nil)
	}
	return k, nil
}

func encodePEM(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

func loadPEM(dir, name, kind string) ([]byte, error) {
	raw, err := readFile(dir, name)
	if err != nil {
		return nil, err
	}
	return parsePEM(dir, name, kind, raw)
}

func parsePEM(dir, name, kind string, raw []byte) ([]byte, error) {
	block, _ := pem.Decode(raw)
	if block == nil || block.Type != kind {
		return nil, corruptError(dir, name, nil)
	}
	return block.Bytes, nil
}

func corruptError(dir, name string, err error) error {
	return &fault.Error{Op: "load identity", Kind: fault.Corrupt, Detail: filepath.Join(dir, name), Err: err}
}

// readFile reads a small file that only its owner may access.
func readFile(dir, name string) ([]byte, error) {
	path := filepath.Join(dir, name)
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fault.New("load identity", fault.NotExist, "%s", path)
	}
	if err != nil {
		return nil, fault.WrapKind("load identity", fault.Other, err)
	}

	if err := checkPrivate(path); err != nil {
		return nil, err
	}
	if info.Size() > fileMax {
		return nil, corruptError(dir, name, nil)
	}
	b, err := os.ReadFile(path)
	return b, fault.WrapKind("load identity", fault.Other, err)
}

// Password returns the password in a file of dir. It makes a new one if there is no file, or if a power cut has
// emptied it.
func Password(dir, name string) (string, error) {
	text, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", oserr.Wrap("password", err)
	}
	if password := strings.TrimSpace(string(text)); password != "" {
		return password, nil
	}
	password := rand.Text()
	return password, disk.Replace(dir, name, []byte(password+"\n"))
}
