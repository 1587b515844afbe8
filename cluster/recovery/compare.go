package recovery

import (
	"slices"

	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/net/wire"
)

// logHistoryHandshake describes a peer's history. Peers exchange it on each new connection.
type logHistoryHandshake struct {
	tip     state.ChecksummedLogRange // of the committed entries
	end     raft.EntryID              // the last entry of the log
	serves  bool                      // the peer has a leader
	answer  bool                      // it answers another greeting
	differs bool                      // that greeting provably belongs to another history
}

func (h *logHistoryHandshake) fields(f *wire.FieldCodec) {
	h.tip.Fields(f)
	wire.Uints(f, &h.end.Index, &h.end.Term, &h.end.Fingerprint)
	wire.Bools(f, &h.serves, &h.answer, &h.differs)
}

// historyRelation is the relation of another peer's history to that of this peer.
type historyRelation uint8

const (
	historyContained historyRelation = iota // it is equal or behind
	historyAhead                            // it is longer, so only the other peer can compare the two
	historyDiffers
)

// ownHistory is the history of this peer. It is safe for concurrent use once replay is complete.
type ownHistory struct {
	machine   *state.Machine
	entryIDAt func(index uint64) raft.EntryID
	// The history ranges of committed entries that the state lacked at the start. After a power cut they may hold the
	// whole difference, and other peers call before they are applied.
	replay         []state.ChecksummedLogRange
	replayComplete bool // replay has all history ranges, because the state had none
}

// addUnapplied adds the entries that unapplied lists to replay.
func (h *ownHistory) addUnapplied(unapplied func(func(uint64, []raft.Proposal)) error) error {
	tip, err := h.tip()
	if err != nil {
		return err
	}
	h.replayComplete = tip.First == 0
	return unapplied(func(index uint64, ps []raft.Proposal) {
		tip = tip.Next(index, ps)
		if n := len(h.replay); n > 0 && h.replay[n-1].First == tip.First {
			h.replay = h.replay[:n-1]
		}
		h.replay = append(h.replay, tip)
	})
}

// tip returns the newest history range of the committed entries.
func (h *ownHistory) tip() (state.ChecksummedLogRange, error) {
	r, _ := h.machine.At(0)
	defer r.Close()
	return h.tipOf(state.NewView(r))
}

func (h *ownHistory) tipOf(v state.View) (state.ChecksummedLogRange, error) {
	tip, err := v.Tip()
	if n := len(h.replay); n > 0 && h.replay[n-1].Last > tip.Last {
		tip = h.replay[n-1]
	}
	return tip, err
}

// logHasEnd reports whether the log has the last entry of a history range.
func (h *ownHistory) logHasEnd(c state.ChecksummedLogRange) bool {
	p := h.entryIDAt(c.Last)
	return p.Index != 0 && p.Fingerprint == c.LastPrint
}

// compare returns the relation to the history of the peer that sent greeting. It calls a history different only with
// proof.
func (h *ownHistory) compare(greeting logHistoryHandshake) (historyRelation, error) {
	if p := h.entryIDAt(greeting.end.Index); greeting.differs ||
		(p.Index != 0 && p.Term == greeting.end.Term && p != greeting.end) {
		return historyDiffers, nil // Raft replaces an uncommitted entry only if its term differs
	}

	reader, applied := h.machine.At(0)
	defer reader.Close()
	v := state.NewView(reader)
	own, err := h.tipOf(v)
	if err != nil || greeting.tip.Last > max(own.Last, applied) {
		return historyAhead, err
	}

	has, err := v.Contains(greeting.tip)
	switch {
	case err != nil:
		return historyAhead, err
	case has || slices.ContainsFunc(h.replay, func(c state.ChecksummedLogRange) bool {
		return c.Continues(greeting.tip)
	}):
	case applied == 0 && !h.replayComplete: // a snapshot is being installed, so history ranges are missing
		return historyAhead, nil
	default:
		return historyDiffers, nil
	}

	// Only the log knows the inside of a history range. It has no stale entry before one that is committed.
	if h.logHasEnd(own) {
		if p := h.entryIDAt(greeting.tip.Last); p.Index != 0 && p.Fingerprint != greeting.tip.LastPrint {
			return historyDiffers, nil
		}
	}
	return historyContained, nil
}
