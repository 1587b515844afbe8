package state

import (
	"dfs/cluster/level"
	"dfs/net/cluster"
	"dfs/net/wire"
)

// MemberDowntime describes a member that is away, or may soon be. Times are UTC nanoseconds.
type MemberDowntime struct {
	Peer    cluster.PeerID
	Since   int64 // when it went away; 0: it is there
	Planned bool  // it said that it was going: it was stopped or suspended
	Until   int64 // end of its maintenance, before which its copies are not made elsewhere; 0: none

	Reason AwayReason // since level.WayBack
}

// AwayReason is what a member itself has said when it went away. The numbers are part of the format.
type AwayReason uint32

const (
	NoReason AwayReason = iota // it has said nothing, or has been heard since
	Stopped
	Asleep
	DiskFailed  // the disk of its data directory
	DataMissing // its data directory was removed or replaced
)

// Bits of SetMemberDowntime.Mask.
const (
	SetAway   = 1 << iota // Since and Planned; it clears Reason
	SetUntil              // Until
	SetReason             // Reason, if the member is away
)

// SetMemberDowntime changes the MemberDowntime of a member. fault.NotExist: there is no such member.
type SetMemberDowntime struct {
	Mask uint32
	MemberDowntime
}

func (SetMemberDowntime) factNumber() byte { return 10 }

func (s SetMemberDowntime) level() uint32 {
	if s.Mask&SetReason != 0 {
		return level.WayBack
	}
	return level.Absences
}

func (s *SetMemberDowntime) fields(f *wire.FieldCodec) {
	wire.Uint32s(f, &s.Mask)
	s.MemberDowntime.fields(f)
	if s.Mask&SetReason != 0 {
		wire.Uint32s(f, &s.Reason)
	}
}

func (d *MemberDowntime) fields(f *wire.FieldCodec) {
	wire.Fixed(f, d.Peer[:])
	wire.Ints(f, &d.Since)
	wire.Bools(f, &d.Planned)
	wire.Ints(f, &d.Until)
}

// storedMemberDowntime is a MemberDowntime in the state.
type storedMemberDowntime struct {
	MemberDowntime
	Index uint64 // of the entry that recorded Since; 0 before level.Programs
}

func (d *storedMemberDowntime) fields(f *wire.FieldCodec) {
	d.MemberDowntime.fields(f)
	if f.More(d.Index != 0 || d.Reason != NoReason) {
		wire.Uints(f, &d.Index)
	}
	if f.More(d.Reason != NoReason) {
		wire.Uint32s(f, &d.Reason)
	}
}

func (a *clusterOpApplier) setMemberDowntime(fact SetMemberDowntime) error {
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
	next := storedMemberDowntime{MemberDowntime: MemberDowntime{Peer: fact.Peer}}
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
		next.Reason = NoReason
	}
	if fact.Mask&SetReason != 0 && next.Since != 0 {
		next.Reason = fact.Reason
	}
	if fact.Mask&SetUntil != 0 {
		next.Until = fact.Until
	}

	a.summary.Absences = true
	if next.Since != 0 || next.Until != 0 {
		return a.tx.Set(absenceKey(fact.Peer), wire.AppendFields(nil, next.fields))
	}
	if known {
		return a.tx.Delete(absenceKey(fact.Peer))
	}
	return nil
}

// Absences returns the members that are away or in maintenance.
func (v View) Absences() (map[cluster.PeerID]MemberDowntime, error) {
	absences := map[cluster.PeerID]MemberDowntime{}
	return absences, v.eachAbsence(func(a storedMemberDowntime) { absences[a.Peer] = a.MemberDowntime })
}

// AwayFrom returns the members that are away, each with the log index at which it went, or 0 if that is unknown.
func (v View) AwayFrom() (map[cluster.PeerID]uint64, error) {
	indexes := map[cluster.PeerID]uint64{}
	return indexes, v.eachAbsence(func(a storedMemberDowntime) {
		if a.Since != 0 {
			indexes[a.Peer] = a.Index
		}
	})
}

func (v View) eachAbsence(fn func(storedMemberDowntime)) error {
	return v.scanPrefix(absencePrefix, func(_, b []byte) error {
		var a storedMemberDowntime
		err := wire.ReadFields(b, a.fields)
		fn(a)
		return wrapCorrupt("absence", err)
	})
}
