package raft

import (
	"encoding/binary"
	"hash/fnv"
)

// Fingerprint returns a hash of an entry's proposals. It tells apart two entries with the same term and index, which
// exist if a majority of the voters was restored from backups. The bodies are left out, because the random sessions and
// the times suffice.
func Fingerprint(ps []Proposal) uint64 {
	h := fnv.New64a()
	var b [8]byte
	for _, p := range ps {
		for _, n := range [...]uint64{p.Session, p.Seq, uint64(p.Time)} {
			binary.BigEndian.PutUint64(b[:], n)
			h.Write(b[:])
		}
	}
	return h.Sum64()
}

// EntryID identifies one entry of a log. The zero value is no entry.
type EntryID struct{ Index, Term, Fingerprint uint64 }

// EntryIDAt returns the EntryID of an entry, which need not be committed, or zero if the log cannot supply the entry.
// It may be called at any time.
func (g *Group) EntryIDAt(index uint64) EntryID {
	es, err := g.log.Entries(index, index+1, 0)
	if err != nil {
		return EntryID{}
	}
	e, err := decodeWAL(es[0])
	if err != nil {
		return EntryID{}
	}
	return EntryID{index, es[0].Term, Fingerprint(e.Proposals)}
}

// ForEachUnapplied calls fn for the committed entries with proposals that Run will replay. Call it before Run.
func (g *Group) ForEachUnapplied(fn func(index uint64, ps []Proposal)) error {
	if g.core == nil { // the state will be fetched
		return nil
	}
	return forEachEntry(g.log, g.options.Machine.Applied(), func(e *Entry) error {
		if len(e.Proposals) > 0 && e.Index <= g.core.commitIndex {
			fn(e.Index, e.Proposals)
		}
		return nil
	})
}
