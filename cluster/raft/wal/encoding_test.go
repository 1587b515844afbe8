package wal

import (
	"testing"

	"dfs/net/wire/wiretest"
)

// A head contains a HardState and a Conf, in the same encoding as their own records.
func TestHeadKeepsItsEncoding(t *testing.T) {
	head := segmentHead{
		seq:   2,
		base:  LogPosition{Index: 300, Term: 4},
		reset: true,
		hard:  HardState{Term: 5, Vote: 6, Commit: 7},
		conf:  Conf{Index: 8, Data: []byte("conf")},
	}

	wiretest.CheckEncoding(t, "head", head, func(h segmentHead) []byte { return h.appendTo(nil) }, readHead)
}
