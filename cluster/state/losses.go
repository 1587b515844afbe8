package state

import (
	"dfs/cluster/level"
	"dfs/net/wire"
)

// RecordAcceptedDataLoss records that a person gives up data which may have no other copy. Its files keep their names
// and attributes, so only this count tells a synced folder that it may have the last good copies.
type RecordAcceptedDataLoss struct{}

func (RecordAcceptedDataLoss) factNumber() byte         { return 20 }
func (RecordAcceptedDataLoss) level() uint32            { return level.Everyday }
func (*RecordAcceptedDataLoss) fields(*wire.FieldCodec) {}

func (a *clusterOpApplier) countLoss() error {
	n, err := View{r: a.tx}.Losses()
	if err != nil {
		return err
	}
	return a.tx.Set(lossesKey, wire.AppendUint(nil, n+1))
}

// Losses returns how often data was given up.
func (v View) Losses() (n uint64, err error) {
	b, ok, err := v.r.Get(lossesKey)
	if err != nil || !ok {
		return 0, err
	}
	err = wire.ReadFields(b, func(f *wire.FieldCodec) { wire.Uints(f, &n) })
	return n, wrapCorrupt("losses", err)
}
