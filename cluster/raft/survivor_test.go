package raft

import (
	"testing"
	"time"

	"dfs/blockstore/disk"
	"dfs/cluster/raft/wal"
	"dfs/net/cluster"
)

// A log that was compacted since the survivor's last entry no longer has all the changes that the survivor lacked.
func TestEntriesBeyondEpochAreCountedAfterCompaction(t *testing.T) {
	for _, c := range []struct {
		name       string
		base, last uint64
		entries    uint64
		more       bool
	}{
		{"from the beginning", 0, 9, 4, false},
		{"up to a common entry", 5, 9, 4, false},
		{"beyond the common entries", 7, 9, 2, true},
		{"everything", 9, 9, 0, true},
		{"nothing to tell", 0, 5, 0, false},
	} {
		log, err := wal.Open(disk.Dir(t.TempDir()), "test", wal.Options{})
		if err != nil {
			t.Fatal(err)
		}

		batch := wal.Batch{Hard: &wal.HardState{Term: 2}}
		if c.base > 0 {
			batch.Base = &wal.LogPosition{Index: c.base, Term: 2}
			batch.Conf = &wal.Conf{Index: c.base, Data: []byte{1}}
			batch.Hard.Commit = c.base
		}
		if err := log.Save(batch); err != nil {
			t.Fatal(err)
		}
		for i := c.base + 1; i <= c.last; i++ {
			data := appendProposals(nil, []Proposal{{Session: 1, Seq: i, Low: i, Time: 7, Body: []byte{1}}})
			if err := log.Save(wal.Batch{Entries: []wal.Entry{{Index: i, Term: 2, Data: data}}}); err != nil {
				t.Fatal(err)
			}
		}

		entries, more, since := entriesBeyond(log, cluster.Epoch{Index: 5, Term: 2})
		if entries != c.entries || more != c.more || since.IsZero() != (entries == 0) || (entries > 0 && !since.Equal(
			time.Unix(0, 7))) {
			t.Errorf("%s: %d entries, more %v, since %v", c.name, entries, more, since)
		}

		if err := log.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
