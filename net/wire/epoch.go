package wire

import (
	"time"

	"dfs/net/cluster"
)

// AppendEpoch appends an epoch.
func AppendEpoch(b []byte, e cluster.Epoch) []byte {
	b = append(AppendUint(b, e.Number), e.ID[:]...)
	return AppendInt(AppendUint(AppendUint(b, e.Index), e.Term), e.Began.Unix())
}

// Epoch reads an epoch.
func (r *Reader) Epoch() cluster.Epoch {
	e := cluster.Epoch{Number: r.Uint(), ID: cluster.EpochID(r.Fixed(5)), Index: r.Uint(), Term: r.Uint()}
	e.Began = time.Unix(r.Int(), 0).UTC()
	if e.IsZero() {
		return cluster.Epoch{}
	}
	return e
}
