package state

import (
	"dfs/cluster/level"
	"dfs/net/wire"
)

// SetNoWriters sets Session.NoWriters of the proposer.
type SetNoWriters struct{ On bool }

func (SetNoWriters) factNumber() byte             { return 19 }
func (SetNoWriters) level() uint32                { return level.Programs }
func (s *SetNoWriters) fields(f *wire.FieldCodec) { wire.Bools(f, &s.On) }

func (a *factApplier) setNoWriters(f SetNoWriters) error {
	s, known, err := readSession(a.tx, a.proposal.Session)
	if !known {
		return err
	}
	s.NoWriters = f.On
	return a.tx.Set(sessionKey(s.ID), s.encode())
}
