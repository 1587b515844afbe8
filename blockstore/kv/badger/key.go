package badger

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"strconv"

	bdg "github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"

	"dfs/blockstore/disk"
	"dfs/net/fault"
)

// A badger database is encrypted from its first file or never. So an old store is copied into an encrypted generation.
// DESIGN.md gives the reasons.

// Badger's file with the keys of a database. It begins with a nonce, and a text that is encrypted like those keys.
const (
	registryNonce = 16
	registryText  = "Hello Badger"
)

// isEncrypted reports whether the database in dir is encrypted. A new one is encrypted if that is wanted.
func (opts *Options) isEncrypted(dir string) (bool, error) {
	if opts.Key == nil {
		return false, nil
	}
	f, err := os.Open(filepath.Join(dir, bdg.KeyRegistryFileName))
	if errors.Is(err, os.ErrNotExist) {
		return opts.wantsKey(), nil
	}
	if err != nil {
		return false, fault.WrapKind("kv open", kindOf(err), err)
	}
	defer f.Close()
	b := make([]byte, registryNonce+len(registryText))
	if _, err := f.ReadAt(b, 0); errors.Is(err, io.EOF) {
		return false, fault.Wrap("kv open", corruptError(f.Name()+" is cut short"))
	} else if err != nil {
		return false, fault.WrapKind("kv open", kindOf(err), err)
	}
	return string(b[registryNonce:]) != registryText, nil
}

func (opts *Options) wantsKey() bool { return opts.Key != nil && opts.Encrypt != nil && opts.Encrypt() }

const keyName = "KEY"

// keyFile records which key encrypts the store. Badger does not tell another key from a damaged file.
func (s *Store) keyFile() string { return filepath.Join(s.dir, keyName) }

func (s *Store) writeKeyMark() error {
	mark := keyMarkOf(*s.options.Key)
	if stored, err := os.ReadFile(s.keyFile()); err == nil && bytes.Equal(stored, mark) {
		return nil
	}
	return fault.Wrap("kv open", disk.Replace(s.dir, keyName, mark))
}

// hasOtherKey reports whether the store is encrypted with another key. A damaged mark proves nothing.
func (s *Store) hasOtherKey() bool {
	stored, err := os.ReadFile(s.keyFile())
	return err == nil && len(stored) == markBytes &&
		bytes.Equal(stored, appendChecksum(stored[:markBytes-crc32.Size])) &&
		!bytes.Equal(stored, keyMarkOf(*s.options.Key))
}

const markBytes = 8 + crc32.Size

// keyMarkOf returns the beginning of the key's hash, and a checksum.
func keyMarkOf(key [32]byte) []byte {
	h := sha256.Sum256(append([]byte("dfs mark of a key"), key[:]...))
	return appendChecksum(h[:markBytes-crc32.Size])
}

func appendChecksum(b []byte) []byte {
	sum := crc32.ChecksumIEEE(b)
	return append(bytes.Clone(b), byte(sum>>24), byte(sum>>16), byte(sum>>8), byte(sum))
}

// encryptPlainDB copies the plain database in dir into an encrypted one, and returns that one's directory. If there is
// no room, the store stays plain until the next start.
func (s *Store) encryptPlainDB(dir string) (string, error) {
	old, err := openRefCountedDB(dir, s.options, false)
	if err != nil {
		return "", err
	}
	next, err := s.copyEncrypted(old, old.db.MaxVersion())
	if cerr := old.close(); cerr != nil {
		return "", fault.Wrap("kv close", cerr)
	}
	if err != nil {
		s.options.Log.Warn("kv: the store stays unencrypted until the next start", "dir", s.dir, "err", err)
		return dir, nil
	}
	return next, fault.Wrap("kv open", os.RemoveAll(dir))
}

// encryptMax is the size of a store that Encrypt copies in about a second.
const encryptMax = 128 << 20

// Encrypt copies a plain store into an encrypted one while it is used. Commits wait for that; readers do not. It
// returns fault.TooBig for a large store, which must be opened anew. After any error the store is as before.
func (s *Store) Encrypt() error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	s.mu.Lock()
	// r keeps the generation open
	r := s.readerLocked(s.newest)
	floor := s.floor
	writeErr := s.writeErrLocked(s.generation)
	s.mu.Unlock()
	defer r.Close()

	switch {
	case r.gen == nil:
		return r.checkUsable()
	case writeErr != nil:
		return writeErr
	case r.gen.encrypted || !s.options.wantsKey():
		return nil
	}
	if size := r.gen.size(); size > encryptMax {
		return fault.New("kv encrypt", fault.TooBig, "the store has %d MiB, and is encrypted at the next start",
			size>>20)
	}

	dir, err := s.copyEncrypted(r.gen, min(floor, r.version))
	if err != nil {
		return err
	}

	next, err := openRefCountedDB(dir, s.options, true)
	if err == nil {
		err = s.writeKeyMark()
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(dir))
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.generation
	if old != r.gen { // closed or wiped meanwhile
		return errors.Join(next.close(), os.RemoveAll(dir))
	}
	next.copiedFromDir = old.dir
	old.removeOnClose = true
	s.generation = next
	s.durable = s.newest
	return s.releaseLocked(old)
}

// copyEncrypted copies a generation into the next one, which is encrypted, and returns that one's directory. Versions
// below floor are left out, as SetFloor allows. A crash leaves the whole copy or none.
func (s *Store) copyEncrypted(old *refCountedDB, floor uint64) (string, error) {
	n, err := strconv.Atoi(filepath.Base(old.dir))
	if err != nil {
		return "", fault.Wrap("kv encrypt", err)
	}

	next := s.generationDir(n + 1)
	tmpDir := next + ".new"
	err = os.RemoveAll(tmpDir)
	if err == nil {
		err = s.options.checkSpace(old.size())
	}
	if err == nil {
		err = s.copyTo(tmpDir, old, floor)
	}
	if err == nil {
		err = disk.Dir(tmpDir).Sync()
	}
	if err == nil {
		err = errors.Join(disk.Rename(tmpDir, next), disk.Dir(s.dir).Sync())
	}
	if err != nil {
		return "", errors.Join(fault.Wrap("kv encrypt", err), os.RemoveAll(tmpDir))
	}

	s.options.Log.Info("kv: the store is encrypted now", "dir", s.dir)
	return next, nil
}

func (s *Store) copyTo(dir string, from *refCountedDB, floor uint64) error {
	to, err := openWith(dir, s.options, true, func(b *bdg.Options) {
		b.TableSizeMultiplier = 1 // otherwise the copy would need memory for tables of 64 MiB
	})
	if err != nil {
		return err
	}

	if newest := from.db.MaxVersion(); newest > 0 {
		w := to.db.NewStreamWriter()
		if err = w.Prepare(); err == nil {
			stream := from.db.NewStreamAt(newest)
			stream.NumGo = 1
			stream.Send = w.Write
			stream.KeyToList = func(key []byte, it *bdg.Iterator) (*pb.KVList, error) {
				return visibleVersions(key, it, floor)
			}
			err = stream.Orchestrate(context.Background())
		}
		if err == nil {
			err = w.Flush()
		} else {
			w.Cancel()
		}
	}
	return errors.Join(err, to.close())
}

// bitDelete is badger's mark of an entry that deletes its key.
const bitDelete = 1

// visibleVersions returns the versions of a key that a reader may see from floor on, the newest first.
func visibleVersions(key []byte, it *bdg.Iterator, floor uint64) (*pb.KVList, error) {
	list := &pb.KVList{}
	for ; it.Valid() && bytes.Equal(it.Item().Key(), key); it.Next() {
		item := it.Item()
		pair := &pb.KV{Key: key, Version: item.Version()}
		if item.IsDeletedOrExpired() {
			pair.Meta = []byte{bitDelete}
		} else {
			value, err := item.ValueCopy(nil)
			if err != nil {
				return nil, err
			}
			pair.Value = value
		}
		last := item.Version() <= floor

		// No older version is copied, so a delete at or below the floor has nothing left to hide.
		if !last || pair.Meta == nil {
			list.Kv = append(list.Kv, pair)
		}
		if last {
			break
		}
	}
	return list, nil
}
