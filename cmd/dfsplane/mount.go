package main

import (
	"context"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/host/mounttab"
)

// mountFinder returns a function that tells where the drive of a data directory is mounted, "" nowhere.
func mountFinder(data string) func() string {
	if runtime.GOOS == "windows" {
		return daemonMountFinder(admin.NewClient(data).Status)
	}
	return (&mountPointCache{dataDir: data}).mount
}

// statusTimeout limits the wait for the daemon's answer.
const statusTimeout = 2 * time.Second

// daemonMountFinder is mountFinder without a table of mounts. Once the daemon has been ready, its answer holds: the
// mount point changes only with a new `dfsd up`, which starts a new sidecar.
func daemonMountFinder(status func(context.Context) (admin.Status, error)) func() string {
	var cachedPoint atomic.Pointer[string]
	return func() string {
		if point := cachedPoint.Load(); point != nil {
			return *point
		}
		ctx, cancel := context.WithTimeout(context.Background(), statusTimeout)
		defer cancel()
		st, err := status(ctx)
		if err != nil || !st.Self.Ready {
			return ""
		}
		point := st.Self.Mount
		if strings.HasSuffix(point, ":") { // X: alone means the current directory of that drive
			point += string(filepath.Separator)
		}
		cachedPoint.Store(&point)
		return point
	}
}

// mountCacheTTL is how long a mount point is remembered: every task needs it, and the table of mounts may be long.
const mountCacheTTL = time.Second

// mountPointCache remembers where the drive of a data directory is mounted. Safe for concurrent use.
type mountPointCache struct {
	dataDir string

	mu        sync.Mutex
	point     string
	expiresAt time.Time
}

// mount returns the mount point, "" if there is none.
func (p *mountPointCache) mount() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.point == "" || time.Now().After(p.expiresAt) {
		p.point = mountPointOf(p.dataDir)
		p.expiresAt = time.Now().Add(mountCacheTTL)
	}
	return p.point
}

// mountPointOf returns where the drive of a data directory is mounted, "" nowhere.
func mountPointOf(data string) string {
	mounts, err := mounttab.Mounts()
	if err != nil {
		return ""
	}
	m, _ := mounttab.WholeDrive(mounts, data)
	return m.Point
}
