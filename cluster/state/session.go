package state

import (
	"bytes"
	"encoding/binary"

	"dfs/cluster/raft"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Session is one run of a daemon. It records which of the daemon's proposals have results.
type Session struct {
	ID          uint64
	Peer        cluster.PeerID
	Incarnation uint64 // of the peer; never decreases
	Opened      uint64 // log index
	Since       int64  // clock of the peer that opened it
	Low         uint64 // results below it are deleted
	NoWriters   bool   // its mount has no file open for writing and no unlogged bytes; false: unknown
}

// fields lists the stored fields. The ID is in the key.
func (s *Session) fields(f *wire.FieldCodec) {
	wire.Fixed(f, s.Peer[:])
	wire.Uints(f, &s.Incarnation, &s.Opened)
	wire.Ints(f, &s.Since)
	wire.Uints(f, &s.Low)
	if f.More(s.NoWriters) {
		wire.Bools(f, &s.NoWriters)
	}
}

func (s Session) encode() []byte { return wire.AppendFields(nil, s.fields) }

func decodeSession(id uint64, v []byte) (Session, error) {
	s := Session{ID: id}
	err := wire.ReadFields(v, s.fields)
	return s, wrapCorrupt("session", err)
}

func readSession(r kvReader, id uint64) (s Session, ok bool, err error) {
	v, ok, err := r.Get(sessionKey(id))
	if err != nil || !ok {
		return Session{}, false, err
	}
	s, err = decodeSession(id, v)
	return s, err == nil, err
}

// resultWithoutApplying reports whether p must not be applied, and then returns its result. A repeat gets the stored
// result. A proposal whose Seq is outside the session's ResultWindow gets an error.
func (s Session) resultWithoutApplying(r kvReader, p raft.Proposal) (result []byte, done bool, err error) {
	if p.Seq < s.Low {
		return EncodeResult(nil, fault.New("apply", fault.Stale,
			"proposal %d of session %x was answered and forgotten", p.Seq, s.ID)), true, nil
	}
	if p.Low > p.Seq || p.Seq-max(s.Low, p.Low) >= ResultWindow {
		return EncodeResult(nil, fault.New("apply", fault.Invalid, "proposal %d is outside the session's window",
			p.Seq)), true, nil
	}
	return r.Get(resultKey(s.ID, p.Seq))
}

// storeResult stores the result of p for repeats, and deletes results below p.Low. It stores none if p ended its own
// session.
func storeResult(tx Tx, p raft.Proposal, result []byte) error {
	s, ok, err := readSession(tx, p.Session)
	if err != nil || !ok {
		return err
	}
	if p.Low > s.Low {
		if err := dropResults(tx, s.ID, s.Low, p.Low); err != nil {
			return err
		}
		s.Low = p.Low
		if err := tx.Set(sessionKey(s.ID), s.encode()); err != nil {
			return err
		}
	}
	return tx.Set(resultKey(p.Session, p.Seq), result)
}

// fewResults is the longest range of results that dropResults deletes key by key. For a longer range it first scans for
// the keys that exist. A scan costs as much as many deletes.
const fewResults = 16

// dropResults deletes a session's results in [low, seq). It never scans keys below low, because deleted entries there
// still slow down a scan.
func dropResults(tx Tx, session, low, seq uint64) error {
	if seq-low <= fewResults { // each of these was answered and exists, or was never in the log
		for ; low < seq; low++ {
			if err := tx.Delete(resultKey(session, low)); err != nil {
				return err
			}
		}
		return nil
	}

	var keys [][]byte
	end := resultKey(session, seq)
	err := tx.Scan(resultPrefix(session), resultKey(session, low), func(k, _ []byte) bool {
		if bytes.Compare(k, end) >= 0 {
			return false
		}
		keys = append(keys, bytes.Clone(k))
		return true
	})
	return deleteAll(tx, keys, err)
}

func deleteAll(tx Tx, keys [][]byte, err error) error {
	for _, k := range keys {
		if err == nil {
			err = tx.Delete(k)
		}
	}
	return err
}

// endedSessionsMax is the number of ended sessions that are remembered, so that a late repeat of their opening is
// refused.
const endedSessionsMax = 1024

func endedKey(index, session uint64) []byte {
	b := binary.BigEndian.AppendUint64([]byte{TagFacts, 'e'}, index)
	return binary.BigEndian.AppendUint64(b, session)
}

// SessionEnd returns the index at which a session ended, and EndSession.Silent. The index is 0 if the session is not
// one of the remembered ended ones.
func (v View) SessionEnd(session uint64) (index uint64, silent bool, err error) {
	err = v.r.Scan([]byte{TagFacts, 'e'}, nil, func(k, value []byte) bool {
		if len(k) == 18 && binary.BigEndian.Uint64(k[10:]) == session {
			index = binary.BigEndian.Uint64(k[2:])
			silent = len(value) > 0
		}
		return index == 0
	})
	return index, silent, err
}

// endSession removes a session with its results and records that it ended.
func endSession(tx Tx, index uint64, s Session, silent bool) error {
	session := s.ID
	if err := tx.Delete(sessionKey(session)); err != nil {
		return err
	}
	if err := dropResults(tx, session, s.Low, ^uint64(0)); err != nil {
		return err
	}

	var value []byte
	if silent {
		value = []byte{1}
	}
	if err := tx.Set(endedKey(index, session), value); err != nil {
		return err
	}

	var keys [][]byte
	err := tx.Scan([]byte{TagFacts, 'e'}, nil, func(k, _ []byte) bool {
		keys = append(keys, bytes.Clone(k))
		return true
	})
	return deleteAll(tx, keys[:max(0, len(keys)-endedSessionsMax)], err)
}

func errSessionEnded(session uint64) error {
	return fault.New("apply", fault.Ended, "session %x", session)
}

// wrapCorrupt returns the error for a stored value that does not decode.
func wrapCorrupt(what string, err error) error {
	if err == nil {
		return nil
	}
	return fault.WrapKind("state read "+what, fault.Corrupt, err)
}
