package badger

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"runtime"

	bdg "github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
	"golang.org/x/sync/errgroup"

	"dfs/net/fault"
)

// Verify reads every table from disk and checks its sums; scrub calls it. After fault.Corrupt the store should be
// closed, put aside and rebuilt.
func (s *Store) Verify() error {
	r := s.At(0) // keeps the generation open
	defer r.Close()
	gen := r.(*snapshotReader).gen
	if gen == nil {
		return fault.New("kv verify", fault.Closed, "%s", s.dir)
	}
	if err := gen.log.compactions.check(); err != nil {
		return fault.WrapKind("kv verify "+gen.dir, kindOf(err), err)
	}
	if err := verifyOpen(gen.db.Opts()); err != nil {
		return fault.WrapKind("kv verify "+gen.dir, kindOf(err), err)
	}
	return nil
}

// verifyOpen checks the tables that the manifest names. The directory may hold others, which are being written or
// removed. It does not ask badger for the list, because badger then parses each table's index, and panics on rot.
func verifyOpen(opts bdg.Options) error {
	catalog, err := readCatalog(opts)
	if err != nil {
		return err
	}
	for id := range catalog.tables {
		failure := catalog.verify(id)
		if failure == nil {
			continue
		}
		current, err := readCatalog(opts)
		if err != nil {
			return err
		}
		if _, named := current.tables[id]; named { // or else it was compacted away meanwhile
			return failure
		}
	}
	return nil
}

// corruptError returns the error for damage that a check has proved in bytes which were read without an error.
func corruptError(detail string) error { return fault.New("check", fault.Corrupt, "%s", detail) }

// recoverAsError turns a panic into an error. It cannot catch the panics of badger's own goroutines.
func recoverAsError(op string, err *error) {
	if r := recover(); r != nil {
		cause := fmt.Errorf("%v", r)
		*err = fault.WrapKind(op, kindOf(cause), cause)
	}
}

// verifyClosed checks a database before badger opens it. Badger uses lengths and offsets from its files before it
// checks their sums, so damage could end the process at every start.
func verifyClosed(opts bdg.Options) (*tableCatalog, error) {
	if _, err := os.Lstat(filepath.Join(opts.Dir, lostTableFile)); !errors.Is(err, fs.ErrNotExist) {
		return nil, cmp.Or(err, errTableLost)
	}
	catalog, err := readCatalog(opts)
	if err != nil {
		return nil, err
	}
	var checks errgroup.Group
	checks.SetLimit(runtime.GOMAXPROCS(0))
	for id := range catalog.tables {
		checks.Go(func() error { return catalog.verify(id) })
	}
	return catalog, checks.Wait()
}

// tableCatalog is the content of a database's manifest and key registry.
type tableCatalog struct {
	dir          string
	encrypted    bool
	tables       map[uint64]bdg.TableManifest
	keys         *bdg.KeyRegistry
	manifestTorn bool // the manifest ends in half a record or in zeros, so it may have lost its newest tables
}

func readCatalog(opts bdg.Options) (c *tableCatalog, err error) {
	c = &tableCatalog{dir: opts.Dir, encrypted: len(opts.EncryptionKey) > 0}
	c.keys, err = readRegistry(opts)
	if err == nil {
		err = c.readManifest(opts)
	}
	return c, err
}

// key returns the key with a number, or nil in a plain database.
func (c *tableCatalog) key(id uint64) ([]byte, error) {
	k, err := c.keys.DataKey(id)
	if err != nil || c.encrypted != (k != nil) { // DataKey only looks into a map
		return nil, corruptError("its key is not in " + bdg.KeyRegistryFileName)
	}
	return k.GetData(), nil
}

// verify checks one table.
func (c *tableCatalog) verify(id uint64) error {
	t := c.tables[id]
	key, err := c.key(t.KeyID)
	if err == nil {
		err = verifyTable(table.NewFilename(id, c.dir), key, t.Compression)
	}
	return fault.Wrap(table.IDToFilename(id), err)
}

// recordHeader is the size of the length and the sum before each record of the manifest and of the key registry.
const recordHeader = 8

// readRegistry checks the records first, because badger allocates as much as a length says.
func readRegistry(opts bdg.Options) (*bdg.KeyRegistry, error) {
	const head = registryNonce + len(registryText)
	b, err := os.ReadFile(filepath.Join(opts.Dir, bdg.KeyRegistryFileName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err == nil && (len(b) < head || !hasWholeRecords(b[head:])) {
		return nil, corruptError(bdg.KeyRegistryFileName + " does not match its sums")
	}
	r, err := bdg.OpenKeyRegistry(bdg.KeyRegistryOptions{
		Dir:           opts.Dir,
		ReadOnly:      true,
		EncryptionKey: opts.EncryptionKey,
	})
	if errors.Is(err, bdg.ErrEncryptionKeyMismatch) { // Open tells another key from damage
		err = fault.WrapKind(bdg.KeyRegistryFileName, fault.Corrupt, err)
	}
	return r, err
}

// hasWholeRecords reports whether b consists of records that are not empty and match their sums.
func hasWholeRecords(b []byte) bool {
	for len(b) > 0 {
		if len(b) < recordHeader {
			return false
		}
		n := int64(binary.BigEndian.Uint32(b))
		sum := binary.BigEndian.Uint32(b[4:])
		rest := b[recordHeader:]
		if n == 0 || n > int64(len(rest)) || crc32.Checksum(rest[:n], y.CastagnoliCrcTable) != sum {
			return false
		}
		b = rest[n:]
	}
	return true
}

// manifestMagic begins a manifest: a name, and two version numbers.
const manifestMagic = "Bdgr\x00\x00\x00\x08"

// manifestError returns the reason why badger has refused a manifest: damage if the bytes show any, or else err.
func manifestError(name string, err error) error {
	b, rerr := os.ReadFile(name)
	if rerr != nil {
		return rerr
	}
	records, ok := bytes.CutPrefix(b, []byte(manifestMagic))
	if !ok || !hasWholeRecords(bytes.TrimPrefix(records, make([]byte, recordHeader))) { // the first may be empty
		return corruptError(bdg.ManifestFilename + " does not match its sums")
	}
	return err
}

// readManifest reads the list of tables. Badger deletes every table that the manifest does not name. So a manifest that
// is missing, or that only seems to end in a torn write, is an error.
func (c *tableCatalog) readManifest(opts bdg.Options) error {
	f, err := os.Open(filepath.Join(opts.Dir, bdg.ManifestFilename))
	if errors.Is(err, fs.ErrNotExist) {
		if tables, err := filesOf(opts.Dir, ".sst"); len(tables) == 0 {
			return err // a new database
		}
		return corruptError(bdg.ManifestFilename + " is missing")
	}
	if err != nil {
		return err
	}
	defer f.Close()

	manifest, end, err := bdg.ReplayManifestFile(f, 0, opts)
	if err != nil {
		return manifestError(f.Name(), err)
	}

	b, err := io.ReadAll(io.NewSectionReader(f, end-recordHeader, math.MaxInt32))
	if err != nil {
		return err
	}
	last := b[:recordHeader]
	rest := b[recordHeader:]
	if hasWrongLength(rest) {
		return corruptError("a record of " + bdg.ManifestFilename + " has a wrong length")
	}

	c.tables = manifest.Tables
	c.manifestTorn = len(rest) > 0 || (end > emptyManifestBytes && binary.BigEndian.Uint64(last) == 0)
	return nil
}

// emptyManifestBytes is the size of a new manifest: its magic number and an empty record.
const emptyManifestBytes = 8 + recordHeader

// hasWrongLength reports whether b begins with a whole record that is shorter than its header says.
func hasWrongLength(b []byte) bool {
	if len(b) < recordHeader {
		return false
	}
	length := binary.BigEndian.Uint32(b)
	want := binary.BigEndian.Uint32(b[4:])
	body := b[recordHeader:]
	var sum uint32
	for i := range body {
		if sum = crc32.Update(sum, y.CastagnoliCrcTable, body[i:i+1]); sum == want {
			return uint32(i+1) < length
		}
	}
	return false
}
