package meta

import (
	"slices"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/wire"
)

// Mounts of 0.5.0 commit bytes beyond the end of a file before they are synced (Commit.Grows). These bytes are the
// file's unsynced tail. A power cut can take them, and a truncation then makes the file whole again
// (tail_truncate_lost.go). This file keeps track of where the tail begins.

// unsyncedCommit is the entry that an unsynced commit has under its inode.
type unsyncedCommit struct {
	key      []byte           // set by unsyncedAppendsOf
	peers    []cluster.PeerID // peers with replicas of the committed extents
	from, to int64            // bytes that it has appended, and that no fsync has covered; empty for other commits
}

// index returns the log index of the commit.
func (commit unsyncedCommit) index() uint64 { return uint64At(commit.key, 10) }

func (commit *unsyncedCommit) fields(f *wire.FieldCodec) {
	wire.Peers(f, &commit.peers, peersMax)
	if f.More(commit.from < commit.to) { // since level.Programs
		wire.Ints(f, &commit.from, &commit.to)
	}
}

func (commit unsyncedCommit) encode() []byte { return wire.AppendFields(nil, commit.fields) }

func decodeUnsyncedCommit(b []byte) (commit unsyncedCommit, err error) {
	err = wire.ReadFields(b, commit.fields)
	return commit, wrapCorrupt("unsynced commit", err)
}

// unsyncedAppendsOf returns the unsynced commits of a file whose ranges are not empty, oldest first.
func unsyncedAppendsOf(r stateReader, ino Ino) (list []unsyncedCommit, err error) {
	err = scan(r, unsyncedPrefix(ino), nil, func(k, b []byte) (more bool, err error) {
		commit, err := decodeUnsyncedCommit(b)
		if commit.from < commit.to {
			commit.key = slices.Clone(k)
			list = append(list, commit)
		}
		return true, err
	})
	return list, err
}

// unsyncedTail returns up to limit commits, newest first, that make up the unsynced tail of n: together they have added
// all pieces from some offset on. Bytes that a stable commit has added, and all before them, are never part of the
// tail.
func unsyncedTail(r stateReader, n *Inode, limit int) (end []unsyncedCommit, err error) {
	appends, err := unsyncedAppendsOf(r, n.Ino)
	if err != nil || len(appends) == 0 {
		return nil, err
	}

	truncations, err := loadTruncations(r, n)
	from := n.Size
	interrupted := false
	for _, commit := range slices.Backward(appends) {
		// A live record between two of these commits is from a stable one, so the unsynced tail begins after it.
		if gap := extent.Ceil(commit.to); err == nil && gap < from {
			err = scanRecords(r, n, gap, func(rec extentRecord) bool {
				interrupted = rec.Off < from && !truncations.isDoomed(rec)
				return rec.Off < from && !interrupted
			})
		}
		if err != nil || interrupted || len(end) == limit {
			break
		}
		end = append(end, commit)
		from = min(from, commit.from)
	}
	return end, err
}

// extendMax is the most commits that extendUnsyncedTail updates. It is part of the format.
const extendMax = 32

// extendUnsyncedTail makes the unsynced tail of n include the bytes that op is about to put behind it, or into its
// holes. The mount has synced these bytes, for example because they begin inside a block. But a truncation at an
// earlier lost piece removes them too.
func (a *opApplier) extendUnsyncedTail(n *loadedInode, op Commit) error {
	// A commit with Grows records its own range. One that stays inside a file without holes adds no bytes to the tail.
	onlyReplaces := op.End <= n.Size && int64(n.Blocks)*blockstore.Size >= n.Size
	if op.Grows || onlyReplaces || n.Size == 0 || len(op.Extents) == 0 {
		return nil
	}
	tailCommits, err := unsyncedTail(a.tx, &n.Inode, extendMax)
	for _, commit := range tailCommits {
		if size := max(n.Size, op.End); err == nil && commit.to < size {
			commit.to = size
			err = a.tx.Set(commit.key, commit.encode())
		}
	}
	return err
}

// FileTailDurability says whether a file could still be shortened after a power cut.
type FileTailDurability uint8

const (
	TailFirm     FileTailDurability = iota // it could not
	TailUnsynced                           // it could, until a RecordFsync
	TailSuspect                            // likewise, and some bytes may be lost already: there is a PowerCutTailCheck
)

// TailDurability implements View.
func (v *StateView) TailDurability(st Inode) (FileTailDurability, error) {
	if checked, err := v.isCheckingTail(st); err != nil || checked {
		return TailSuspect, err
	}
	appends, err := unsyncedAppendsOf(v.r, st.Ino)
	if slices.ContainsFunc(appends, func(commit unsyncedCommit) bool { return commit.from < st.Size }) {
		return TailUnsynced, err
	}
	return TailFirm, err
}
