package badger

import (
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	_ "unsafe" // for go:linkname

	bdg "github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"

	"dfs/blockstore/disk"
)

// On Windows badger does not sync the tables that it writes. There the store does that, at the moment when badger
// wants to sync their record in the manifest. See DESIGN.md.

// syncManifest is badger's own variable. Badger calls it after each record, one call at a time. Only afterwards does it
// use the record's tables, or delete those that they replace.
//
//go:linkname syncManifest github.com/dgraph-io/badger/v4.syncFunc
var syncManifest func(manifest *os.File) error

func init() {
	if syncTable != nil {
		syncManifest = syncTablesFirst
	}
}

// syncTablesFirst syncs the tables that the manifest's last record creates, their names, and then the manifest.
func syncTablesFirst(manifest *os.File) error {
	b, err := io.ReadAll(io.NewSectionReader(manifest, int64(len(manifestMagic)), math.MaxInt32))
	if err != nil {
		return err
	}

	var last []byte
	for len(b) >= recordHeader && int64(binary.BigEndian.Uint32(b)) <= int64(len(b)-recordHeader) {
		n := recordHeader + int(binary.BigEndian.Uint32(b))
		last = b[recordHeader:n]
		b = b[n:]
	}

	dir := filepath.Dir(manifest.Name())
	created, _ := parseChangeSet(last)
	for _, id := range created {
		if err := syncTable(table.NewFilename(id, dir)); err != nil {
			return err
		}
	}
	if err := disk.Dir(dir).Sync(); err != nil {
		return err
	}
	return manifest.Sync()
}

// syncLastRecord makes up for a syncTablesFirst that a kill has cut short. The database must be closed and verified.
func syncLastRecord(dir string) error {
	if syncTable == nil {
		return nil
	}
	manifest, err := os.OpenFile(filepath.Join(dir, bdg.ManifestFilename), os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // a new database
	}
	if err != nil {
		return err
	}
	return errors.Join(syncTablesFirst(manifest), manifest.Close())
}
