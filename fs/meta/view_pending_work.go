package meta

import (
	"encoding/binary"

	"dfs/blockstore"
	"dfs/net/cluster"
)

// Orphans returns, in order, up to limit inodes after the given one that have no name and wait for ReapOrphans.
func (v *StateView) Orphans(after Ino, limit int) ([]Ino, error) {
	return v.scanInos(keyPrefix('o'), orphanKey(after+1), 2, limit)
}

// IsOrphan reports whether Orphans lists an inode.
func (v *StateView) IsOrphan(ino Ino) (bool, error) {
	_, found, err := v.r.Get(orphanKey(ino))
	return found, err
}

// TrimPending returns, in order, up to limit inodes after the given one that wait for TrimTruncated.
func (v *StateView) TrimPending(after Ino, limit int) (list []Ino, err error) {
	last := Ino(0)
	err = v.r.Scan(keyPrefix('t'), truncationPrefix(after+1), func(k, _ []byte) bool {
		if ino := Ino(uint64At(k, 2)); ino != last {
			if len(list) >= limit {
				return false
			}
			list = append(list, ino)
			last = ino
		}
		return true
	})
	return list, err
}

// DelegatedTo returns, in order, up to limit inodes after the given one that are delegated to a session.
func (v *StateView) DelegatedTo(session uint64, after Ino, limit int) ([]Ino, error) {
	return v.scanInos(delegationPrefix(session), delegationKey(session, after+1), 10, limit)
}

// DelegationHolders returns the sessions with delegations.
func (v *StateView) DelegationHolders() ([]uint64, error) {
	return v.sessionsUnder(keyPrefix('g'), func(s uint64) []byte { return delegationKey(s, 0) })
}

// sessionsUnder returns, in order, the sessions that have keys with a prefix. firstKey must return the lowest possible
// key of a session.
func (v *StateView) sessionsUnder(prefix []byte, firstKey func(uint64) []byte) (sessions []uint64, err error) {
	// Each round reads one key, and then jumps over the other keys of that session.
	for from, more := firstKey(0), true; more && err == nil; {
		more = false
		err = v.r.Scan(prefix, from, func(k, _ []byte) bool {
			s := uint64At(k, 2)
			sessions = append(sessions, s)
			from = firstKey(s + 1)
			more = s+1 != 0 // no session follows the highest number
			return false
		})
	}
	return sessions, err
}

// scanInos returns the inode numbers in up to limit keys with a prefix, from the key from on. off is the position of
// the number in a key.
func (v *StateView) scanInos(prefix, from []byte, off, limit int) (list []Ino, err error) {
	err = v.r.Scan(prefix, from, func(k, _ []byte) bool {
		if len(list) >= limit {
			return false
		}
		list = append(list, Ino(uint64At(k, off)))
		return true
	})
	return list, err
}

// Unsynced returns the peers with extents of ino's unsynced commits, sorted and without duplicates. fsync must sync
// them, too.
func (v *StateView) Unsynced(ino Ino) (peers []cluster.PeerID, err error) {
	err = scan(v.r, unsyncedPrefix(ino), nil, func(_, b []byte) (more bool, err error) {
		commit, err := decodeUnsyncedCommit(b)
		peers = append(peers, commit.peers...)
		return true, err
	})
	return sortPeers(peers), err
}

// ReplacedExtents returns the extents that unsynced commits to ino have replaced, completely or partly. They are
// freed only when those commits are stable (see isStable), because a power cut could still lose the new bytes.
func (v *StateView) ReplacedExtents(ino Ino) (map[blockstore.ID]bool, error) {
	// The keys by inode only name the commits. The replaced pieces are in the commits' parts (state_keys.go).
	var commitPrefixes [][]byte
	err := v.r.Scan(unsyncedPrefix(ino), nil, func(k, _ []byte) bool {
		if len(k) == 22 { // the length of an unsyncedByInoKey
			key := unsyncedKey(uint64At(k, 10), binary.BigEndian.Uint32(k[18:]), 0)
			commitPrefixes = append(commitPrefixes, key[:len(key)-2]) // without the number of the part
		}
		return true
	})

	replaced := map[blockstore.ID]bool{}
	for _, prefix := range commitPrefixes {
		if err != nil {
			return nil, err
		}
		err = scan(v.r, prefix, nil, func(k, b []byte) (more bool, err error) {
			part, err := decodeUnsyncedPart(k, b)
			for _, piece := range part.replaced {
				replaced[piece.Span.Extent] = true
			}
			return true, err
		})
	}
	return replaced, err
}

// UnsyncedInos returns, in order, up to limit inodes after the given one with unsynced commits.
func (v *StateView) UnsyncedInos(after Ino, limit int) (list []Ino, err error) {
	err = v.r.Scan(keyPrefix('w'), unsyncedPrefix(after+1), func(k, _ []byte) bool {
		if ino := Ino(uint64At(k, 2)); len(list) == 0 || list[len(list)-1] != ino {
			if len(list) >= limit {
				return false
			}
			list = append(list, ino)
		}
		return true
	})
	return list, err
}

// UnsyncedCommits returns the log index of the oldest unsynced commit, and whether there is one.
func (v *StateView) UnsyncedCommits() (lowest uint64, found bool, err error) {
	err = v.r.Scan(keyPrefix('v'), nil, func(k, _ []byte) bool {
		lowest = uint64At(k, 2)
		found = true
		return false
	})
	return lowest, found, err
}

// FreedSpansAtIndex is the spans that one log entry freed on a peer.
type FreedSpansAtIndex struct {
	Index uint64
	Spans []blockstore.Span
}

// FreedFor returns the spans that a peer has yet to delete and confirm, from the log entries after the given index,
// oldest first. It never divides a log entry, and stops when it has at least limit spans; limit must be positive.
// Several elements may have the same index.
func (v *StateView) FreedFor(
	peer cluster.PeerID, after uint64, limit int,
) (list []FreedSpansAtIndex, err error) {
	spanCount := 0
	err = scan(v.r, freedPrefix(peer), freedKey(peer, after+1, 0, 0), func(k, b []byte) (more bool, err error) {
		index := uint64At(k, 22)
		if spanCount >= limit && list[len(list)-1].Index != index {
			return false, nil
		}
		spans, err := decodeSpans(b)
		list = append(list, FreedSpansAtIndex{Index: index, Spans: spans})
		spanCount += len(spans)
		return true, err
	})
	return list, err
}
