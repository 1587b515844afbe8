package wal

import (
	"dfs/blockstore/disk"
)

// PutAside moves the segments of the log in d, which must not be open, into a directory of disk.Quarantine, and returns
// that directory. The log is then empty and keeps its owner. If there was nothing to keep, the segments are deleted and
// the result is "".
func PutAside(d disk.Dir) (aside string, err error) {
	names, err := segmentNames(d)
	if err != nil {
		return "", disk.WrapError("log put aside", err)
	}
	r, err := Salvage(d, nil)
	if err != nil {
		return "", err
	}

	// The log has neither an entry nor a vote, and no damage that could hide one.
	if r.Last == 0 && r.Term == 0 && Verify(d) == nil {
		return "", Discard(d)
	}
	return disk.Quarantine(string(d), names...)
}

// RestartAfter makes the log in d begin after base, and returns the directory to which the old segments have moved. The
// log must not be open, and may be damaged. The new segment is on the disk before the old ones move, so after a crash
// the log opens, or RestartAfter can be repeated.
func RestartAfter(d disk.Dir, base LogPosition, hard HardState, conf Conf) (aside string, err error) {
	names, err := segmentNames(d)
	if err != nil {
		return "", disk.WrapError("log renew", err)
	}

	l := &Log{disk: d, opts: Options{SegmentBytes: restartSegmentBytes}, hard: hard, conf: conf}
	if n := len(names); n > 0 {
		seq, err := parseSegmentName(names[n-1])
		if err != nil {
			return "", err
		}
		l.segs = []*segment{{seq: seq}}
	}

	oldCount := len(l.segs)
	err = l.beginSegment(base, true, 0)
	for _, s := range l.segs[oldCount:] {
		s.file.Close()
	}
	if err != nil {
		return "", err
	}
	return disk.Quarantine(string(d), names...)
}

// restartSegmentBytes is the size of the segment that RestartAfter makes. Later segments have the size of the log's
// options.
const restartSegmentBytes = 256 << 10

// Discard deletes the segments of the log in d, which must not be open. The log is then empty and keeps its owner.
func Discard(d disk.Disk) error {
	names, err := segmentNames(d)
	for _, name := range names {
		if err == nil {
			err = d.Remove(name)
		}
	}
	if err == nil {
		err = d.Sync()
	}
	return disk.WrapError("log discard", err)
}
