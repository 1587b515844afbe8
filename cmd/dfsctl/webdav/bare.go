package webdav

import (
	"io/fs"
	"sync"
	"time"

	"dfs/net/clock"
)

const bareMax = 1 << 16

// version names a file with its attributes at one time.
type version struct {
	device, inode uint64
	changed       int64 // the ctime
}

// settled reports whether every further change makes a new version. The ctime never goes back, so it stays the same
// after a change by a machine whose clock is behind it.
func (v version) settled(now time.Time) bool { return now.Sub(time.Unix(0, v.changed)) > clock.SkewMax }

// bareFiles remembers the versions of files that have no stored properties, as nearly all. Asking the daemon for each
// file would take most of the time of a listing.
type bareFiles struct {
	mu      sync.Mutex
	settled map[version]bool // when it was asked; the others are asked again once they have settled
}

func (b *bareFiles) has(info fs.FileInfo, now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	v := versionOf(info)
	settled, known := b.settled[v]
	return settled || (known && !v.settled(now))
}

func (b *bareFiles) add(info fs.FileInfo, asked time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.settled == nil || len(b.settled) >= bareMax {
		b.settled = map[version]bool{}
	}
	v := versionOf(info)
	b.settled[v] = v.settled(asked)
}

func (b *bareFiles) remove(info fs.FileInfo) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.settled, versionOf(info))
}
