package state

import (
	"dfs/cluster/level"
	"dfs/net/wire"
)

// SetNoOpenWritersFlag sets Session.NoWriters of the proposer.
type SetNoOpenWritersFlag struct{ On bool }

func (SetNoOpenWritersFlag) factNumber() byte             { return 19 }
func (SetNoOpenWritersFlag) level() uint32                { return level.Programs }
func (s *SetNoOpenWritersFlag) fields(f *wire.FieldCodec) { wire.Bools(f, &s.On) }

func (a *clusterOpApplier) setNoWriters(f SetNoOpenWritersFlag) error {
	s, known, err := readSession(a.tx, a.proposal.Session)
	if !known {
		return err
	}
	s.NoWriters = f.On
	return a.tx.Set(sessionKey(s.ID), s.encode())
}
