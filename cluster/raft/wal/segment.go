package wal

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"strings"

	"dfs/blockstore/disk"
	"dfs/net/fault"
)

// segmentName returns the file name of the segment seq. Names sort like their numbers.
func segmentName(seq uint64) string { return fmt.Sprintf("%016x.log", seq) }

// parseSegmentName returns the number of a segment. It returns fault.Invalid for a foreign file.
func parseSegmentName(name string) (uint64, error) {
	var seq uint64
	for _, c := range strings.TrimSuffix(name, ".log") {
		d := strings.IndexRune("0123456789abcdef", c)
		if d < 0 || seq >= 1<<60 {
			return 0, fault.Advise(fault.New("log read", fault.Invalid, "%q is not a file of the log", name),
				"move it out of the log's directory")
		}
		seq = seq<<4 | uint64(d)
	}
	return seq, nil
}

// segmentNames returns the file names of the segments in d, oldest first.
func segmentNames(d disk.Disk) ([]string, error) {
	names, err := d.Names()
	names = slices.DeleteFunc(names, func(n string) bool { return !strings.HasSuffix(n, ".log") })
	slices.Sort(names)
	return names, err
}

// readSegment returns the contents and the number of a segment.
func readSegment(d disk.Disk, name string) (b []byte, seq uint64, err error) {
	if seq, err = parseSegmentName(name); err != nil {
		return nil, 0, err
	}
	f, err := d.Open(name, false)
	if err != nil {
		return nil, 0, err
	}
	defer f.Close()
	b, err = readUpTo(f, 1<<62)
	return b, seq, err
}

// readUpTo returns the contents of a file, but at most the first limit bytes.
func readUpTo(f disk.File, limit int64) ([]byte, error) {
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	b := make([]byte, min(size, limit))
	if n, err := f.ReadAt(b, 0); err != nil && (err != io.EOF || n < len(b)) {
		return nil, err
	}
	return b, nil
}

// locatedRecord is a record with its offset in its segment.
type locatedRecord struct {
	record
	off int64
}

// scanRecords returns the valid records from the start of the segment b, and the offset at which they end. The first
// record must be a head, and no other may be.
func scanRecords(b []byte, seq uint64) (records []locatedRecord, end int64) {
	for {
		rec, ok := parseRecord(b[end:], recordPosition{seq, end})
		if !ok || (end == 0) != (rec.kind == kindHead) {
			return records, end
		}
		records = append(records, locatedRecord{rec, end})
		end += rec.size
	}
}

// provesDamage reports whether the invalid bytes at end are damage and not a torn tail: a later, valid record says that
// they had been synced.
func provesDamage(b []byte, seq uint64, end int64) bool {
	if isAllZeros(b[end:]) { // the usual case, and much faster than the search
		return false
	}
	for off := end; off+headerBytes <= int64(len(b)); off += align {
		if binary.LittleEndian.Uint64(b[off:]) == 0 {
			continue
		}
		if rec, ok := parseRecord(b[off:], recordPosition{seq, off}); ok && rec.syncedOffset > end {
			return true
		}
	}
	return false
}

func isAllZeros(b []byte) bool { return bytes.Count(b, []byte{0}) == len(b) }
