//go:build linux

package home

import (
	"cmp"
	"context"
	"fmt"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
)

func TestTrashGivesWayToADiskRemoval(t *testing.T) {
	Run(t, func(h *Home) {
		m := h.Add(Hardware{Capacity: 30 << 20, Disk: 60 << 20, Link: server.Link}, nil)
		for i := range 40 {
			name := fmt.Sprint("/", i)
			h.Must(m.Use(func(d Mount) error { return cmp.Or(d.SaveFile(name, make([]byte, 1<<20)), d.Unlink(name)) }))
		}
		began := time.Now()
		m.RemoveDisk()
		s := ask(m, func(ctx context.Context, n *node.Node) (admin.Status, error) { return n.Status(ctx) })
		if s.Trash.Entries < 15 {
			h.Failf("%d entries are left after %v", s.Trash.Entries, time.Since(began))
		}
	})
}
