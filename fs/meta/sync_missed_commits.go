package meta

import (
	"math"
	"slices"

	"dfs/net/cluster"
)

// A commit becomes stable without waiting for absent peers. If such a peer lost power before it had synced the commit's
// data, it comes back without a replica that everybody counts on. So the state lists the file as missed by that peer,
// until the peer has checked the file and synced.

// syncedUpTo returns the log index up to which p has synced its data. For a peer that is no member it returns the
// highest index, because nothing waits for that peer.
func syncedUpTo(p cluster.PeerID, syncedByPeer map[cluster.PeerID]uint64, members []cluster.PeerID) uint64 {
	if !isMember(members, p) {
		return math.MaxUint64
	}
	return syncedByPeer[p]
}

// recordMissedCommit lists the file of a commit that becomes stable as missed by each of its peers that has not synced
// it. The key holds the log index up to which the peer must sync.
func (a *opApplier) recordMissedCommit(
	commit unsyncedCommitPart, syncedByPeer map[cluster.PeerID]uint64, members []cluster.PeerID,
) error {
	for _, p := range commit.peers {
		if syncedUpTo(p, syncedByPeer, members) >= commit.index {
			continue
		}
		if err := a.tx.Set(missedKey(p, commit.ino), appendUint64(nil, a.proposal.Index)); err != nil {
			return err
		}
	}
	return nil
}

// isMissedByAny reports whether a file is listed as missed by one of ps, which may then lack parts of it.
func (a *opApplier) isMissedByAny(ino Ino, ps []cluster.PeerID) (bool, error) {
	for _, p := range ps {
		if _, found, err := a.tx.Get(missedKey(p, ino)); found || err != nil {
			return found, err
		}
	}
	return false, nil
}

// caughtUpKeys returns up to limit keys of missed files that can be deleted, because their peers have synced far
// enough.
func caughtUpKeys(r stateReader, syncedByPeer map[cluster.PeerID]uint64, members []cluster.PeerID, limit int) (
	keys [][]byte, err error,
) {
	err = r.Scan(keyPrefix('u'), nil, func(k, v []byte) bool {
		if uint64At(v, 0) <= syncedUpTo(cluster.PeerID(k[2:22]), syncedByPeer, members) {
			keys = append(keys, slices.Clone(k))
		}
		return len(keys) < limit
	})
	return keys, err
}

// Missed returns, in order, up to limit inodes after the given one that a peer may lack extents of, because commits to
// them became stable while it was away.
func (v *StateView) Missed(by cluster.PeerID, after Ino, limit int) (list []Ino, err error) {
	err = v.r.Scan(missedPrefix(by), missedKey(by, after+1), func(k, _ []byte) bool {
		list = append(list, Ino(uint64At(k, 22)))
		return len(list) < limit
	})
	return list, err
}
