package raft

import (
	"errors"
	"slices"
	"time"

	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/cluster/raft/wal"
	"dfs/net/cluster"
	"dfs/net/fault"

	pb "go.etcd.io/raft/v3/raftpb"
)

// proposalsKind is the kind of the entries with proposals. Only their data is encrypted on the disk.
const proposalsKind = uint8(pb.EntryNormal)

// RecoveryIndexGap is the distance between the survivor's newest entry and the first entry of the recovered cluster's
// log. Peers that are lost for good may have had more entries than the survivor. The indexes of those entries may have
// been given out as fencing tokens, revisions and versions. The other peers cannot have written four billion entries
// without the survivor hearing of them.
const RecoveryIndexGap = 1 << 32

// SurvivorLog is the log of a stopped replica from which a cluster starts again, because the majority of its
// voters is lost.
//
// All its entries count, including those that it does not know to be committed. They may have been committed and
// acknowledged. An entry that never was committed may take effect this way, as it might have under the next leader.
type SurvivorLog struct {
	log  *wal.Log
	self cluster.PeerID
}

// OpenSurvivor opens the log in dir, which must not be open. The cipher is that of Options. It returns the errors of
// Open.
func OpenSurvivor(dir, cluster string, self cluster.PeerID, cipher *crypt.LocalCipher) (*SurvivorLog, error) {
	log, err := wal.Open(disk.Dir(dir), ownerText(cluster, self),
		wal.Options{Cipher: cipher, SecretKind: proposalsKind})
	if err != nil {
		return nil, err
	}
	return NewSurvivorLog(log, self), nil
}

// NewSurvivorLog is OpenSurvivor for a log that is already open.
func NewSurvivorLog(log *wal.Log, self cluster.PeerID) *SurvivorLog {
	return &SurvivorLog{log, self}
}

// Close closes the log.
func (s *SurvivorLog) Close() error { return s.log.Close() }

// End returns the last entry of the log, and the highest term that this peer knows.
func (s *SurvivorLog) End() (last wal.LogPosition, term uint64) {
	last.Index = s.log.Last()
	last.Term, _ = s.log.Term(last.Index) // the last entry exists
	return last, max(s.log.Hard().Term, last.Term)
}

// Check returns the error with which Replay into m would fail, as far as that can be known in advance.
func (s *SurvivorLog) Check(m Machine) error {
	const op = "recover"
	applied := m.Applied()
	if applied == 0 && s.log.Last() == 0 {
		return fault.New(op, fault.Refused, "no state here: the log and the state are empty")
	}

	// The log must continue the state without a gap.
	if (applied == 0 && s.log.First() > 1) || applied+1 < s.log.First() {
		return fault.New(op, fault.Refused,
			"the state is that of entry %d, and the log begins with entry %d: this peer has not the whole drive",
			applied, s.log.First())
	}

	detector, hasDetector := m.(UnknownOpDetector)
	return s.forEachEntry(applied, func(e *Entry) error {
		for _, p := range e.Proposals {
			if hasDetector && !detector.Knows(p.Body) {
				return fault.Advise(fault.New(op, fault.Unsupported, "entry %d was written by a newer dfs", e.Index),
					"update dfs on this machine")
			}
		}
		return nil
	})
}

// Replay applies to m every entry that it lacks.
func (s *SurvivorLog) Replay(m Machine) error {
	return s.forEachEntry(m.Applied(), func(e *Entry) error {
		if len(e.Proposals) == 0 {
			return nil
		}
		_, err := m.Apply(e.Index, e.Proposals)
		return err
	})
}

// Find reports whether the log has a proposal whose body matches.
func (s *SurvivorLog) Find(match func(body []byte) bool) (bool, error) {
	return findProposal(s.log, match)
}

// Find reports whether the log has a proposal whose body matches. It may be called at any time.
func (g *Group) Find(match func(body []byte) bool) (bool, error) { return findProposal(g.log, match) }

func findProposal(log *wal.Log, match func(body []byte) bool) (bool, error) {
	errFound := errors.New("found")
	err := forEachEntry(log, 0, func(e *Entry) error {
		if slices.ContainsFunc(e.Proposals, func(p Proposal) bool { return match(p.Body) }) {
			return errFound
		}
		return nil
	})
	if err == errFound {
		return true, nil
	}
	return false, err
}

func (s *SurvivorLog) forEachEntry(after uint64, fn func(*Entry) error) error {
	return forEachEntry(s.log, after, fn)
}

// forEachEntry calls fn, in order, for every entry of log whose index is above after. It returns the first error.
func forEachEntry(log *wal.Log, after uint64, fn func(*Entry) error) error {
	for next, last := max(after+1, log.First()), log.Last(); next <= last; {
		es, err := log.Entries(next, last+1, applyBytes)
		if err != nil {
			return err
		}
		for _, stored := range es {
			e, err := decodeWAL(stored)
			if err != nil {
				return fault.WrapKind("raft replay", fault.Corrupt, err)
			}
			if err := fn(&e); err != nil {
				return err
			}
		}
		next += uint64(len(es))
	}
	return nil
}

// RestartAfter replaces the log with one that begins after base, in its term, with this peer as the
// only voter. The state of base.Index must be on disk, because the old log is deleted. The replacement is atomic: a
// crash leaves either the old log or the new one.
func (s *SurvivorLog) RestartAfter(base wal.LogPosition) error {
	_, conf := Bootstrap(s.self)
	return s.log.Save(wal.Batch{
		Base: &base,
		Conf: &wal.Conf{Index: base.Index, Data: conf},
		Hard: &wal.HardState{Term: base.Term, Commit: base.Index},
	})
}

// LogTail describes the end of a replica's log for people.
type LogTail struct {
	Last    uint64    // the newest entry, 0: none
	Term    uint64    // its term
	Written time.Time // when the newest proposal was made, by its proposer's clock; zero: unknown
}

// tailSearchMax is the number of entries that Tail searches for a proposal. Leaders also write entries without
// proposals.
const tailSearchMax = 4096

// Tail returns a description of the end of the log. It may be called at any time.
func (g *Group) Tail() LogTail { return summarizeTail(g.log) }

func summarizeTail(log *wal.Log) (t LogTail) {
	t.Last = log.Last()
	t.Term, _ = log.Term(t.Last) // 0 if the entry has just been removed
	for i := t.Last; i >= log.First() && t.Last-i < tailSearchMax; i-- {
		es, err := log.Entries(i, i+1, 0)
		if err != nil {
			return t
		}
		if e, err := decodeWAL(es[0]); err == nil && len(e.Proposals) > 0 {
			t.Written = time.Unix(0, e.Proposals[len(e.Proposals)-1].Time)
			return t
		}
	}
	return t
}

// EntriesBeyond counts the entries with proposals that this log has and the survivor of epoch e lacked. since is the
// time at which the first of them was proposed. more means that there may have been others, which compaction has
// deleted.
func (g *Group) EntriesBeyond(e cluster.Epoch) (entries uint64, more bool, since time.Time) {
	return entriesBeyond(g.log, e)
}

func entriesBeyond(log *wal.Log, e cluster.Epoch) (entries uint64, more bool, since time.Time) {
	// Search backwards for the first entry that lies beyond the survivor's last one, by its index or its term.
	first := log.Last() + 1
	for first > 1 {
		term, err := log.Term(first - 1)
		if err == nil && first-1 <= e.Index && term <= e.Term {
			break
		}
		if more = err != nil || first <= log.First(); more {
			break
		}
		first--
	}

	for i := first; i <= log.Last(); i++ {
		es, err := log.Entries(i, i+1, 0)
		if err != nil {
			break
		}
		if entry, err := decodeWAL(es[0]); err == nil && len(entry.Proposals) > 0 {
			entries++
			if since.IsZero() {
				since = time.Unix(0, entry.Proposals[0].Time)
			}
		}
	}
	return entries, more, since
}
