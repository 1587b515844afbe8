package wal

import (
	"errors"
	"io/fs"

	"dfs/blockstore/disk"
	"dfs/net/fault"
)

// Verify reads all segments of the log in d from the disk, and checks every synced record. The log may be open.
// Verify returns fault.Corrupt when a record is damaged.
func Verify(d disk.Disk) error {
	names, err := segmentNames(d)
	for i, name := range names {
		if err != nil {
			break
		}
		// A segment may look damaged for a moment while it is written. A segment that is being deleted may be
		// missing.
		for range 3 {
			if err = verifySegment(d, name, i == len(names)-1); !errors.Is(err, fault.Corrupt) {
				break
			}
		}
	}
	return fault.Wrap("log verify", err)
}

// verifySegment returns fault.Corrupt if a synced record of one segment is damaged. A segment that was deleted
// meanwhile passes.
func verifySegment(d disk.Disk, name string, newest bool) error {
	b, seq, err := readSegment(d, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	records, end := scanRecords(b, seq)

	// Only the newest segment can be torn. Any other was synced whole, so it has its head, and only zeros after its
	// records.
	if provesDamage(b, seq, end) || (!newest && (len(records) == 0 || !isAllZeros(b[end:]))) {
		return fault.New("log read", fault.Corrupt, "segment %d at %d", seq, end)
	}
	return nil
}
