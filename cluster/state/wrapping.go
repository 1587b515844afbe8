package state

import (
	"bytes"
	"encoding/binary"
	"slices"

	"dfs/cluster/level"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// The wrapping key encrypts all data keys. The state has it once for each member, encrypted for that member's public
// key (identity.WrapFor). Invariant: if there is a wrapping key, every member has its copy. So each member can read all
// data from any state that lists it, whichever peers are lost.

// dataKeysMax is more data keys than fit into a proposal.
const dataKeysMax = 1 << 16

// MemberWrappingKey is a member's copy of the wrapping key.
type MemberWrappingKey struct {
	Peer    cluster.PeerID
	Wrapped []byte
}

// RewrapKeys replaces the wrapping key, and with it every data key's wrapped form. It may add one data key, which new
// extents get from then on. It returns fault.Conflict if the wrapping key, the data keys or the members are not those
// that the proposer saw.
type RewrapKeys struct {
	Generation uint32              // of the new wrapping key; 1 for the first
	Holders    []MemberWrappingKey // one for each member, in the order of View.Members
	Keys       [][]byte            // the data keys that the cluster has, oldest first
	Added      []byte              // the next data key; empty: none
}

func (RewrapKeys) factNumber() byte { return 16 }
func (RewrapKeys) level() uint32    { return level.Wrapping }

func (r *RewrapKeys) fields(f *wire.FieldCodec) {
	wire.Uint32s(f, &r.Generation)
	wire.List(f, &r.Holders, membersMax, func(h *MemberWrappingKey) {
		wire.Fixed(f, h.Peer[:])
		wire.Bytes(f, &h.Wrapped, bytesMax)
	})
	wire.List(f, &r.Keys, dataKeysMax, func(k *[]byte) { wire.Bytes(f, k, bytesMax) })
	wire.Bytes(f, &r.Added, bytesMax)
}

// AdmitWithWrappingKey is AdmitMember in a cluster that has a wrapping key. It returns fault.Conflict if the wrapping
// key was replaced since the proposer read it.
type AdmitWithWrappingKey struct {
	AdmitMember
	Generation uint32 // of the wrapping key
	Wrapped    []byte // the new member's copy
}

func (AdmitWithWrappingKey) factNumber() byte { return 17 }
func (a AdmitWithWrappingKey) level() uint32  { return max(level.Wrapping, a.AdmitMember.level()) }

func (a *AdmitWithWrappingKey) fields(f *wire.FieldCodec) {
	wire.Uint32s(f, &a.Generation)
	wire.Bytes(f, &a.Wrapped, bytesMax)
	a.AdmitMember.fields(f)
}

func keyCopyKey(id cluster.PeerID) []byte { return append(bytes.Clone(keyCopyPrefix), id[:]...) }

// checkWrappingGeneration returns fault.Conflict unless the wrapping key has the given generation. 0 stands for no key.
func (a *clusterOpApplier) checkWrappingGeneration(generation uint32) error {
	current, err := View{r: a.tx}.WrappingGeneration()
	if err == nil && current != generation {
		err = fault.New("wrapping key", fault.Conflict, "it has generation %d, not %d", current, generation)
	}
	return err
}

// storeKeyCopy stores a new member's copy of the wrapping key, if the cluster has one.
func (a *clusterOpApplier) storeKeyCopy(f AdmitWithWrappingKey) error {
	if err := a.checkWrappingGeneration(f.Generation); err != nil || f.Generation == 0 {
		return err
	}
	return a.setWrapped(keyCopyKey(f.Member.ID), f.Wrapped)
}

func (a *clusterOpApplier) setWrapped(key, wrapped []byte) error {
	if len(wrapped) == 0 {
		return invalidError("an empty key")
	}
	return a.tx.Set(key, bytes.Clone(wrapped))
}

func (a *clusterOpApplier) rewrap(f RewrapKeys) error {
	if err := a.checkWrappingGeneration(f.Generation - 1); err != nil {
		return err
	}

	v := View{r: a.tx}
	oldKeys, err := v.DataKeys()
	if err != nil {
		return err
	}
	members, err := v.Members()
	if err != nil {
		return err
	}
	holds := func(m cluster.Member, h MemberWrappingKey) bool { return m.ID == h.Peer }
	if len(oldKeys) != len(f.Keys) || !slices.EqualFunc(members, f.Holders, holds) {
		return fault.New("rewrap", fault.Conflict, "the data keys or the members have changed")
	}

	keys := f.Keys
	if len(f.Added) > 0 {
		keys = append(slices.Clip(keys), f.Added)
		if err := a.tx.Delete(dataKeyDueKey); err != nil {
			return err
		}
	}
	for i, k := range keys {
		if err := a.setWrapped(dataKeyKey(uint32(i)+1), k); err != nil {
			return err
		}
	}

	if err := a.setKeyCopies(f.Holders); err != nil {
		return err
	}
	a.summary.DataKeys = true
	return a.tx.Set(wrappingKey, binary.BigEndian.AppendUint32(nil, f.Generation))
}

// setKeyCopies replaces all copies of the wrapping key, also those of removed peers.
func (a *clusterOpApplier) setKeyCopies(holders []MemberWrappingKey) error {
	var old [][]byte
	err := View{r: a.tx}.scanPrefix(keyCopyPrefix, func(k, _ []byte) error {
		old = append(old, bytes.Clone(k))
		return nil
	})
	for _, k := range old {
		if err == nil {
			err = a.tx.Delete(k)
		}
	}
	for _, h := range holders {
		if err == nil {
			err = a.setWrapped(keyCopyKey(h.Peer), h.Wrapped)
		}
	}
	return err
}

// WrappingGeneration returns the generation of the wrapping key, or 0 if the cluster has none.
func (v View) WrappingGeneration() (generation uint32, err error) {
	b, ok, err := v.r.Get(wrappingKey)
	if err != nil || !ok {
		return 0, err
	}
	if len(b) != 4 {
		return 0, wrapCorrupt("wrapping key", invalidError("%d bytes", len(b)))
	}
	return binary.BigEndian.Uint32(b), nil
}

// WrappingKeyOf returns a peer's copy of the wrapping key, or fault.Refused if it has none.
func (v View) WrappingKeyOf(id cluster.PeerID) ([]byte, error) {
	b, ok, err := v.r.Get(keyCopyKey(id))
	if err == nil && !ok {
		err = fault.New("wrapping key", fault.Refused, "peer %s is no member, so it has no copy", id.Short())
	}
	return bytes.Clone(b), err
}
