//go:build linux

package home

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing/synctest"

	"dfs/blockstore/disk/disktest"
	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
)

func (m *Machine) extraDiskDir() string { return filepath.Join(m.dir, "disk") }

// UnplugDisk takes the extra disk away.
func (m *Machine) UnplugDisk() (plugIn func()) {
	m.home.Logf("the further disk of %s vanishes", m)
	m.home.Must(os.Rename(m.extraDiskDir(), m.extraDiskDir()+".away"))
	return func() {
		m.home.Logf("the further disk of %s is back", m)
		m.home.Must(os.Rename(m.extraDiskDir()+".away", m.extraDiskDir()))
	}
}

// RemoveDisk repeats dfsctl disk remove until the machine has no extra disk.
func (m *Machine) RemoveDisk() {
	m.home.Logf("the further disk of %s is removed", m)
	m.Disk = 0
	m.home.Await("the disk is removed", func() error {
		return m.Ctl(func(ctx context.Context, n *node.Node) error {
			if s, err := n.Status(ctx); err != nil || len(s.Self.Disks) == 1 {
				return err
			}
			disk, err := n.RemoveDisk(ctx, admin.DiskAsk{Path: m.extraDiskDir()})
			return errors.Join(err, fmt.Errorf("%s %s", disk.State, disk.Problem))
		})
	})
}

// Layout of a record, see blockstore/segment. Its runs and a checksum for each block follow the header.
const (
	recordMagic        = "dfs["
	recordIDOffset     = 48
	recordBlocksOffset = 100
	recordRunsOffset   = 104
	recordHeaderBytes  = 128
	recordAlign        = 64
)

// CorruptExtent changes a byte in the first block of an extent, which is named as by dfsctl where. It reports whether
// the machine has the extent.
func (m *Machine) CorruptExtent(extent string) (found bool) {
	id, err := hex.DecodeString(extent)
	m.home.Must(err)
	synctest.Wait()

	m.home.Must(filepath.WalkDir(m.dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".seg" {
			return err
		}
		segment, err := os.ReadFile(path)
		if err != nil || !corruptRecord(segment, id) {
			return err
		}
		m.home.Logf("extent %s rots on %s", extent, m)
		found = true
		return os.WriteFile(path, segment, 0)
	}))
	return found
}

func corruptRecord(segment, id []byte) (found bool) {
	for record := segment; len(record) > recordHeaderBytes; record = record[recordAlign:] {
		if !bytes.HasPrefix(record, []byte(recordMagic)) || !bytes.HasPrefix(record[recordIDOffset:], id) {
			continue
		}
		runs := binary.LittleEndian.Uint32(record[recordRunsOffset:])
		if blocks := binary.LittleEndian.Uint32(record[recordBlocksOffset:]); blocks > 0 {
			record[recordHeaderBytes+8*runs+4*blocks+100]++
			found = true
		}
	}
	return found
}

// DiskImage is a copy of all disks of a machine.
type DiskImage struct {
	dir      string
	rebooted bool // the page cache is lost
}

// Backup copies the machine's disks at one moment, like a snapshot of a virtual machine.
func (m *Machine) Backup() DiskImage {
	synctest.Wait() // no goroutine runs until this one waits
	return DiskImage{dir: m.copyDisks(1)}
}

// copyDisks may run in a goroutine of the daemon, which Failf must not end.
func (m *Machine) copyDisks(survivalShare float64) (dir string) {
	dir, err := os.MkdirTemp(m.home.dir, "backup")
	if err == nil {
		err = m.disks.CopyCrashState(dir, disktest.SurvivalOdds{Share: survivalShare, Rand: m.rng})
	}
	if err != nil {
		m.home.t.Error(err)
	}
	return dir
}

// Restore replaces the disks of a machine that is off. It uses the backup up.
func (m *Machine) Restore(image DiskImage) {
	m.home.Must(errors.Join(os.RemoveAll(m.dir), os.Rename(image.dir, m.dir)))
	m.disks.MakeDurable()
	if image.rebooted {
		m.disks.Reboot()
		m.boots.Add(1)
	}
}

// RemoveAside deletes the files that dfsctl cluster rejoin has moved aside.
func (m *Machine) RemoveAside() { m.home.Must(os.RemoveAll(filepath.Join(m.dir, "data", "aside"))) }
