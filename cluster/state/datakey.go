package state

import (
	"encoding/binary"

	"dfs/cluster/level"
	"dfs/net/fault"
	"dfs/net/wire"
)

// DataKey is a key with which the cluster encrypts its data. The state stores it wrapped, that is, encrypted with the
// cluster's wrapping key (identity.WrapDataKey). A cluster that has no wrapping key yet uses its secret instead, which
// the state does not contain.
type DataKey struct {
	Generation uint32 // 1 for the first key
	Wrapped    []byte
}

// AddDataKey adds the next generation of the data key. From then on new extents are encrypted with it. Earlier keys
// stay, because older extents need them. It returns fault.Conflict if Generation is not the next one, or if the
// cluster has a wrapping key: then RewrapKeys adds data keys.
type AddDataKey struct{ DataKey }

func (AddDataKey) factNumber() byte { return 13 }
func (AddDataKey) level() uint32    { return level.Sealed }

func (a *AddDataKey) fields(f *wire.FieldCodec) {
	wire.Uint32s(f, &a.Generation)
	wire.Bytes(f, &a.Wrapped, bytesMax)
}

func dataKeyKey(generation uint32) []byte {
	return binary.BigEndian.AppendUint32(append([]byte{}, dataKeyPrefix...), generation)
}

func (a *clusterOpApplier) addDataKey(f AddDataKey) error {
	if err := a.checkWrappingGeneration(0); err != nil {
		return err
	}
	keys, err := View{r: a.tx}.DataKeys()
	if err != nil {
		return err
	}
	if next := uint32(len(keys)) + 1; f.Generation != next {
		return fault.New("add data key", fault.Conflict, "generation %d, the next one is %d", f.Generation, next)
	}
	if len(f.Wrapped) == 0 {
		return invalidError("an empty data key")
	}
	a.summary.DataKeys = true
	if err := a.tx.Delete(dataKeyDueKey); err != nil {
		return err
	}
	return a.tx.Set(dataKeyKey(f.Generation), append([]byte{}, f.Wrapped...))
}

// markDataKeyDue records that a new data key is needed, because a removed peer knows the newest one. The leader then
// adds the next key. In a cluster without encryption it does nothing.
func (a *clusterOpApplier) markDataKeyDue() error {
	keys, err := View{r: a.tx}.DataKeys()
	if err != nil || len(keys) == 0 {
		return err
	}
	return a.tx.Set(dataKeyDueKey, []byte{1})
}

// NextDataKey returns the generation of the data key that must be added now, or 0: no key is due.
func (v View) NextDataKey() (generation uint32, err error) {
	if _, due, err := v.r.Get(dataKeyDueKey); err != nil || !due {
		return 0, err
	}
	keys, err := v.DataKeys()
	return uint32(len(keys)) + 1, err
}

// DataKeys returns all data keys of the cluster, oldest first. There are none if it does not encrypt.
func (v View) DataKeys() (keys []DataKey, err error) {
	err = v.scanPrefix(dataKeyPrefix, func(k, b []byte) error {
		if len(k) != len(dataKeyPrefix)+4 {
			return wrapCorrupt("data key", invalidError("a key of %d bytes", len(k)))
		}
		keys = append(keys, DataKey{binary.BigEndian.Uint32(k[len(dataKeyPrefix):]), append([]byte{}, b...)})
		return nil
	})
	return keys, err
}
