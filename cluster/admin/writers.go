package admin

import "context"

// Writing says whether a file has a writer. It names neither the program nor its user.
type Writing struct {
	State  string `json:"state"`
	Reason string `json:"reason,omitempty"` // for people: the silent peers, or the error
	// Written is FileStat.Written for the bytes that this peer's mount shows, or 0 if that is unknown.
	Written uint64 `json:"written,omitempty"`
	// Lost says that the drive has given up data, and that no member has some bytes of the file. A cache may hide that.
	Lost bool `json:"lost,omitempty"`
}

// The states of Writing.
const (
	WriterNone    = "none"
	WriterOpen    = "open"    // it is open or mapped for writing, or its last bytes are on their way
	WriterUnknown = "unknown" // a peer that still has its session does not answer
	WriterAbsent  = "absent"  // there is no such file
	WriterDenied  = "denied"  // the caller may not read it
	WriterFailed  = "failed"
)

// WriterHandler tells programs that copy files whether a file is being written.
type WriterHandler interface {
	// Writers asks all mounts about files that the CallerCredentials may read, and returns one answer for each path.
	// After WriterNone, this peer's mount shows all writes through descriptors that were opened before the call.
	Writers(ctx context.Context, paths []string) ([]Writing, error)
	// CloneSource names the bytes of a file that the CallerCredentials may read. The answer is zero if the file may
	// have a writer, or if a clone into the file "to" would move the bytes, or be less safe than a copy of them.
	CloneSource(ctx context.Context, from, to string) (CloneSource, error)
}

var writersVerb = registerVerb(verbSpec[WriterHandler, []Writing]{
	name:   "writers",
	access: checkedByNode,
	answer: func(h WriterHandler, r verbCall) ([]Writing, error) {
		paths := make([]string, len(r.Paths))
		for i, p := range r.Paths {
			paths[i] = string(p)
		}
		return h.Writers(r.ctx, paths)
	},
})

// Writers divides the paths among as many questions as they need.
func (c *Client) Writers(ctx context.Context, paths []string) (results []Writing, err error) {
	for {
		batch := fittingPaths(paths)
		answers, err := writersVerb.call(ctx, c, verbArgs{Paths: batch})
		if err != nil {
			return nil, err
		}
		results = append(results, answers...)
		paths = paths[len(batch):]
		if len(paths) == 0 {
			return results, nil
		}
	}
}

// fittingPaths returns as many of the first paths as fit into a question, and at least one.
func fittingPaths(paths []string) (first []Path) {
	room := requestBytesMax - len(`{"paths":[]}`)
	for _, p := range paths {
		text, _ := Path(p).MarshalJSON() // every path has an encoding
		room -= len(text) + len(",")
		if room < 0 && len(first) > 0 {
			break
		}
		first = append(first, Path(p))
	}
	return first
}
