package meta

import "bytes"

// untilCloseMark is the value of the delegation of a file that was not created by a local op, since level.Homes. The
// close of such a file waits for the log.
var untilCloseMark = []byte{2}

// delegateNew records the delegation of the inode that op has created.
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

// DelegatedUntilClose returns up to limit files of a session whose delegations cannot hide a close.
func (v *StateView) DelegatedUntilClose(session uint64, limit int) (inos []Ino, err error) {
	err = v.r.Scan(delegationPrefix(session), nil, func(k, mark []byte) bool {
		if bytes.Equal(mark, untilCloseMark) {
			inos = append(inos, Ino(uint64At(k, 10)))
		}
		return len(inos) < limit
	})
	return inos, err
}
