package main

import (
	"sync"
	"time"

	"dfs/cmd/internal/cli"
)

// mountCachedFor is how long a mount point is remembered: every task needs it, and the table of mounts may be long.
const mountCachedFor = time.Second

// mountCache remembers where the drive of a data directory is mounted. Safe for concurrent use.
type mountCache struct {
	data string

	mu    sync.Mutex
	point string
	until time.Time
}

// mount returns the mount point, "" if there is none.
func (p *mountCache) mount() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.point == "" || time.Now().After(p.until) {
		p.point, p.until = mountOf(p.data), time.Now().Add(mountCachedFor)
	}
	return p.point
}

// mountOf returns where the drive of a data directory is mounted, "" nowhere.
func mountOf(data string) string {
	mounts, err := cli.Mounts()
	if err != nil {
		return ""
	}
	for _, m := range mounts {
		if m.Data == data {
			return m.Point
		}
	}
	return ""
}
