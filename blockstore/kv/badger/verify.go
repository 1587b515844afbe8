package badger

import (
	"encoding/binary"
	"errors"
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

	"dfs/cluster/fault"
)

// Verify reads every table from disk and checks its sums; scrub calls it. After fault.Corrupt the store should be
// closed, discarded and rebuilt.
func (s *Store) Verify() error {
	r := s.At(0) // keeps the generation open
	defer r.Close()
	gen := r.(*reader).gen
	if gen == nil {
		return fault.New("kv verify", fault.Closed, "%s", s.dir)
	}
	tables := gen.tables()
	c, err := readCatalog(gen.db.Opts())
	if err != nil {
		return fault.Because("kv verify "+gen.dir, kindOf(err), err)
	}
	for id := range tables {
		// a table that is gone was compacted away meanwhile
		if err := c.verify(id); err != nil && gen.tables()[id] {
			return fault.Because("kv verify "+table.NewFilename(id, gen.dir), kindOf(err), err)
		}
	}
	return nil
}

// tables returns the numbers of the tables in badger's manifest. The directory may hold other tables, which are being
// written or removed.
func (gen *generation) tables() map[uint64]bool {
	ids := map[uint64]bool{}
	for _, t := range gen.db.Tables() {
		ids[t.ID] = true
	}
	return ids
}

// recoverAsCorrupt turns a panic into fault.Corrupt. It cannot catch the panics of badger's own goroutines.
func recoverAsCorrupt(op string, err *error) {
	if r := recover(); r != nil {
		*err = fault.New(op, fault.Corrupt, "%v", r)
	}
}

// verifyClosed checks a database before badger opens it. Badger uses lengths and offsets from its files before it
// checks their sums, so damage could end the process at every start.
func verifyClosed(o bdg.Options) (*catalog, error) {
	c, err := readCatalog(o)
	if err != nil {
		return nil, err
	}
	var checks errgroup.Group
	checks.SetLimit(runtime.GOMAXPROCS(0))
	for id := range c.tables {
		checks.Go(func() error { return c.verify(id) })
	}
	return c, checks.Wait()
}

// catalog is the content of a database's manifest and key registry.
type catalog struct {
	dir       string
	encrypted bool
	tables    map[uint64]bdg.TableManifest
	keys      *bdg.KeyRegistry
	torn      bool // the manifest ends in half a record or in zeros, so it may have lost its newest tables
}

func readCatalog(o bdg.Options) (c *catalog, err error) {
	c = &catalog{dir: o.Dir, encrypted: len(o.EncryptionKey) > 0}
	if c.keys, err = readRegistry(o); err == nil {
		err = c.readManifest(o)
	}
	return c, err
}

// key returns the key with a number, or nil in a plain database.
func (c *catalog) key(id uint64) ([]byte, error) {
	k, err := c.keys.DataKey(id)
	if err == nil && c.encrypted != (k != nil) {
		err = errors.New("plain and encrypted files are mixed")
	}
	return k.GetData(), err
}

// verify checks one table.
func (c *catalog) verify(id uint64) error {
	t, ok := c.tables[id]
	if !ok {
		return nil // compacted away meanwhile
	}
	key, err := c.key(t.KeyID)
	if err != nil {
		return err
	}
	return verifyTable(table.NewFilename(id, c.dir), key, t.Compression)
}

// recordHeader is the size of the length and the sum before each record of the manifest and of the key registry.
const recordHeader = 8

// readRegistry checks the lengths of the records first, because badger allocates as much as a length says.
func readRegistry(o bdg.Options) (*bdg.KeyRegistry, error) {
	b, err := os.ReadFile(filepath.Join(o.Dir, bdg.KeyRegistryFileName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for b = b[min(len(b), registryNonce+len(registryText)):]; len(b) > 0; {
		if len(b) < recordHeader || int64(binary.BigEndian.Uint32(b)) > int64(len(b)-recordHeader) {
			return nil, errors.New("a key is longer than the key registry")
		}
		b = b[recordHeader+binary.BigEndian.Uint32(b):]
	}
	return bdg.OpenKeyRegistry(bdg.KeyRegistryOptions{Dir: o.Dir, ReadOnly: true, EncryptionKey: o.EncryptionKey})
}

// readManifest reads the list of tables. Badger deletes every table that the manifest does not name. So a manifest that
// is missing, or that only seems to end in a torn write, is an error.
func (c *catalog) readManifest(o bdg.Options) error {
	f, err := os.Open(filepath.Join(o.Dir, bdg.ManifestFilename))
	if errors.Is(err, fs.ErrNotExist) {
		if tables, lerr := filesOf(o.Dir, ".sst"); len(tables) == 0 {
			return lerr // a new database
		}
	}
	if err != nil {
		return err
	}
	defer f.Close()
	manifest, end, err := bdg.ReplayManifestFile(f, 0, o)
	if err != nil {
		return err
	}
	b, err := io.ReadAll(io.NewSectionReader(f, end-recordHeader, math.MaxInt32))
	if err != nil {
		return err
	}
	last, rest := b[:recordHeader], b[recordHeader:]
	if wrongLength(rest) {
		return errors.New("a record of the manifest has a wrong length")
	}
	c.tables = manifest.Tables
	c.torn = len(rest) > 0 || end > emptyManifest && binary.BigEndian.Uint64(last) == 0
	return nil
}

// emptyManifest is the size of a new manifest: its magic number and an empty record.
const emptyManifest = 8 + recordHeader

// wrongLength reports whether b begins with a whole record that is shorter than its header says.
func wrongLength(b []byte) bool {
	if len(b) < recordHeader {
		return false
	}
	length, want, body := binary.BigEndian.Uint32(b), binary.BigEndian.Uint32(b[4:]), b[recordHeader:]
	var sum uint32
	for i := range body {
		if sum = crc32.Update(sum, y.CastagnoliCrcTable, body[i:i+1]); sum == want {
			return uint32(i+1) < length
		}
	}
	return false
}
