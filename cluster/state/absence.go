package state

import (
	"dfs/cluster/level"
	"dfs/net/cluster"
	"dfs/net/wire"
)

// Absence describes a member that is away, or may soon be. Times are UTC nanoseconds.
type Absence struct {
	Peer    cluster.PeerID
	Since   int64 // when it went away; 0: it is there
	Planned bool  // it said that it was going: it was stopped or suspended
	Until   int64 // end of its maintenance, before which its copies are not made elsewhere; 0: none
}

// Bits of SetAbsence.Mask.
const (
	SetAway  = 1 << iota // Since and Planned
	SetUntil             // Until
)

// SetAbsence changes the Absence of a member. fault.NotExist: there is no such member.
type SetAbsence struct {
	Mask uint32
	Absence
}

func (SetAbsence) factNumber() byte { return 10 }
func (SetAbsence) level() uint32    { return level.Absences }

func (s *SetAbsence) fields(f *wire.FieldCodec) {
	wire.Uint32s(f, &s.Mask)
	s.Absence.fields(f)
}

func (a *Absence) fields(f *wire.FieldCodec) {
	wire.Fixed(f, a.Peer[:])
	wire.Ints(f, &a.Since)
	wire.Bools(f, &a.Planned)
	wire.Ints(f, &a.Until)
}

// storedAbsence is an Absence in the state.
type storedAbsence struct {
	Absence
	Index uint64 // of the entry that recorded Since; 0 before level.Programs
}

func (a *storedAbsence) fields(f *wire.FieldCodec) {
	a.Absence.fields(f)
	if f.More(a.Index != 0) {
		wire.Uints(f, &a.Index)
	}
}

func (a *factApplier) setAbsence(fact SetAbsence) error {
	_, ok, err := a.member(fact.Peer)
	if err != nil {
		return err
	}
	if !ok {
		return noMemberError(fact.Peer)
	}

	b, known, err := a.tx.Get(absenceKey(fact.Peer))
	if err != nil {
		return err
	}
	next := storedAbsence{Absence: Absence{Peer: fact.Peer}}
	if known {
		if err := wrapCorrupt("absence", wire.ReadFields(b, next.fields)); err != nil {
			return err
		}
	}

	if fact.Mask&SetAway != 0 {
		switch current, err := (View{r: a.tx}).Level(); {
		case err != nil:
			return err
		case fact.Since == 0:
			next.Index = 0
		case current >= level.Programs && (next.Since == 0 || fact.Planned):
			next.Index = a.proposal.Index
		}
		next.Since = fact.Since
		next.Planned = fact.Planned
	}
	if fact.Mask&SetUntil != 0 {
		next.Until = fact.Until
	}

	a.changed.Absences = true
	if next.Since != 0 || next.Until != 0 {
		return a.tx.Set(absenceKey(fact.Peer), wire.AppendFields(nil, next.fields))
	}
	if known {
		return a.tx.Delete(absenceKey(fact.Peer))
	}
	return nil
}

// Absences returns the members that are away or in maintenance.
func (v View) Absences() (map[cluster.PeerID]Absence, error) {
	absences := map[cluster.PeerID]Absence{}
	return absences, v.eachAbsence(func(a storedAbsence) { absences[a.Peer] = a.Absence })
}

// AwayFrom returns the members that are away, each with the log index at which it went, or 0 if that is unknown.
func (v View) AwayFrom() (map[cluster.PeerID]uint64, error) {
	indexes := map[cluster.PeerID]uint64{}
	return indexes, v.eachAbsence(func(a storedAbsence) {
		if a.Since != 0 {
			indexes[a.Peer] = a.Index
		}
	})
}

func (v View) eachAbsence(fn func(storedAbsence)) error {
	return v.scanPrefix(absencePrefix, func(_, b []byte) error {
		var a storedAbsence
		err := wire.ReadFields(b, a.fields)
		fn(a)
		return wrapCorrupt("absence", err)
	})
}
