package identity

import (
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"runtime"

	"dfs/blockstore/disk"
	"dfs/cluster/identity/keylock"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// The private key and the cluster's secret can be locked: encrypted with a random key, which the slots in lockFile hold
// (package keylock). Each of the two files tells by itself whether it is locked. A change of the lock rewrites the two
// files one after the other, and may be interrupted at any point. The slots then still open each locked file, and the
// next change completes the work. The slots are written before the first file is locked, and deleted after the last one
// is plain.

const (
	lockFile  = "lock.json"
	pemLocked = "LOCKED BY DFS" // versions without locks take such a file for a damaged one, and change nothing
)

// Dir is the directory of a peer's identity. Lock is the key of the files in it, and zero if they are not locked.
type Dir struct {
	Path string
	Lock keylock.Key
}

// secretFiles lists the files that a lock encrypts.
var secretFiles = []string{keyFile, secretFile}

// Locked reports whether a passphrase or a key file is needed to load the identity.
func (d Dir) Locked() (bool, error) {
	locked, _, err := d.lockState()
	return locked, err
}

// lockState reports whether any of the secrets is locked, and whether any is plain.
func (d Dir) lockState() (locked, plain bool, err error) {
	for _, name := range secretFiles {
		raw, err := readFile(d.Path, name)
		if errors.Is(err, fault.NotExist) {
			continue
		}
		if err != nil {
			return false, false, err
		}
		if lockedBytes(raw) != nil {
			locked = true
		} else {
			plain = true
		}
	}
	return locked, plain, nil
}

// lockedBytes returns the encrypted contents of a locked file, or nil for a plain one.
func lockedBytes(raw []byte) []byte {
	if block, _ := pem.Decode(raw); block != nil && block.Type == pemLocked {
		return block.Bytes
	}
	return nil
}

// Slots returns the slots that hold the key of the files, or fault.NotExist.
func (d Dir) Slots() (keylock.Slots, error) {
	raw, err := readFile(d.Path, lockFile)
	if err != nil {
		return keylock.Slots{}, err
	}
	s, err := keylock.Decode(raw)
	return s, fault.Wrap(filepath.Join(d.Path, lockFile), err)
}

// SaveSlots replaces the slots. Any slots before must have held the same key, or no file may be locked.
func (d Dir) SaveSlots(s keylock.Slots) error {
	if err := d.ensureDir(); err != nil {
		return err
	}
	return disk.Replace(d.Path, lockFile, s.Encode())
}

// Relock encrypts the files with d.Lock if on is true, and otherwise decrypts them and deletes the slots. It may be
// repeated after an interruption. No other process may write an identity there.
func (d Dir) Relock(on bool) error {
	target := Dir{Path: d.Path}
	if on {
		target.Lock = d.Lock
	}

	if err := d.removeTempFiles(); err != nil {
		return err
	}

	for _, name := range secretFiles {
		raw, err := readFile(d.Path, name)

		// An interrupted call may have converted this file already.
		if errors.Is(err, fault.NotExist) || (err == nil && (lockedBytes(raw) != nil) == on) {
			continue
		}
		if err == nil {
			raw, err = d.readSecret(name)
		}
		if err == nil {
			err = target.replaceSecret(name, raw)
		}
		if err != nil {
			return err
		}
	}

	if on {
		return nil
	}
	return oserr.Wrap("unlock identity", disk.RemoveSynced(filepath.Join(d.Path, lockFile)))
}

// removeTempFiles deletes files that disk.Replace did not finish, because they may have secrets.
func (d Dir) removeTempFiles() error {
	for _, name := range secretFiles {
		leftovers, err := filepath.Glob(filepath.Join(d.Path, name+disk.TempSuffix+"*"))
		for _, path := range leftovers {
			err = errors.Join(err, disk.Remove(path))
		}
		if err != nil {
			return oserr.Wrap("identity", err)
		}
	}
	return nil
}

// replaceSecret writes a secret, and overwrites the earlier file, which would stay readable in the free blocks of the
// disk. Some file systems and disks keep its blocks nevertheless.
func (d Dir) replaceSecret(name string, plain []byte) error {
	// The old file is opened first, because the save takes its name away.
	var old disk.File
	if runtime.GOOS != "windows" { // which does not rename over an open file
		old, _ = disk.OpenFile(filepath.Join(d.Path, name), os.O_WRONLY)
	}
	if old != nil {
		defer old.Close()
	}

	if err := d.saveSecret(name, plain); err != nil || old == nil {
		return err
	}

	size, err := old.Size()
	if err == nil {
		err = old.WriteAll(0, make([]byte, size))
	}
	if err == nil {
		if err = old.Sync(); errors.Is(err, fault.NotExist) { // it is synced, but has no name
			err = nil
		}
	}
	return fault.WrapKind("overwrite "+name, fault.Other, err)
}

// saveSecret writes a secret, locked or plain as d says.
func (d Dir) saveSecret(name string, plain []byte) error {
	if !d.Lock.IsZero() {
		plain = pem.EncodeToMemory(&pem.Block{Type: pemLocked, Bytes: d.Lock.Seal(name, plain)})
	}
	return disk.Replace(d.Path, name, plain)
}

// readSecret returns the plain contents of a secret, whether it is locked or not.
func (d Dir) readSecret(name string) ([]byte, error) {
	raw, err := readFile(d.Path, name)
	if err != nil {
		return nil, err
	}

	sealed := lockedBytes(raw)
	switch {
	case sealed == nil:
		return raw, nil
	case d.Lock.IsZero():
		return nil, fault.Advise(fault.New("load identity", fault.Refused, "%s is locked", filepath.Join(d.Path, name)),
			"dfsd up --unlock")
	}

	plain, err := d.Lock.Open(name, sealed)
	if err != nil {
		return nil, corruptError(d.Path, name, err)
	}
	return plain, nil
}

// ensureDir creates the directory if necessary, and checks that it is private.
func (d Dir) ensureDir() error {
	if err := disk.MkdirAll(d.Path); err != nil {
		return fault.WrapKind("identity", fault.Other, err)
	}
	return checkPrivate(d.Path)
}
