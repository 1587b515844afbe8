package badger

import (
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	bdg "github.com/dgraph-io/badger/v4"

	"dfs/blockstore/disk"
)

// If badger cannot create a table during a compaction, it loses the error and deletes the old tables all the same. So
// the store counts the tables that each compaction builds, and compares that with the manifest. See DESIGN.md.

// lostTableFile marks a database that has lost a table in a compaction.
const lostTableFile = "INCOMPLETE"

var errTableLost = corruptError("a compaction could not write a table, and has lost its keys")

// compactionTracker follows the compactions of one database through badger's log messages.
type compactionTracker struct {
	dir       string
	tableLost atomic.Bool

	mu      sync.Mutex
	running map[int]*runningCompaction // by compactor
	// tables built by each compaction that has succeeded and is not checked yet
	succeededTables []int
	// the same for those that have failed, before or after they changed the manifest
	failedTables   []int
	manifestTables []int       // tables created by each unchecked compaction in the manifest
	manifest       os.FileInfo // nil: not read yet
	manifestOffset int64       // up to which it was read
}

type runningCompaction struct {
	builtTables   int
	mayLackRecord bool // the manifest may not have a record of it
	done          chan struct{}
}

// handleLogMessage takes a message of badger. It is called by the goroutine that compacts.
func (c *compactionTracker) handleLogMessage(format string, args []any) {
	isTableBuilt := strings.HasPrefix(format, "[%d] LOG Compact. Added %d keys.")
	isDone := strings.HasPrefix(format, "[Compactor: %d] Compaction for level: %d DONE")
	if !isTableBuilt && !isDone && !strings.HasPrefix(format, "[Compactor: %d] LOG Compact FAILED") {
		return
	}

	id, _ := args[0].(int)
	c.mu.Lock()
	defer c.mu.Unlock()
	current := c.running[id]
	if isTableBuilt {
		if current == nil {
			current = &runningCompaction{
				mayLackRecord: c.readManifestLocked() != nil && c.manifest == nil,
				done:          make(chan struct{}),
			}
			c.running[id] = current
		}
		if keys, _ := args[1].(uint64); keys > 0 {
			current.builtTables++
		}
		return
	}

	if current == nil {
		return
	}
	delete(c.running, id)
	defer close(current.done)
	switch {
	case current.mayLackRecord:
		c.manifest = nil
	case isDone:
		c.succeededTables = append(c.succeededTables, current.builtTables)
	default:
		c.failedTables = append(c.failedTables, current.builtTables)
	}
	_ = c.checkLocked() // the next check makes up for it
}

// check waits for the compactions that run now, and returns errTableLost if any so far has lost a table.
func (c *compactionTracker) check() error {
	c.mu.Lock()
	running := slices.Collect(maps.Values(c.running))
	c.mu.Unlock()
	for _, current := range running {
		<-current.done
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.checkLocked()
}

func (c *compactionTracker) checkLocked() error {
	if c.tableLost.Load() {
		return errTableLost
	}
	if err := c.readManifestLocked(); err != nil {
		return err
	}

	consumeRecord := func(tables int) bool {
		i := slices.Index(c.manifestTables, tables)
		if i >= 0 {
			c.manifestTables = slices.Delete(c.manifestTables, i, i+1)
		}
		return i >= 0
	}

	// A compaction that succeeded must have a record with as many tables as it has built.
	c.succeededTables = slices.DeleteFunc(c.succeededTables, consumeRecord)
	lost := len(c.succeededTables) > 0
	if len(c.running) == 0 {
		for _, tables := range c.failedTables {
			consumeRecord(tables)
		}
		lost = lost || len(c.manifestTables) > 0
		c.failedTables = nil
	}

	if !lost {
		return nil
	}
	c.tableLost.Store(true)
	mark := filepath.Join(c.dir, lostTableFile)
	err := os.WriteFile(mark, nil, 0o600)
	if err != nil { // a rename needs neither room nor a descriptor, and that file has no data
		err = os.Rename(filepath.Join(c.dir, "DISCARD"), mark)
	}
	return errors.Join(errTableLost, err, disk.Dir(c.dir).Sync())
}

// readManifestLocked reads the new records of the manifest. A manifest that was rewritten tells nothing about the
// compactions that have begun before.
func (c *compactionTracker) readManifestLocked() error {
	f, err := os.Open(filepath.Join(c.dir, bdg.ManifestFilename))
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}

	offset := c.manifestOffset
	rewritten := c.manifest == nil || !os.SameFile(info, c.manifest) || info.Size() < c.manifestOffset
	if rewritten {
		offset = int64(len(manifestMagic))
	}
	b, err := io.ReadAll(io.NewSectionReader(f, offset, math.MaxInt32))
	if err != nil {
		return err
	}

	for len(b) >= recordHeader && int64(binary.BigEndian.Uint32(b)) <= int64(len(b)-recordHeader) {
		n := recordHeader + int(binary.BigEndian.Uint32(b))
		if created, deleted := parseChangeSet(b[recordHeader:n]); deleted > 0 {
			c.manifestTables = append(c.manifestTables, len(created))
		}
		b = b[n:]
		offset += int64(n)
	}

	c.manifest = info
	c.manifestOffset = offset
	if rewritten {
		c.succeededTables = nil
		c.failedTables = nil
		c.manifestTables = nil
		for _, current := range c.running {
			current.mayLackRecord = true
		}
	}
	return nil
}

// parseChangeSet returns the tables that a pb.ManifestChangeSet creates, and how many it deletes. Each change is a
// short message of numbers, which begins with the table's number. The operation follows, unless it is a creation.
func parseChangeSet(b []byte) (created []uint64, deleted int) {
	const deletion = "\x10\x01"
	for len(b) >= 3 && b[1] > 0 && 2+int(b[1]) <= len(b) {
		change := b[2 : 2+int(b[1])]
		if id, n := binary.Uvarint(change[1:]); n > 0 && strings.HasPrefix(string(change[1+n:]), deletion) {
			deleted++
		} else {
			created = append(created, id)
		}
		b = b[2+len(change):]
	}
	return created, deleted
}
