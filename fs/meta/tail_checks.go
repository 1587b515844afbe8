package meta

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"dfs/blockstore"
	"dfs/net/cluster"
	"dfs/net/wire"
)

// PowerCutTailCheck finds out whether a power cut has taken the unsynced tail of a file (tail_unsynced.go). It collects
// reports from the peers that should hold the tail's pieces. A holder may stay off for days. So the check outlasts the
// unsynced commits, later writes, and the file itself, whose pieces a snapshot may keep.
type PowerCutTailCheck struct {
	DataGen uint64           // the file's DataGen with that tail; it identifies the check
	Writer  uint64           // the session that wrote the tail
	Lost    int64            // offset of the first piece that all its holders lack; SizeMax: none
	Waiting []cluster.PeerID // peers that have not reported, or are the last holder of a lost piece

	from, to     int64         // the bytes of the tail
	minBornAfter uint64        // the lowest bornAfter of the pieces; older bytes of the range may be in shadows
	newestExtent blockstore.ID // of the pieces; later writes to the range have higher IDs
	fsynced      bool          // the file was whole at an fsync, so only its shadows are left to check
}

// covers reports whether rec, from the map of the file or shadow "in", is one of the checked pieces. Older and newer
// bytes at the same offsets are not, and after an fsync neither is anything in the file itself.
func (c PowerCutTailCheck) covers(in Ino, rec extentRecord) bool {
	return (in.IsShadow() || !c.fsynced) && c.isInRange(rec) && rec.bornAfter >= c.minBornAfter &&
		bytes.Compare(rec.Span.Extent[:], c.newestExtent[:]) <= 0
}

// isInRange reports whether rec begins in the tail, and is an ordinary replicated record.
func (c PowerCutTailCheck) isInRange(rec extentRecord) bool {
	return c.from <= rec.Off && rec.Off < c.to && rec.Inline == "" && !rec.striped() && !rec.isFarOnly()
}

// CanTruncate reports whether TruncateLostFileTail may shorten the file st: a piece is lost, the file has not been
// written since, and no fsync has covered it.
func (c PowerCutTailCheck) CanTruncate(st Inode) bool {
	return c.DataGen == st.DataGen && c.Lost < st.Size && !c.fsynced
}

// PowerCutTailChecks are the checks of one file, newest first. The power may fail again while a holder is off.
type PowerCutTailChecks []PowerCutTailCheck

// tailChecksMax limits the checks of a file. It is part of the format.
const tailChecksMax = 16

func (checks *PowerCutTailChecks) fields(f *wire.FieldCodec) {
	wire.List(f, (*[]PowerCutTailCheck)(checks), tailChecksMax, func(c *PowerCutTailCheck) {
		wire.Uints(f, &c.DataGen, &c.Writer, &c.minBornAfter)
		wire.Ints(f, &c.Lost, &c.from, &c.to)
		wire.Bools(f, &c.fsynced)
		wire.Peers(f, &c.Waiting, peersMax)
		wire.Fixed(f, c.newestExtent[:])
	})
}

func tailChecksKey(i Ino) []byte { return appendUint64(keyPrefix('U'), uint64(i)) }

// getTailChecks returns the checks of a file, without the removed peers in their Waiting lists.
func getTailChecks(r stateReader, ino Ino) (checks PowerCutTailChecks, err error) {
	found, err := readValue(r, tailChecksKey(ino), "check of an end", checks.fields)
	if err != nil || !found {
		return nil, err
	}

	members, err := readMembers(r)
	if err == nil {
		members, err = withDeadPeers(r, members)
	}

	// A removed peer will never report, so the check does not wait for it.
	for i, c := range checks {
		checks[i].Waiting = slices.DeleteFunc(c.Waiting, func(p cluster.PeerID) bool { return !isMember(members, p) })
	}
	return checks, err
}

// putTailChecks stores the checks of a file. It drops those that wait for no peer, because they are finished.
func (a *opApplier) putTailChecks(ino Ino, checks PowerCutTailChecks) error {
	if checks = slices.DeleteFunc(checks, func(c PowerCutTailCheck) bool {
		return len(c.Waiting) == 0
	}); len(checks) == 0 {
		return a.tx.Delete(tailChecksKey(ino))
	}
	return a.tx.Set(tailChecksKey(ino), wire.AppendFields(nil, checks.fields))
}

// byDataGen returns the check with the given DataGen, or nil.
func (checks PowerCutTailChecks) byDataGen(dataGen uint64) *PowerCutTailCheck {
	if i := slices.IndexFunc(checks, func(c PowerCutTailCheck) bool { return c.DataGen == dataGen }); i >= 0 {
		return &checks[i]
	}
	return nil
}

// nextCheck returns a new check for the unsynced tail that n has got since its other checks began. The check waits for
// no peer if there is no such tail, or if the file has tailChecksMax checks already.
func (checks PowerCutTailChecks) nextCheck(r stateReader, n *Inode) (PowerCutTailCheck, error) {
	c := PowerCutTailCheck{
		DataGen:      n.DataGen,
		Writer:       n.Writer,
		Lost:         SizeMax,
		from:         n.Size,
		to:           n.Size,
		minBornAfter: math.MaxUint64,
	}
	unsyncedCommits, err := unsyncedTail(r, n, DropMax)
	if err != nil || len(checks) == tailChecksMax {
		return c, err
	}

	for _, commit := range unsyncedCommits {
		// Skip commits whose bytes were truncated since, and those that an earlier check covers.
		if commit.from < n.Size && (len(checks) == 0 || commit.index() > checks[0].DataGen) {
			c.from = min(c.from, commit.from)
			c.Waiting = sortPeers(append(c.Waiting, commit.peers...))
		}
	}

	// Note the age of the tail's pieces, by which covers tells them from other bytes at the same offsets.
	reader := newSnapshotAwareReader(r)
	err = reader.eachLiveRecord(n, c.from, c.to, func(rec extentRecordWithOwner) bool {
		if id := rec.Span.Extent; c.isInRange(rec.extentRecord) {
			c.minBornAfter = min(c.minBornAfter, rec.bornAfter)
			if bytes.Compare(id[:], c.newestExtent[:]) > 0 {
				c.newestExtent = id
			}
		}
		return true
	})
	return c, err
}

// TailChecks returns the checks of a file, which may be gone.
func (v *StateView) TailChecks(ino Ino) (PowerCutTailChecks, error) {
	return getTailChecks(v.r, ino)
}

// NextTailCheck returns the check that a ReportMissingFileTail would add to those of a file.
func (v *StateView) NextTailCheck(st Inode, checks PowerCutTailChecks) (PowerCutTailCheck, error) {
	return checks.nextCheck(v.r, &st)
}

// isCheckingTail reports whether the peers are checking a tail of st that no fsync has covered.
func (v *StateView) isCheckingTail(st Inode) (bool, error) {
	checks, err := getTailChecks(v.r, st.Ino)
	return slices.ContainsFunc(checks, func(c PowerCutTailCheck) bool { return !c.fsynced && c.from < st.Size }), err
}

// FilesWithTailChecks returns, in order, up to limit inodes after the given one that have a PowerCutTailCheck.
func (v *StateView) FilesWithTailChecks(after Ino, limit int) ([]Ino, error) {
	return v.scanInos(keyPrefix('U'), tailChecksKey(after+1), 2, limit)
}

// CheckedPieces returns the pieces of a check that a file and its shadows still have. more says that a truncation has
// doomed further pieces, which TrimTruncated may move to a shadow.
func (v *StateView) CheckedPieces(
	ino Ino, c PowerCutTailCheck,
) (list []InodeExtentPair, more bool, _ error) {
	shadows, err := shadowsFrom(v.r, ino, c.minBornAfter)
	if err != nil {
		return nil, false, err
	}

	for _, ownerIno := range append([]Ino{ino}, shadows...) {
		n, found, err := getInode(v.r, ownerIno)
		if err != nil {
			return nil, false, err
		} else if !found {
			continue
		}

		truncations, err := loadTruncations(v.r, &n)
		err = cmp.Or(err, scanRecords(v.r, &n, c.from, func(rec extentRecord) bool {
			if truncations.isDoomed(rec) {
				more = true
			} else if c.covers(ownerIno, rec) {
				list = append(list, InodeExtentPair{ownerIno, rec.Extent})
			}
			return rec.End() < c.to
		}))
		if err != nil {
			return nil, false, err
		}
	}
	return list, more, nil
}
