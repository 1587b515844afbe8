package recovery

import (
	"strings"
	"testing"
	"unicode"

	"dfs/blockstore/kv/mem"
	"dfs/cluster/level"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/net/cluster"
)

// parseHistory returns a peer's history and its handshake. text has a letter for each entry:
// "applied/committed/logged". The letter l begins a chapter. Capitals are entries of a later term. A compacted log
// lacks the applied entries.
func parseHistory(t *testing.T, text string, compacted bool) (*ownHistory, logHistoryHandshake) {
	m, err := state.New(mem.New(), state.Options{})
	if err != nil {
		t.Fatal(err)
	}

	log := map[uint64]raft.EntryID{}
	index := uint64(0)
	var committed [][]raft.Proposal
	for part, letters := range strings.Split(text, "/") {
		for _, c := range letters {
			index++
			proposals := []raft.Proposal{{Session: 1, Seq: index, Time: int64(c)}}
			term := uint64(1)
			if c == 'l' {
				proposals[0].Body = state.Encode(state.RaiseFormatLevel{Level: level.Homes})
			} else if unicode.IsUpper(c) {
				term++
			}

			if part > 0 || !compacted {
				log[index] = raft.EntryID{Index: index, Term: term, Fingerprint: raft.Fingerprint(proposals)}
			}
			if part == 1 {
				committed = append(committed, proposals)
			} else if part == 0 {
				if _, err := m.Apply(index, proposals); err != nil {
					t.Fatal(err)
				}
			}
		}
	}

	h := &ownHistory{machine: m, entryIDAt: func(i uint64) raft.EntryID { return log[i] }}
	if err := h.addUnapplied(func(yield func(uint64, []raft.Proposal)) error {
		for i, proposals := range committed {
			yield(m.Applied()+uint64(i)+1, proposals)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}

	tip, err := h.tip()
	if err != nil {
		t.Fatal(err)
	}
	return h, logHistoryHandshake{tip: tip, lastEntry: log[index]}
}

func TestHistoryComparisonDetectsDivergence(t *testing.T) {
	for _, c := range []struct {
		name, own, other string
		compacted        bool
		want             historyRelation
	}{
		{"equal", "lab", "lab", false, historyContained},
		{"behind", "lablcd", "la", false, historyContained},
		{"behind the log", "lablcd", "la", true, historyContained},
		{"new", "lab", "", false, historyContained},
		{"ahead", "la", "lablcd", false, historyAhead},
		{"behind entries that are not replayed yet", "la/blcld", "lablc", true, historyContained},
		{"behind a state that is rebuilt from the log", "/lablc", "la", false, historyContained},
		{"uncommitted entries of a deposed leader there", "laBC", "la//xy", false, historyContained},
		{"uncommitted entries of a deposed leader here", "la//xy", "laB", false, historyAhead},
		{"a restarted voter", "lalxyz", "lab", true, historyDiffers},
		{"the difference is not replayed there", "lalxyz", "la/b", true, historyDiffers},
		{"the difference is not replayed here", "la/bcD", "lalX", true, historyDiffers},
		{"a difference inside a chapter", "laxyz", "laB", false, historyDiffers},
		{"a term was used twice", "laxy", "la//b", false, historyDiffers},
	} {
		own, _ := parseHistory(t, c.own, c.compacted)
		_, handshake := parseHistory(t, c.other, c.compacted)
		if got, err := own.compare(handshake); err != nil || got != c.want {
			t.Errorf("%s: standing %d, %v; want %d", c.name, got, err, c.want)
		}
	}
}

// The installation of a snapshot empties the state. Its missing chapters prove nothing.
func TestEmptiedStateReportsNoDivergence(t *testing.T) {
	own, _ := parseHistory(t, "lalb/c", false)
	empty, _ := parseHistory(t, "", false)
	own.machine = empty.machine
	_, handshake := parseHistory(t, "la", false)
	if got, err := own.compare(handshake); err != nil || got == historyDiffers {
		t.Errorf("standing %d, %v", got, err)
	}
}

func TestPeerStopsIfMajorityOfVotersDiverges(t *testing.T) {
	peerIDs := func(names string) (list []cluster.PeerID) {
		for _, c := range []byte(names) {
			list = append(list, cluster.PeerID{c})
		}
		return list
	}

	for _, c := range []struct {
		voters, diverged string
		want             bool
	}{
		{"a", "", false}, {"a", "b", true}, {"a", "a", true}, {"", "a", false},
		{"abc", "c", false}, {"abc", "cde", false}, {"abc", "bc", true}, {"abcde", "de", false}, {"abcde", "cde", true},
	} {
		if got := mustStop(peerIDs(c.voters), peerIDs(c.diverged)); got != c.want {
			t.Errorf("voters %q, different %q: %v", c.voters, c.diverged, got)
		}
	}
}

func TestMajorityKeepsRunningWhenVotersChange(t *testing.T) {
	a, b, c := cluster.PeerID{1}, cluster.PeerID{2}, cluster.PeerID{3}
	type ids = []cluster.PeerID
	var minority divergedMinorityAdmins
	for i, step := range []struct {
		voters, diverged ids
		stop             bool
	}{
		{ids{a, b, c}, ids{c}, false},
		{ids{a, b}, ids{c}, false}, // c rejoins
		{ids{a, b, c}, ids{b, c}, true},
		{ids{a}, nil, false},
		{nil, ids{c}, false},
		{ids{a}, ids{c}, true}, // a new difference
	} {
		if got := minority.mustStop(step.voters, step.diverged); got != step.stop {
			t.Errorf("step %d: stops: %v", i, got)
		}
	}
}
