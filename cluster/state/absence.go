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

func (SetAbsence) fact() byte    { return 10 }
func (SetAbsence) level() uint32 { return level.Absences }

func (s *SetAbsence) fields(f *wire.Fields) {
	wire.Uint32s(f, &s.Mask)
	s.Absence.fields(f)
}

func (a *Absence) fields(f *wire.Fields) {
	wire.Fixed(f, a.Peer[:])
	wire.Ints(f, &a.Since)
	wire.Bools(f, &a.Planned)
	wire.Ints(f, &a.Until)
}

func (a *factApplier) setAbsence(f SetAbsence) error {
	_, ok, err := a.member(f.Peer)
	if err != nil {
		return err
	}
	if !ok {
		return noMember(f.Peer)
	}
	b, known, err := a.tx.Get(absenceKey(f.Peer))
	if err != nil {
		return err
	}
	next := Absence{Peer: f.Peer}
	if known {
		if err := corrupt("absence", wire.ReadFields(b, next.fields)); err != nil {
			return err
		}
	}
	if f.Mask&SetAway != 0 {
		next.Since, next.Planned = f.Since, f.Planned
	}
	if f.Mask&SetUntil != 0 {
		next.Until = f.Until
	}
	a.changed.Absences = true
	if next.Since != 0 || next.Until != 0 {
		return a.tx.Set(absenceKey(f.Peer), wire.AppendFields(nil, next.fields))
	}
	if known {
		return a.tx.Delete(absenceKey(f.Peer))
	}
	return nil
}

// Absences returns the members that are away or in maintenance.
func (v View) Absences() (map[cluster.PeerID]Absence, error) {
	all := map[cluster.PeerID]Absence{}
	err := v.each(absencePrefix, func(_, b []byte) error {
		var a Absence
		err := wire.ReadFields(b, a.fields)
		all[a.Peer] = a
		return corrupt("absence", err)
	})
	return all, err
}
