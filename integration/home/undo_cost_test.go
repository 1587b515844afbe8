//go:build linux

package home

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore/disk"
	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/testenv"
)

// saveCost is the mean cost of a save.
type saveCost struct{ trips, flushes float64 }

// costOfSaves lets the distant laptop overwrite a file, in a home with this rule for the trash.
func costOfSaves(t *testing.T, keep string, size int, newFolder bool) (cost saveCost) {
	const times = 30
	runWithOneVoter(t, func(c *oneVoterFixture) {
		c.Must(c.voter.Ctl(func(ctx context.Context, n *node.Node) error {
			_, err := n.SetLayout(ctx, "/", "trash="+keep)
			return err
		}))

		rng := newRandomSource(1)
		creator := c.voter
		if newFolder {
			creator = c.laptop
		}
		c.Must(creator.Use(func(d Mount) error { return d.Mkdir("/d") }))
		c.Must(creator.Use(func(d Mount) error { return d.SaveFile("/d/note", rng.bytes(size)) }))

		var flushes atomic.Int64
		defer c.voter.BeforeCalls(func(call disk.Syscall) {
			if isSync(call) {
				flushes.Add(1)
			}
		})()

		var took time.Duration
		for range times {
			began := time.Now()
			c.Must(c.laptop.Use(func(d Mount) error {
				return d.overwrite("/d/note", func(f File) error { return f.WriteAt(rng.bytes(size), 0) })
			}))
			took += time.Since(began)
			time.Sleep(time.Second / 2)
		}

		cost = saveCost{float64(took) / float64(times*laptopRoundTrip), float64(flushes.Load()) / times}
		list := mustCtl(c.laptop, func(ctx context.Context, n *node.Node) (admin.FileVersions, error) {
			return n.Versions(ctx, admin.VersionAsk{Path: "/d/note"})
		})
		if keep != "off" && list.Total != times {
			c.Failf("%d saves have left %d versions", times, list.Total)
		}
	})
	return cost
}

func TestVersionsCostNoRoundTripOrFlush(t *testing.T) {
	const chance = 0.3 // background work falls differently from run to run
	for _, size := range testenv.ByTier([]int{100}, []int{100, 8000, 100_000}, []int{100, 8000, 100_000, miB}) {
		for _, newFolder := range []bool{false, true} {
			without := costOfSaves(t, "off", size, newFolder)
			with := costOfSaves(t, "7d", size, newFolder)
			t.Logf("%d bytes, new folder %v: round trips and flushes are %.2f, and %.2f with versions",
				size, newFolder, without, with)
			if with.trips > without.trips+chance || with.flushes > without.flushes+chance {
				t.Fail()
			}
		}
	}
}
