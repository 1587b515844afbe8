package recovery

import (
	"slices"

	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/net/wire"
)

// logHistoryHandshake describes a peer's history. Peers exchange it on each new connection.
type logHistoryHandshake struct {
	tip            state.ChecksummedLogRange // of the committed entries
	lastEntry      raft.EntryID              // the last entry of the log
	hasLeader      bool                      // the peer has a leader
	isReply        bool                      // it answers another greeting
	historyDiffers bool                      // that greeting provably belongs to another history
}

func (h *logHistoryHandshake) fields(f *wire.FieldCodec) {
	h.tip.Fields(f)
	wire.Uints(f, &h.lastEntry.Index, &h.lastEntry.Term, &h.lastEntry.Fingerprint)
	wire.Bools(f, &h.hasLeader, &h.isReply, &h.historyDiffers)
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
	unappliedRanges []state.ChecksummedLogRange
	hasAllRanges    bool // unappliedRanges has all history ranges, because the state had none
}

// addUnapplied adds the entries that unapplied lists to unappliedRanges.
func (h *ownHistory) addUnapplied(unapplied func(func(uint64, []raft.Proposal)) error) error {
	tip, err := h.tip()
	if err != nil {
		return err
	}
	h.hasAllRanges = tip.First == 0
	return unapplied(func(index uint64, ps []raft.Proposal) {
		tip = tip.Next(index, ps)
		if n := len(h.unappliedRanges); n > 0 && h.unappliedRanges[n-1].First == tip.First {
			h.unappliedRanges = h.unappliedRanges[:n-1]
		}
		h.unappliedRanges = append(h.unappliedRanges, tip)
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
	if n := len(h.unappliedRanges); n > 0 && h.unappliedRanges[n-1].Last > tip.Last {
		tip = h.unappliedRanges[n-1]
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
	if p := h.entryIDAt(greeting.lastEntry.Index); greeting.historyDiffers ||
		(p.Index != 0 && p.Term == greeting.lastEntry.Term && p != greeting.lastEntry) {
		return historyDiffers, nil // Raft replaces an uncommitted entry only if its term differs
	}

	reader, applied := h.machine.At(0)
	defer reader.Close()
	v := state.NewView(reader)
	ownTip, err := h.tipOf(v)
	if err != nil || greeting.tip.Last > max(ownTip.Last, applied) {
		return historyAhead, err
	}

	contained, err := v.Contains(greeting.tip)
	switch {
	case err != nil:
		return historyAhead, err
	case contained || slices.ContainsFunc(h.unappliedRanges, func(c state.ChecksummedLogRange) bool {
		return c.Continues(greeting.tip)
	}):
	case applied == 0 && !h.hasAllRanges: // a snapshot is being installed, so history ranges are missing
		return historyAhead, nil
	default:
		return historyDiffers, nil
	}

	// Only the log knows the inside of a history range. It has no stale entry before one that is committed.
	if h.logHasEnd(ownTip) {
		if p := h.entryIDAt(greeting.tip.Last); p.Index != 0 && p.Fingerprint != greeting.tip.LastPrint {
			return historyDiffers, nil
		}
	}
	return historyContained, nil
}
