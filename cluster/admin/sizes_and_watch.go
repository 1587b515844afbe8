package admin

import (
	"context"
	"time"

	"dfs/net/fault"
)

// SizesMax is the largest number of entries in Sizes, and of owners in OwnerSizes.
const SizesMax = 10_000

// Size is the sum of a file, or of a directory with everything in it. A file with several names counts once.
type Size struct {
	Bytes       int64 `json:"bytes"`       // the lengths of the files
	Used        int64 `json:"used_bytes"`  // their blocks: without holes, and without copies
	Files       int64 `json:"files"`       // everything but directories
	Directories int64 `json:"directories"` // a directory counts itself
	Unlisted    int64 `json:"unlisted"`    // directories that the caller may not list; their contents are left out
}

// Sizes is the answer of dfsctl du.
type Sizes struct {
	Schema int    `json:"schema"`
	Path   string `json:"path"`
	Name   []byte `json:"path_bytes,omitempty"` // Path, if it is not UTF-8
	Size
	Entries []SizedEntry `json:"entries"` // the largest first
	More    int          `json:"more"`    // number of smaller entries that are left out
	Note    string       `json:"note,omitempty"`
}

// SizedEntry is an entry of a directory with its size.
type SizedEntry struct {
	Path string `json:"path"`
	Name []byte `json:"path_bytes,omitempty"`
	Type string `json:"type"`
	Size
}

// OwnerSizes is the answer of dfsctl du --by-owner.
type OwnerSizes struct {
	Schema int    `json:"schema"`
	Path   string `json:"path"`
	Name   []byte `json:"path_bytes,omitempty"` // Path, if it is not UTF-8
	Size
	Owners []OwnerSize `json:"owners"` // the largest first
	More   int         `json:"more"`   // number of smaller owners that are left out
	Note   string      `json:"note,omitempty"`
}

// OwnerSize is the sum of the files and directories that one user owns in a tree.
type OwnerSize struct {
	UID      uint32 `json:"uid"`            // on this machine
	DriveUID uint32 `json:"drive_uid"`      // as stored on the drive
	User     string `json:"user,omitempty"` // the name, if it is known
	Size
}

// WatchAsk asks for events.
type WatchAsk struct {
	Path Path          `json:"path"`
	From uint64        `json:"from,omitempty"`    // the first log index; 0: from now on
	Wait time.Duration `json:"wait_ns,omitempty"` // for the first event
	// Again says that Path and From are those of an earlier answer. Path then need not exist any more.
	Again bool `json:"again,omitempty"`
	// Passive lets the peer rest and go on standby meanwhile. Events may then come a second later.
	Passive bool `json:"passive,omitempty"`
}

// FileEvents is the answer to a WatchAsk.
type FileEvents struct {
	Path   Path        `json:"path"` // without symbolic links
	Events []FileEvent `json:"events"`
	Missed bool        `json:"missed"` // the peer does not have all events before Next
	Next   uint64      `json:"next"`   // the index at which to continue

	Losses uint64 `json:"losses,omitempty"` // see ClusterStatus; a loss has no event
}

// FileEvent is one line of dfsctl watch.
type FileEvent struct {
	Schema   int       `json:"schema"`
	Index    uint64    `json:"index"`
	Time     time.Time `json:"time"`
	Event    string    `json:"event"` // create, change, rename, exchange, remove or missed
	Path     string    `json:"path"`
	Name     []byte    `json:"path_bytes,omitempty"`
	From     string    `json:"from,omitempty"` // the old path of a rename, or the other path of an exchange
	FromName []byte    `json:"from_bytes,omitempty"`
	Type     string    `json:"type,omitempty"`
	Ino      uint64    `json:"ino,omitempty"`
}

// TreeHandler measures and watches directory trees, with the rights of the CallerCredentials.
type TreeHandler interface {
	// Sizes adds up path, and returns its top largest entries. It returns fault.NotExist or fault.Permission.
	Sizes(ctx context.Context, path string, top int) (Sizes, error)
	// SizesByOwner adds up the same files as Sizes, and returns their top largest owners.
	SizesByOwner(ctx context.Context, path string, top int) (OwnerSizes, error)
	// Watch returns the next events below a path.
	Watch(ctx context.Context, ask WatchAsk) (FileEvents, error)
}

var sizesVerb = registerVerb(verbSpec[TreeHandler, Sizes]{
	name:   "du",
	access: checkedByNode,
	answer: func(h TreeHandler, r verbCall) (Sizes, error) {
		return h.Sizes(r.ctx, r.path(), min(max(r.Top, 0), SizesMax))
	},
})

func (c *Client) Sizes(ctx context.Context, path string, top int) (Sizes, error) {
	return sizesVerb.call(ctx, c, verbArgs{Path: Path(path), Top: top})
}

var sizesByOwnerVerb = registerVerb(verbSpec[TreeHandler, OwnerSizes]{
	name:   "du-by-owner",
	access: checkedByNode,
	answer: func(h TreeHandler, r verbCall) (OwnerSizes, error) {
		return h.SizesByOwner(r.ctx, r.path(), min(max(r.Top, 0), SizesMax))
	},
})

func (c *Client) SizesByOwner(ctx context.Context, path string, top int) (OwnerSizes, error) {
	return sizesByOwnerVerb.call(ctx, c, verbArgs{Path: Path(path), Top: top})
}

var watchVerb = registerVerb(verbSpec[TreeHandler, FileEvents]{
	name:      "watch",
	access:    checkedByNode,
	isPassive: func(q verbArgs) bool { return q.Watch != nil && q.Watch.Passive },
	answer: func(h TreeHandler, r verbCall) (FileEvents, error) {
		if r.Watch == nil {
			return FileEvents{}, fault.New("watch", fault.Invalid, "which path?")
		}
		return h.Watch(r.ctx, *r.Watch)
	},
})

func (c *Client) Watch(ctx context.Context, ask WatchAsk) (FileEvents, error) {
	return watchVerb.call(ctx, c, verbArgs{Watch: &ask})
}
