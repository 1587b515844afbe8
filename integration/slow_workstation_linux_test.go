package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"dfs/integration/harness"
)

// One of two workstations beside three servers has a disk whose sync takes 400 ms. With -v this test prints the times
// of the other's saves. It judges only the number of flushes, and that the slow machine sees each save at once.
func TestWorkstationSeesSavesWithoutFlushPerEntry(t *testing.T) {
	const saves = 60
	model := harness.DiskModel{Flush: 200 * time.Millisecond, Rate: 500e6} // ext4 flushes twice for an fsync
	slowDisk := harness.NewModelDisk(t, 4<<30, model)
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir(), t.TempDir(), slowDisk.Dir}
	c := harness.Start(t, 3, harness.Options{DataOf: func(n int) string { return filepath.Join(dirs[n-1], "data") }})
	writer, bystander := c.AddWithFlags("--no-store"), c.AddWithFlags("--no-store")
	c.WaitHealthy()
	defer slowDisk.Pace(false)

	for _, diskState := range []string{"healthy", "slow"} {
		slowDisk.Pace(diskState == "slow")
		slowDisk.Reset(nil)
		var times []time.Duration
		var sum time.Duration
		for i := range saves {
			name := fmt.Sprint(diskState, i)
			start := time.Now()
			must(t, writeSynced(writer.Path(name+".tmp"), seededBytes(uint64(i), 20_000)))
			must(t, os.Rename(writer.Path(name+".tmp"), writer.Path(name)))
			times = append(times, time.Since(start))
			sum += times[i]
			if st, err := os.Stat(bystander.Path(name)); err != nil || st.Size() != 20_000 {
				t.Fatalf("the bystander sees %s as %v: %v", name, st, err)
			}
		}

		slices.Sort(times)
		flushes := slowDisk.Work().Flushes
		t.Logf("beside a %s disk: median %v, mean %v, longest %v; %d flushes", diskState, times[saves/2], sum/saves,
			times[saves-1], flushes)
		// A save has three entries. The slow disk also gets probes, for as long as the saves take.
		if diskState == "healthy" && flushes >= 2*saves {
			t.Error("the disk is flushed for each entry")
		}
	}
}
