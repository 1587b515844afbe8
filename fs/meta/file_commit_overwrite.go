package meta

import (
	"hash/fnv"
	"slices"
	"sort"
	"time"

	"dfs/fs/extent"
	"dfs/net/fault"
)

// A mount that comes back after an absence must not overwrite newer bytes with its late commits (fs/writeback/late.go).
// So each op reports which bytes it has changed, and a commit can require that the blocks under it are unchanged.

// ByteRange is the bytes [Off, End) of a file.
type ByteRange struct{ Off, End int64 }

// WrittenMax is the most ranges in Commit.Written.
const WrittenMax = 2 * CommitExtentsMax

// RaceWindow is the time within which two writes count as simultaneous; see Commit.Races. It is part of the format.
const RaceWindow = Time(2 * time.Second)

// WrittenRanges says which bytes of a file an op has replaced.
type WrittenRanges struct {
	Ino      Ino
	Ranges   []ByteRange
	TruncGen uint64 // the file's new Inode.TruncGen if the op has made it shorter; otherwise 0
	Emptied  bool   // the op has truncated an empty file, which leaves no trace in the inode
}

// noteReplacedRanges reports in the op's Change that it has replaced these bytes of n.
func (a *opApplier) noteReplacedRanges(n *loadedInode, ranges ...ByteRange) {
	a.change.Writes = append(a.change.Writes, WrittenRanges{Ino: n.Ino, Ranges: ranges})
}

// Ranges returns the bytes that c writes. Without c.Written they follow from the extents, and so may include the rest
// of a partly written block.
func (c Commit) Ranges() (list []ByteRange) {
	if len(c.Written) > 0 {
		return c.Written
	}
	for _, e := range c.Extents {
		r := ByteRange{e.Off, e.End()}
		if c.Append {
			r.Off = max(r.Off, c.AppendAt)
		}
		if c.End > r.Off {
			r.End = min(r.End, c.End)
		}
		if k := len(list) - 1; k >= 0 && list[k].End == r.Off {
			list[k].End = r.End
		} else {
			list = append(list, r)
		}
	}
	return list
}

// Fingerprint returns a hash of the blocks of the map old that lie under the given extents, for Commit.Over. It is
// never 0, and is part of the format.
func Fingerprint(old extent.Map, extents []extent.Extent) uint64 {
	sum := fnv.New64a()
	var b []byte
	for _, e := range extents {
		first := sort.Search(len(old), func(i int) bool { return old[i].End() > e.Off })
		for _, o := range old[first:] {
			under, ok := o.Clip(e.Off, e.End())
			if !ok {
				break
			}
			b = appendSpan(appendUint64(b[:0], uint64(under.Off)), under.Span)
			sum.Write(b)
		}
	}
	return sum.Sum64() | 1
}

// checkYield returns fault.Conflict if op would overwrite a write that its writer has not seen. See Commit.YieldsFrom,
// Over and Races.
func (a *opApplier) checkYield(n *loadedInode, truncations pendingTruncations, op Commit) error {
	// The op asks for no check, or the writer has seen the last write, or has made it. With Over the last case is not
	// enough: the blocks are compared, whoever has written last.
	if op.YieldsFrom == 0 || n.DataGen < op.YieldsFrom || (op.Over == 0 && n.Writer == a.proposal.Session) {
		return nil
	}
	// The last write has raced with this one, and may be overwritten. That needs a ctime that has moved: an unchanged
	// one proves nothing, because the last writer's clock may be behind it.
	if op.Races != 0 && n.Ctime > op.Races && n.Ctime-op.Races <= RaceWindow {
		return nil
	}
	if op.Over != 0 {
		records, err := recordsUnder(a.tx, &n.Inode, op.Extents)
		var old extent.Map
		for _, rec := range slices.DeleteFunc(records, truncations.isDoomed) {
			old = append(old, rec.Extent)
		}
		if err != nil || Fingerprint(old, op.Extents) == op.Over {
			return err
		}
	}
	return fault.New("commit", fault.Conflict, "inode %d was written by another mount", n.Ino)
}
