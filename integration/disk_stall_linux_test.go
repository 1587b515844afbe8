package integration

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// diskStallLimit is the promised time within which the others go on without a peer whose disk has stalled.
const diskStallLimit = 2 * time.Second

// The leader's disk stalls, and after the thaw that of a follower. Programs on the other machines go on.
// This real stall checks the imitation in integration/home.
func TestStalledDiskIsAvoided(t *testing.T) {
	var disks []*harness.LoopDisk
	for range 3 {
		disks = append(disks, harness.NewLoopDisk(t, "ext4", 4<<30))
	}
	c := harness.Start(t, 3, harness.Options{
		DataOf: func(n int) string { return filepath.Join(disks[n-1].Dir, "data") },
	})

	for _, role := range []string{"leader", "follower"} {
		i := slices.Index(c.Peers(), c.Leader(t, c.Peer(1)))
		if role == "follower" {
			i = (i + 1) % 3
		}
		stalled := c.Peers()[i]
		healthy := slices.Delete(slices.Clone(c.Peers()), i, i+1)
		stalledID := stalled.Status().Self.ID

		load := newWorkload(t)
		load.prefix = role
		load.interval = 30 * time.Millisecond
		for range 8 { // some of these files have a replica on the stalled peer
			if err := load.writeNewFile(&latencyRecorder{worst: map[string]time.Duration{}}, healthy[0]); err != nil {
				t.Fatal(err)
			}
		}
		stopLoad := load.start(healthy...)
		t.Cleanup(func() { stopLoad() })

		thaw := disks[i].Freeze(t)
		start := time.Now()
		for _, p := range append(healthy, stalled) {
			expectSoon(t, p.Name()+" reports the disk", func() bool {
				stats := p.Status().Cluster
				return stats.Health != admin.Healthy && strings.Contains(stats.Reason, "disk does not answer") &&
					stats.Leader != "" && stats.Leader != stalledID
			})
		}
		reportedAfter := time.Since(start)

		probeLatencies := &latencyRecorder{worst: map[string]time.Duration{}}
		for n := range 8 {
			f, err := os.OpenFile(healthy[n%2].Path(load.fileName(n)), os.O_RDWR, 0)
			if err != nil {
				t.Fatal(err)
			}
			if err := probeLatencies.measure("fsync", f.Sync); err != nil {
				t.Error(err)
			}
			f.Close()
			if err := load.writeNewFile(probeLatencies, healthy[n%2]); err != nil {
				t.Error(err)
			}
		}

		loadLatencies := stopLoad()
		t.Logf("%s: all peers told of it after %v; %v; afterwards %v",
			role, reportedAfter, loadLatencies, probeLatencies)
		for _, stats := range []*latencyRecorder{loadLatencies, probeLatencies} {
			for kind, took := range stats.worst {
				if took > withMargin(diskStallLimit) {
					t.Errorf("%s: %s took %v", role, kind, took)
				}
			}
		}

		thaw()
		c.WaitHealthy()
		for _, n := range load.files {
			if err := load.verifyFile(probeLatencies, stalled, n); err != nil {
				t.Error(err)
			}
		}
		if err := load.writeNewFile(probeLatencies, stalled); err != nil {
			t.Error(err)
		}
	}
}

// All peers share a disk, which stalls. Programs wait, and nothing else happens.
func TestSharedDiskStallsWithoutHarm(t *testing.T) {
	sharedDisk := harness.NewLoopDisk(t, "ext4", 8<<30)
	c := harness.Start(t, 3, harness.Options{
		DataOf: func(n int) string { return filepath.Join(sharedDisk.Dir, strconv.Itoa(n)) },
	})
	term := c.Peer(1).Status().Cluster.Term
	load := newWorkload(t)
	load.interval = 30 * time.Millisecond
	stopLoad := load.start(c.Peers()...)

	thaw := sharedDisk.Freeze(t)
	<-time.After(diskStallLimit + time.Second/2) // the length of the fault
	thaw()
	t.Log(stopLoad())

	c.WaitHealthy()
	if newTerm := c.Peer(1).Status().Cluster.Term; newTerm != term {
		t.Errorf("term %d became term %d", term, newTerm)
	}
	for _, p := range c.Peers() {
		if p.CountInLog("disk does not answer") > 0 {
			t.Errorf("%s blames its disk", p.Name())
		}
	}
}
