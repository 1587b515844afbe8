package state

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"time"

	"dfs/cluster/level"
	"dfs/cluster/raft"
	"dfs/net/wire"
)

// rangeDuration is the time after which an entry begins a new history range. It is part of the format. A cluster that
// is never idle stores 3 MB of history ranges a year.
const rangeDuration = 10 * time.Minute

// ChecksummedLogRange is a run of entries with proposals. The state keeps all history ranges, by which two peers can
// tell whether they have applied the same entries, long after their logs were cut. Terms and indexes cannot tell that,
// because a voter that was restored from a backup uses them again.
//
// The first history range begins with the entry that sets level.Homes. A new one begins with each OpenSession or
// RaiseFormatLevel, and after rangeDuration. The newest history range, the tip, identifies the whole history. The zero
// ChecksummedLogRange is the tip of a state without history ranges.
type ChecksummedLogRange struct {
	First, Last       uint64 // indexes
	FirstSum, LastSum uint64 // of all entries from the first history range up to these two
	LastPrint         uint64 // raft.Fingerprint of the last entry
	Began, Ended      int64  // when the two entries were proposed, by their proposers' clocks
}

// Fields lists the fields for package wire.
func (r *ChecksummedLogRange) Fields(f *wire.FieldCodec) {
	wire.Uints(f, &r.First, &r.Last, &r.FirstSum, &r.LastSum, &r.LastPrint)
	wire.Ints(f, &r.Began, &r.Ended)
}

// Next returns the tip after the next entry with proposals.
func (r ChecksummedLogRange) Next(index uint64, ps []raft.Proposal) ChecksummedLogRange {
	if r.First == 0 && !slices.ContainsFunc(ps, beginsHistory) {
		return r
	}

	r.Last = index
	r.LastPrint = raft.Fingerprint(ps)
	r.Ended = ps[0].Time
	b := make([]byte, 0, 24)
	for _, n := range [...]uint64{r.LastSum, r.Last, r.LastPrint} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	sum := sha256.Sum256(b)
	r.LastSum = binary.BigEndian.Uint64(sum[:])
	startsRange := func(p raft.Proposal) bool { return isOpenSession(p.Body) || isRaiseFormatLevel(p.Body) }
	if r.Ended-r.Began >= int64(rangeDuration) || slices.ContainsFunc(ps, startsRange) {
		r.First = r.Last
		r.FirstSum = r.LastSum
		r.Began = r.Ended
	}
	return r
}

func beginsHistory(p raft.Proposal) bool {
	if !isRaiseFormatLevel(p.Body) {
		return false
	}
	f, err := Decode(p.Body)
	return err == nil && f.(RaiseFormatLevel).Level >= level.Homes
}

// Continues reports whether r is the history range tip, perhaps with further entries. If tip ends inside r, only the
// beginnings can be compared.
func (r ChecksummedLogRange) Continues(tip ChecksummedLogRange) bool {
	return r == tip || (r.First == tip.First && r.FirstSum == tip.FirstSum && r.Last > tip.Last)
}

// Tip returns the newest history range.
func (v View) Tip() (ChecksummedLogRange, error) { return v.rangeAt(tipKey) }

// Contains reports whether this state has the history that ends with another state's tip. If neither of two states
// contains the tip of the other, they have different histories. Every state contains the zero ChecksummedLogRange.
func (v View) Contains(tip ChecksummedLogRange) (bool, error) {
	own, err := v.Tip()
	if err == nil && own.First != tip.First {
		own, err = v.rangeAt(historyRangeKey(tip.First))
	}
	return err == nil && own.Continues(tip), err
}

// rangeAt returns the history range under a key, or the zero ChecksummedLogRange.
func (v View) rangeAt(key []byte) (r ChecksummedLogRange, err error) {
	b, ok, err := v.r.Get(key)
	if err != nil || !ok {
		return r, err
	}
	err = wire.ReadFields(b, r.Fields)
	return r, wrapCorrupt("chapter", err)
}

// extendHistory adds the entry to the history ranges.
func (e *entryApplier) extendHistory(ps []raft.Proposal) error {
	old, err := NewView(e.tx).Tip()
	if err != nil || len(ps) == 0 {
		return err
	}
	tip := old.Next(e.index, ps)
	if tip.First == 0 {
		return nil
	}
	if old.First != 0 && old.First != tip.First {
		if err := e.tx.Set(historyRangeKey(old.First), wire.AppendFields(nil, old.Fields)); err != nil {
			return err
		}
	}
	return e.tx.Set(tipKey, wire.AppendFields(nil, tip.Fields))
}
