package remote

import (
	"context"
	"slices"

	"dfs/net/wire"
)

// Probe sends about so many bytes, which the peer discards. Its duration shows the speed of the link. It needs
// level.Homes.
func (s *Store) Probe(ctx context.Context, bytes int) error {
	return s.call(ctx, "remote probe", &probe{bytes: bytes}, &done{})
}

type probe struct {
	done  // it has no fields either
	bytes int
}

var filler [32 << 10]byte

func (*probe) Kind() wire.Kind         { return kindProbe }
func (m *probe) Payload() [][]byte     { return slices.Repeat([][]byte{filler[:]}, m.bytes/len(filler)) }
func (*probe) SetPayload([]byte) error { return nil }
