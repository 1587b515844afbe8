package identity

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io/fs"

	"dfs/cluster/identity/keylock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// DamagedKeyFileReader reads the files of a damaged or copied identity one by one. Unlike Dir.Load it accepts loose
// modes, and needs no certificates.
type DamagedKeyFileReader struct {
	Path string // for messages
	Read func(name string, limit int64) ([]byte, error)
}

// Cluster returns the peer's cluster, or zero if that cannot be read.
func (r DamagedKeyFileReader) Cluster() ClusterID {
	var c clusterJSON
	if raw, err := r.Read(clusterFile, fileMax); err != nil || json.Unmarshal(raw, &c) != nil {
		return ClusterID{}
	}
	return c.ID
}

// Epoch returns the peer's epoch, and whether it is known.
func (r DamagedKeyFileReader) Epoch() (e cluster.Epoch, known bool) {
	raw, err := r.Read(epochFile, fileMax)
	if errors.Is(err, fs.ErrNotExist) {
		return e, !r.Cluster().IsZero()
	}
	if err != nil || json.Unmarshal(raw, &e) != nil {
		return cluster.Epoch{}, false
	}
	return e, true
}

// Keys returns an Identity in cluster c that can only decrypt: it has no certificates, and its Secret is zero if that
// is lost. If the files are locked, unlock must return the key in their slots. Keys returns the error of unlock, and
// fault.NotExist or fault.Corrupt if the private key is lost.
func (r DamagedKeyFileReader) Keys(c ClusterID, unlock func(keylock.Slots) (keylock.Key, error)) (*Identity, error) {
	var lock keylock.Key
	readPlain := func(name string) ([]byte, error) {
		raw, err := r.readFile(name)
		sealed := lockedBytes(raw)
		if sealed == nil {
			return raw, err
		}

		if lock.IsZero() {
			var slots keylock.Slots
			if raw, err = r.readFile(lockFile); err == nil {
				slots, err = keylock.Decode(raw)
			}
			if err == nil {
				lock, err = unlock(slots)
			}
			if err != nil {
				return nil, err
			}
		}
		return lock.Open(name, sealed)
	}

	raw, err := readPlain(keyFile)
	if err == nil {
		raw, err = parsePEM(r.Path, keyFile, pemKey, raw)
	}
	if err != nil {
		return nil, err
	}

	parsed, err := x509.ParsePKCS8PrivateKey(raw)
	key, ok := parsed.(ed25519.PrivateKey)
	if !ok {
		return nil, corruptError(r.Path, keyFile, err)
	}

	i := &Identity{Cluster: c, Name: c.Name(), key: key}
	raw, _ = readPlain(secretFile) // only clusters without a wrapping key need it
	if b, err := textEncoding.DecodeString(string(bytes.TrimSpace(raw))); err == nil && len(b) == len(i.Secret) {
		i.Secret = ClusterSecret(b)
	}
	return i, nil
}

func (r DamagedKeyFileReader) readFile(name string) ([]byte, error) {
	raw, err := r.Read(name, fileMax)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fault.New("load identity", fault.NotExist, "%s in %s", name, r.Path)
	}
	return raw, fault.Wrap("load identity", err)
}
