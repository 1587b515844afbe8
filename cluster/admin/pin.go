package admin

import (
	"context"

	"dfs/net/fault"
)

// Requests about pins.
const (
	PinList   = "list"
	PinAdd    = "add"
	PinRemove = "remove"
	PinCheck  = "check" // begins to read all pinned data again
)

// PinAsk is a request about pins.
type PinAsk struct {
	Do   string `json:"do"`
	Path Path   `json:"path,omitempty"`
}

// Pins is the output of `dfsctl pin`.
type Pins struct {
	Schema     int        `json:"schema"`
	Pins       []Pin      `json:"pins"`
	Cache      CacheUsage `json:"cache"`
	WhenCutOff string     `json:"when_cut_off"`
	Note       string     `json:"note,omitempty"` // why the newest changes of the drive may be unknown here
}

// CacheUsage describes the cache of a peer.
type CacheUsage struct {
	SizeBytes   int64 `json:"size_bytes"` // 0: there is none
	UsedBytes   int64 `json:"used_bytes"`
	PinnedBytes int64 `json:"pinned_bytes"` // a part of UsedBytes
}

// States of a pin; docs/laptops.md explains them.
const (
	PinScanning   = "scanning"
	PinFetching   = "fetching"
	PinChecking   = "checking"
	PinComplete   = "complete"
	PinPartial    = "partial"
	PinIncomplete = "incomplete"
	PinMissing    = "missing"
)

// Pin is one pinned path. The figures are those of the files that its user may read.
type Pin struct {
	Path       Path   `json:"path"`
	UID        uint32 `json:"uid"`
	State      string `json:"state"`
	Problem    string `json:"problem,omitempty"`
	Next       string `json:"next,omitempty"` // what to do about the problem
	NoRoom     bool   `json:"no_room"`        // the problem is a full cache or disk
	Files      int64  `json:"files"`
	FilesHere  int64  `json:"files_here"`
	Bytes      int64  `json:"bytes"`
	BytesHere  int64  `json:"bytes_here"`
	Unreadable int64  `json:"unreadable"` // files and directories that are left out for lack of rights
}

// PinHandler keeps trees in the cache, with the rights of the CallerCredentials.
type PinHandler interface {
	// Pin carries a request out, and returns the caller's pins of the path, or all of them if there is no path. Root
	// and the daemon's user get those of all users. Errors: fault.NotExist, Permission; Refused without a cache.
	Pin(ctx context.Context, ask PinAsk) (Pins, error)
}

var pinVerb = registerVerb(verbSpec[PinHandler, Pins]{
	name:   "pin",
	access: checkedByNode,
	answer: func(h PinHandler, r verbCall) (Pins, error) {
		if r.Pin == nil {
			return Pins{}, fault.New("pin", fault.Invalid, "list, add or remove?")
		}
		return h.Pin(r.ctx, *r.Pin)
	},
})

func (c *Client) Pin(ctx context.Context, ask PinAsk) (Pins, error) {
	return pinVerb.call(ctx, c, verbArgs{Pin: &ask})
}
