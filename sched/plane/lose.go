package plane

import "dfs/net/wire"

// Lose ends one attempt like the end of its session would. A drained peer hands over a task with it, while its session
// still holds others. The error is fault.Stale if Token does not belong to the running attempt.
type Lose struct{ ID, Token uint64 }

func (o *Lose) fields(f *wire.FieldCodec) {
	wire.Uints(f, &o.ID)
	wire.Uints(f, &o.Token)
}
func (*Lose) check() error { return nil }

func (o *Lose) apply(m *stateMutator) (Result, error) {
	if _, err := m.runningTask(o.ID, o.Token); err != nil {
		return Result{}, err
	}
	m.loseTask(o.ID)
	return Result{ID: o.ID}, nil
}
