package pin

import (
	"cmp"
	"context"
	"errors"

	"dfs/blockstore"
	"dfs/net/fault"
)

// State says how much of a pin is in the cache.
type State string

const (
	Scanning   State = "scanning"   // its files are not all known yet
	Fetching   State = "fetching"   // blocks are missing, and are being fetched
	Checking   State = "checking"   // all blocks are present, and some must still be read to find damage
	Complete   State = "complete"   // all files can be read without other peers, also after a power cut
	Partial    State = "partial"    // likewise, except for those that the user may not read
	Incomplete State = "incomplete" // blocks are missing, and the last try for each of their files has failed
	Missing    State = "missing"    // the path leads to nothing that the user may pin
)

// Status describes a pin. The figures are those of the files that are known and that the user may read.
type Status struct {
	Pin
	State            State
	Problem          error
	Files, FilesHere int64
	Bytes, BytesHere int64
	Denied           int64 // files and directories that the user may not read
}

// IsCached reports whether all that the user may read is in the cache.
func (s *Status) IsCached() bool { return s.State == Complete || s.State == Partial }

var errTooManyFiles = fault.New("pin", fault.TooBig, "the pins of this machine have more than %d files", inodesMax)

// List describes the pins for which match is true, as of the changes that this peer has applied. It takes time for each
// of their files.
func (set *Set) List(ctx context.Context, match func(Pin) bool) (list []Status, err error) {
	err = set.withTrees(ctx, func() error {
		_, problem := set.updateTrees()
		for _, t := range set.trees {
			if match(t.Pin) {
				list = append(list, t.status(problem))
			}
		}
		if errors.Is(set.loadErr, fault.Corrupt) {
			return fault.Advise(set.loadErr, "add the pins again with dfsctl pin add")
		}
		return set.loadErr
	})

	// A pin may be called cached only once its blocks and the state would survive a power cut.
	for _, s := range list {
		if err == nil && s.IsCached() {
			return list, cmp.Or(set.opts.Cache.Sync(ctx), set.opts.SaveState(ctx))
		}
	}
	return list, err
}

// status counts the blocks of t in the cache. problem is the error of the last step.
func (t *pinnedTree) status(problem error) Status {
	s := Status{Pin: t.Pin, Problem: problem}
	var hasUntried, hasAbsentBlocks, hasLackingFiles bool

	for ino, n := range t.nodes {
		if n.denied {
			s.Denied++
		}
		if n.truncated {
			s.Problem = errTooManyFiles
		}
		if !n.isFile {
			continue
		}

		var lackingBytes int64
		for _, span := range n.spans {
			present, sound := t.set.opts.Cache.Has(span)
			lackingBytes += int64(span.Count-sound) * blockstore.Size
			hasAbsentBlocks = hasAbsentBlocks || present < span.Count
		}
		s.Files++
		s.Bytes += n.size
		s.BytesHere += max(0, n.size-lackingBytes)
		if lackingBytes == 0 {
			s.FilesHere++
			continue
		}

		err := t.incompleteFiles[ino]
		hasLackingFiles = true
		hasUntried = hasUntried || err == nil
		if s.Problem == nil || errors.Is(err, fault.NoSpace) {
			s.Problem = err
		}
	}

	switch {
	case problem != nil || len(t.staleInodes) > 0:
		s.State = Scanning
	case t.root == 0:
		s.State = Missing
		s.Problem = t.rootErr
	case hasUntried && hasAbsentBlocks:
		s.State = Fetching
	case hasUntried:
		s.State = Checking
	case hasLackingFiles || s.Problem != nil:
		s.State = Incomplete
	case s.Denied > 0:
		s.State = Partial
	default:
		s.State = Complete
	}
	return s
}
