package state

import (
	"dfs/cluster/level"
	"dfs/net/wire"
)

// Balancing is the state of rebalancing, which moves data to emptier members. Times are UTC nanoseconds. The state is
// in the log, so that the next leader continues a run.
type Balancing struct {
	Held   bool // a user has stopped it, so it does not begin automatically
	Wanted bool // a user has started it, and no run has begun since

	Began int64 // start of the last run; 0: there was none
	Ended int64 // 0: it has not ended
	Moved int64 // bytes moved in that run
	Left  int64 // bytes that still had to be moved at the last report
	Rest  int64 // at the end: the difference in fill that remained, in thousandths of the capacities
	Note  string
}

// Runs reports whether a run has begun and not ended.
func (b Balancing) Runs() bool { return b.Began != 0 && b.Ended == 0 }

// Bits of SetBalancing.Mask.
const (
	SetWanted = 1 << iota // Held and Wanted, which users set
	SetRun                // all others, which the leader sets
)

// SetBalancing changes the state of rebalancing. The start of a run clears Wanted.
type SetBalancing struct {
	Mask uint32
	Balancing
}

func (SetBalancing) fact() byte    { return 12 }
func (SetBalancing) level() uint32 { return level.Balance }

func (f SetBalancing) append(b []byte) []byte {
	return appendBalancing(wire.AppendUint(b, uint64(f.Mask)), f.Balancing)
}

func appendBalancing(b []byte, s Balancing) []byte {
	b = wire.AppendBool(wire.AppendBool(b, s.Held), s.Wanted)
	for _, n := range []int64{s.Began, s.Ended, s.Moved, s.Left, s.Rest} {
		b = wire.AppendInt(b, n)
	}
	return wire.AppendString(b, s.Note[:min(len(s.Note), textMax)])
}

func readBalancing(d *wire.Reader) Balancing {
	return Balancing{Held: d.Bool(), Wanted: d.Bool(), Began: d.Int(), Ended: d.Int(), Moved: d.Int(), Left: d.Int(),
		Rest: d.Int(), Note: d.String(textMax)}
}

func (a *factApplier) setBalancing(f SetBalancing) error {
	next, err := View{r: a.tx}.Balancing()
	if err != nil {
		return err
	}
	if f.Mask&SetRun != 0 {
		held, wanted := next.Held, next.Wanted && f.Began == next.Began
		next = f.Balancing
		next.Held, next.Wanted = held, wanted
	}
	if f.Mask&SetWanted != 0 {
		next.Held, next.Wanted = f.Held, f.Wanted
	}
	return a.tx.Set(balancingKey, appendBalancing(nil, next))
}

// Balancing returns the state of balancing.
func (v View) Balancing() (Balancing, error) {
	b, ok, err := v.r.Get(balancingKey)
	if err != nil || !ok {
		return Balancing{}, err
	}
	d := wire.NewReader(b)
	s := readBalancing(d)
	return s, corrupt("balancing", d.Done())
}
