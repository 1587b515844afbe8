package meta

import (
	"slices"

	"dfs/net/fault"
)

// conflictChecker checks the ops of one batch against the changes that other mounts have made meanwhile.
type conflictChecker struct {
	journal        uint64 // the session that has carried out the ops
	proposer       uint64 // that session or, after a crash, a later one of the same mount
	tracksChangers bool   // the format level is high enough for inodes to have lastChangers
	compareCtimes  bool   // the journal may be older than lastChangers, so only ctimes show some changes
	// The format level is high enough to ignore writes from before the batch's mount acquired a file.
	ignoresEarlierWrites bool
}

// checkConflicts returns the part of op that undoes no change by another mount, or fault.Conflict if there is no such
// part. The rules are:
//   - An op that writes or removes a file is refused if others have written to the file. Since level.Cooperation, only
//     writes after the batch's mount has acquired the file count.
//   - An op on attributes is refused if others have changed the inode. But its mode, owner and ACLs still apply, unless
//     others have set rights too.
//   - A write loses its attributes if others have set rights.
//
// Ctimes are compared only for a session's own batches. A later session that replays the journal compares clocks
// itself, because the ops that it repeats have other times.
func (c conflictChecker) checkConflicts(r stateReader, op Op) (Op, error) {
	touched := Touches(op)
	ino := touched.Overwrites
	at := touched.At
	if ino == 0 || ino == Nothing {
		return op, nil
	}

	// While the batch's mount has the delegation, no other mount can have changed the inode.
	n, ok, err := getInode(r, ino)
	if err != nil || !ok || n.DelegatedTo == c.journal || n.DelegatedTo == c.proposer {
		return op, err
	}
	ownSessions, err := c.ownSessions(r, &n)
	if err != nil {
		return op, err
	}

	changedByOthers := c.tracksChangers && n.ChangedByOthers(ownSessions)
	writtenByOthers := n.writtenByOthers(ownSessions)

	// Others have changed only the bytes or other attributes, so the op's rights still apply.
	if touched.AttrsOnly && changedByOthers && !c.compareCtimes && !n.RightsSetByOthers(ownSessions...) {
		if rights, has := onlyRights(op, writtenByOthers); has {
			return rights, nil
		}
	}

	switch {
	case touched.AttrsOnly && (changedByOthers || n.RightsSetByOthers(ownSessions...)),
		at != 0 && c.compareCtimes && c.journal == c.proposer && n.Ctime > at:
		return op, fault.New("batch", fault.Conflict, "inode %d was changed by another mount since", ino)
	case at == 0 && writtenByOthers && !(c.ignoresEarlierWrites && n.AcquiredBy(ownSessions)):
		return op, errWrittenSince(ino)
	case n.RightsSetByOthers(ownSessions...):
		return withoutAttrs(op), nil
	}
	return op, nil
}

// ownSessions returns the sessions that count as the batch's own mount: its journal's, its proposer's, and those among
// the last changers of n that have written to the same journal.
func (c conflictChecker) ownSessions(r stateReader, n *Inode) ([]uint64, error) {
	sessions := []uint64{c.journal, c.proposer}
	for _, s := range [...]uint64{n.Writer, n.lastChangers.attrSetter, n.lastChangers.acquirer,
		n.lastChangers.rightsSetter} {
		if s == 0 || slices.Contains(sessions, s) {
			continue
		}
		b, _, err := r.Get(journalKey(s))
		if err != nil {
			return nil, err
		}
		if readJournal(s, b).In == c.journal {
			sessions = append(sessions, s)
		}
	}
	return sessions, nil
}

// writtenByOthers reports whether the last write to n came from a session that is not in ours.
func (n *Inode) writtenByOthers(ours []uint64) bool {
	return n.Writer != 0 && !slices.Contains(ours, n.Writer)
}

func errWrittenSince(ino Ino) error {
	return fault.New("batch", fault.Conflict, "inode %d was written by another mount since", ino)
}
