package state

import (
	"dfs/cluster/level"
	"dfs/net/wire"
)

// BalanceStatus is the state of rebalancing, which moves data to emptier members. Times are UTC nanoseconds. The state
// is in the log, so that the next leader continues a run.
type BalanceStatus struct {
	Held   bool // a user has stopped it, so it does not begin automatically
	Wanted bool // a user has started it, and no run has begun since

	Began int64 // start of the last run; 0: there was none
	Ended int64 // 0: it has not ended
	Moved int64 // bytes moved in that run
	Left  int64 // bytes that still had to be moved at the last report
	Rest  int64 // at the end: the difference in fill that remained, in thousandths of the capacities
	Note  string
}

// IsRunning reports whether a run has begun and not ended.
func (b BalanceStatus) IsRunning() bool { return b.Began != 0 && b.Ended == 0 }

// Bits of SetRebalanceStatus.Mask.
const (
	SetWanted = 1 << iota // Held and Wanted, which users set
	SetRun                // all others, which the leader sets
)

// SetRebalanceStatus changes the state of rebalancing. The start of a run clears Wanted.
type SetRebalanceStatus struct {
	Mask uint32
	BalanceStatus
}

func (SetRebalanceStatus) factNumber() byte { return 12 }
func (SetRebalanceStatus) level() uint32    { return level.Balance }

func (s *SetRebalanceStatus) fields(f *wire.FieldCodec) {
	wire.Uint32s(f, &s.Mask)
	s.BalanceStatus.fields(f)
}

func (b *BalanceStatus) fields(f *wire.FieldCodec) {
	wire.Bools(f, &b.Held, &b.Wanted)
	wire.Ints(f, &b.Began, &b.Ended, &b.Moved, &b.Left, &b.Rest)
	wire.ClippedString(f, &b.Note, textMax)
}

func (a *clusterOpApplier) setBalancing(f SetRebalanceStatus) error {
	next, err := View{r: a.tx}.Balancing()
	if err != nil {
		return err
	}
	if f.Mask&SetRun != 0 {
		held := next.Held
		wanted := next.Wanted && f.Began == next.Began
		next = f.BalanceStatus
		next.Held = held
		next.Wanted = wanted
	}
	if f.Mask&SetWanted != 0 {
		next.Held = f.Held
		next.Wanted = f.Wanted
	}
	return a.tx.Set(balancingKey, wire.AppendFields(nil, next.fields))
}

// Balancing returns the state of balancing.
func (v View) Balancing() (BalanceStatus, error) {
	b, ok, err := v.r.Get(balancingKey)
	if err != nil || !ok {
		return BalanceStatus{}, err
	}
	var s BalanceStatus
	err = wire.ReadFields(b, s.fields)
	return s, wrapCorrupt("balancing", err)
}
