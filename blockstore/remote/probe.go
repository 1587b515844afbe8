package remote

import (
	"context"
	"slices"

	"dfs/net/wire"
)

// Probe sends about the given number of bytes, which the peer discards. Its duration shows the speed of the link.
func (s *Store) Probe(ctx context.Context, bytes int) error {
	return s.call(ctx, "remote probe", &bandwidthProbeRequest{bytes: bytes}, &emptyReply{})
}

type bandwidthProbeRequest struct {
	emptyReply // it has no fields either
	bytes      int
}

var filler [32 << 10]byte

func (*bandwidthProbeRequest) Kind() wire.Kind { return kindProbe }
func (m *bandwidthProbeRequest) Payload() [][]byte {
	return slices.Repeat([][]byte{filler[:]}, m.bytes/len(filler))
}
func (*bandwidthProbeRequest) SetPayload([]byte) error { return nil }
