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
	"dfs/net/testenv"
)

func TestDiskRemovalEvictsOnlyPartOfTheTrash(t *testing.T) {
	Run(t, func(h *Home) {
		m := h.Add(Hardware{Capacity: 30 << 20, Disk: 60 << 20, Link: serverHardware.Link}, nil)
		for i := range 40 {
			name := fmt.Sprint("/", i)
			h.Must(m.Use(func(d Mount) error { return cmp.Or(d.SaveFile(name, make([]byte, 1<<20)), d.Unlink(name)) }))
		}

		start := time.Now()
		m.RemoveDisk()
		s := mustCtl(m, func(ctx context.Context, n *node.Node) (admin.Status, error) { return n.Status(ctx) })
		if s.Trash.Entries < 15 {
			h.Failf("%d entries are left after %v", s.Trash.Entries, time.Since(start))
		}
	})
}

func TestWritesDoNotCountOnUnreclaimableTrash(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	const files = 24
	for name, c := range map[string]struct {
		kept, removed int
		snapshot      bool
	}{
		"too scattered for a compaction": {kept: miB, removed: 80 * kiB},
		"kept by a snapshot":             {removed: miB, snapshot: true},
	} {
		t.Run(name, func(t *testing.T) {
			Run(t, func(h *Home) {
				m := h.Add(Hardware{Capacity: 40 * miB, Link: serverHardware.Link}, nil)
				for i := range files {
					h.Must(m.Use(func(d Mount) error {
						return cmp.Or(d.SaveFile(fmt.Sprint("/removed", i), make([]byte, c.removed)),
							d.SaveFile(fmt.Sprint("/kept", i), make([]byte, c.kept)))
					}))
					time.Sleep(time.Second)
				}

				if c.snapshot {
					h.Must(m.Ctl(func(ctx context.Context, n *node.Node) error {
						_, err := n.CreateSnapshot(ctx, "/", "all", false)
						return err
					}))
				}

				time.Sleep(15 * time.Second) // no bytes count as in flight any more
				for i := range files {
					h.Must(m.Use(func(d Mount) error { return d.Unlink(fmt.Sprint("/removed", i)) }))
				}
				writeUntilFull(m)
			})
		})
	}
}
