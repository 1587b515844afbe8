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
func costOfSaves(t *testing.T, retention string, size int, newFolder bool) (cost saveCost) {
	const times = 30
	runWithOneVoter(t, func(h *oneVoterFixture) {
		h.Must(h.voter.Ctl(func(ctx context.Context, n *node.Node) error {
			_, err := n.SetLayout(ctx, "/", "trash="+retention)
			return err
		}))

		rng := newRandomSource(1)
		creator := h.voter
		if newFolder {
			creator = h.laptop
		}
		h.Must(creator.Use(func(d Mount) error { return d.Mkdir("/d") }))
		h.Must(creator.Use(func(d Mount) error { return d.SaveFile("/d/note", rng.bytes(size)) }))

		var flushes atomic.Int64
		defer h.voter.BeforeCalls(func(call disk.Syscall) {
			if isSync(call) {
				flushes.Add(1)
			}
		})()

		var elapsed time.Duration
		for range times {
			start := time.Now()
			h.Must(h.laptop.Use(func(d Mount) error {
				return d.overwrite("/d/note", func(f File) error { return f.WriteAt(rng.bytes(size), 0) })
			}))
			elapsed += time.Since(start)
			time.Sleep(time.Second / 2)
		}

		cost = saveCost{float64(elapsed) / float64(times*laptopRoundTrip), float64(flushes.Load()) / times}
		list := mustCtl(h.laptop, func(ctx context.Context, n *node.Node) (admin.FileVersions, error) {
			return n.Versions(ctx, admin.VersionAsk{Path: "/d/note"})
		})
		if retention != "off" && list.Total != times {
			h.Failf("%d saves have left %d versions", times, list.Total)
		}
	})
	return cost
}

func TestVersionsCostNoRoundTripOrFlush(t *testing.T) {
	const tolerance = 0.3 // background work falls differently from run to run
	for _, size := range testenv.ByTier([]int{100}, []int{100, 8000, 100_000}, []int{100, 8000, 100_000, miB}) {
		for _, newFolder := range []bool{false, true} {
			baseline := costOfSaves(t, "off", size, newFolder)
			versioned := costOfSaves(t, "7d", size, newFolder)
			t.Logf("%d bytes, new folder %v: round trips and flushes are %.2f, and %.2f with versions",
				size, newFolder, baseline, versioned)
			if versioned.trips > baseline.trips+tolerance || versioned.flushes > baseline.flushes+tolerance {
				t.Fail()
			}
		}
	}
}
