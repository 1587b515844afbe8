//go:build linux

package home

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing/synctest"

	"golang.org/x/sys/unix"
)

func (m *Machine) disk() string { return filepath.Join(m.dir, "disk") }

// UnplugDisk takes the further disk away.
func (m *Machine) UnplugDisk() (plugIn func()) {
	m.home.Logf("the further disk of %s vanishes", m)
	m.home.Must(os.Rename(m.disk(), m.disk()+".away"))
	return func() {
		m.home.Logf("the further disk of %s is back", m)
		m.home.Must(os.Rename(m.disk()+".away", m.disk()))
	}
}

// Layout of a record, see blockstore/segment. A checksum for each block follows the header.
const (
	recordMagic = "dfs["
	recordID    = 48
	recordCount = 100
	recordSums  = 128
)

// Rot inverts a bit in the first block of an extent, which is named as by dfsctl where. It reports whether the machine
// has the extent.
func (m *Machine) Rot(extent string) (found bool) {
	id, err := hex.DecodeString(extent)
	m.home.Must(err)
	synctest.Wait()
	m.home.Must(filepath.WalkDir(m.dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".seg" {
			return err
		}
		segment, err := os.ReadFile(path)
		at := bytes.Index(segment, id) - recordID
		if at < 0 || !bytes.HasPrefix(segment[at:], []byte(recordMagic)) {
			return err
		}
		m.home.Logf("extent %s rots on %s", extent, m)
		found = true
		segment[at+recordSums+4*int(binary.LittleEndian.Uint32(segment[at+recordCount:]))+100] ^= 1
		return os.WriteFile(path, segment, 0)
	}))
	return found
}

// Backup is a copy of all disks of a machine.
type Backup struct{ dir string }

// Backup copies the machine's disks at one moment, like a snapshot of a virtual machine.
func (m *Machine) Backup() Backup {
	dir, err := os.MkdirTemp(m.home.dir, "backup")
	m.home.Must(err)
	synctest.Wait() // no goroutine runs until this one waits
	m.home.Must(filepath.WalkDir(m.dir, func(from string, e fs.DirEntry, err error) error {
		switch to := dir + strings.TrimPrefix(from, m.dir); {
		case err != nil:
			return err
		case e.IsDir():
			return os.MkdirAll(to, 0o700)
		default:
			return copySparse(from, to)
		}
	}))
	return Backup{dir}
}

// Restore replaces the disks of a machine that is off. It uses the backup up.
func (m *Machine) Restore(b Backup) {
	m.home.Must(errors.Join(os.RemoveAll(m.dir), os.Rename(b.dir, m.dir)))
}

// copySparse copies a file without its holes, which are most of the files of a state and a log.
func copySparse(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer out.Close()
	for start, end := int64(0), int64(0); err == nil; {
		if start, err = in.Seek(end, unix.SEEK_DATA); err == nil {
			end, err = in.Seek(start, unix.SEEK_HOLE)
		}
		if err == nil {
			_, err = io.Copy(io.NewOffsetWriter(out, start), io.NewSectionReader(in, start, end-start))
		}
	}
	if !errors.Is(err, unix.ENXIO) { // which says that no data follows
		return err
	}
	size, err := in.Seek(0, io.SeekEnd)
	return errors.Join(err, out.Truncate(size))
}
