package meta

import (
	"slices"

	"dfs/net/cluster"
)

// membersChanged stores two lists: the members that count, and the dead or draining ones. It also deletes the lists of
// freed blocks of all other peers.
func (a *opApplier) membersChanged(members []cluster.Member) error {
	a.change.Members = true
	var ids, dead []cluster.PeerID
	for _, m := range members {
		if m.Counts() {
			ids = append(ids, m.ID)
		} else if m.State == cluster.Dead || m.Drains() {
			dead = append(dead, m.ID)
		}
	}

	if err := a.setDeadPeers(sortPeers(dead)); err != nil {
		return err
	}

	ids = sortPeers(ids)
	a.members = ids
	a.membersLoaded = true
	if err := a.tx.Set(membersKey, encodePeers(ids)); err != nil {
		return err
	}
	return a.dropFreedOfNonMembers()
}

// setDeadPeers stores the members that do not count now, but still have a store: they are away for long, or are being
// drained. Without such members the key is deleted.
func (a *opApplier) setDeadPeers(ids []cluster.PeerID) error {
	_, found, err := a.tx.Get(deadKey)
	switch {
	case err != nil:
		return err
	case len(ids) > 0:
		return a.tx.Set(deadKey, encodePeers(ids))
	case found:
		return a.tx.Delete(deadKey)
	}
	return nil
}

// peersThatFree returns, sorted, the members that must delete their freed blocks: those that count, and those of
// setDeadPeers, which still have their stores.
func (a *opApplier) peersThatFree() ([]cluster.PeerID, error) {
	members, err := a.loadMembers()
	if err != nil {
		return nil, err
	}
	return withDeadPeers(a.tx, members)
}

// withDeadPeers returns the sorted members together with the peers of setDeadPeers.
func withDeadPeers(r stateReader, members []cluster.PeerID) ([]cluster.PeerID, error) {
	dead, err := readPeers(r, deadKey, "dead members")
	if err != nil || len(dead) == 0 {
		return members, err
	}
	return sortPeers(slices.Concat(members, dead)), nil
}

// dropFreedOfNonMembers deletes the lists of freed blocks of removed peers, which will never confirm them. It deletes
// up to DropMax keys, and the rest at the next change of the members.
func (a *opApplier) dropFreedOfNonMembers() error {
	freeingPeers, err := a.peersThatFree()
	if err != nil {
		return err
	}

	var keys [][]byte
	from := keyPrefix('f')
	for {
		var next cluster.PeerID
		found := false
		err := a.tx.Scan(keyPrefix('f'), from, func(k, _ []byte) bool {
			p := cluster.PeerID(k[2:22])
			if isMember(freeingPeers, p) {
				next = p
				found = true
				return false
			}
			keys = append(keys, slices.Clone(k))
			return len(keys) < DropMax
		})

		if err != nil || !found {
			return a.deleteAll(keys, err)
		}

		// The lists of this member stay, so the next scan begins after its last possible key.
		from = freedKey(next, ^uint64(0), ^uint32(0), ^uint16(0))
	}
}

// PeersThatFree returns the members whose stores still follow the log: all but the lost ones.
func (v *StateView) PeersThatFree() ([]cluster.PeerID, error) {
	members, err := readMembers(v.r)
	if err != nil {
		return nil, err
	}
	return withDeadPeers(v.r, members)
}
