package meta

import "bytes"

// untilCloseMark is the value under the key of a delegation if the file was created through the log, and not by a local
// op of its mount. The close of such a file waits for the log. The mark exists since level.Homes.
var untilCloseMark = []byte{2}

// delegateNew stores the proposer's delegation of the inode that op has created. Only a local op brings its own inode
// number, so a file without one gets untilCloseMark.
func (a *opApplier) delegateNew(ino Ino, op Create) error {
	var mark []byte
	if op.Type == File && op.Ino == 0 {
		hasLevel, err := a.tracksLastChangers()
		if err != nil {
			return err
		}
		if hasLevel {
			mark = untilCloseMark
		}
	}
	return a.tx.Set(delegationKey(a.proposal.Session, ino), mark)
}

// DelegatedUntilClose returns up to limit files whose delegations to a session have untilCloseMark. Their mount cannot
// have answered a close that the log lacks, so the leader ends these delegations as soon as the mount has no lease.
func (v *StateView) DelegatedUntilClose(session uint64, limit int) (inos []Ino, err error) {
	err = v.r.Scan(delegationPrefix(session), nil, func(k, mark []byte) bool {
		if bytes.Equal(mark, untilCloseMark) {
			inos = append(inos, Ino(uint64At(k, 10)))
		}
		return len(inos) < limit
	})
	return inos, err
}
