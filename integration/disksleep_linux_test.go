package integration

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"dfs/blockstore/disks"
	"dfs/integration/harness"
)

// motor is the trace of a ModelDisk whose first request takes ten seconds.
type motor struct{ start sync.Once }

func (m *motor) Write(p []byte) (int, error) {
	m.start.Do(func() { <-time.After(10 * time.Second) })
	return len(p), nil
}

// The further disks of both servers get no request while a laptop comes and goes. Then programs on all three machines
// wake them, and get their bytes and all copies.
func TestFurtherDisksSleepAndWake(t *testing.T) {
	harness.Together(t)
	both := []*harness.ModelDisk{
		harness.NewModelDisk(t, 1<<30, harness.HardDisk), harness.NewModelDisk(t, 1<<30, harness.HardDisk),
	}
	c := harness.Start(t, 2, harness.Options{})
	for i, p := range c.Peers() {
		p.Terminate()
		p.Up("--capacity", "1M", "--disk", both[i].Dir, "--upkeep-hours", "22:30-1")
		p.WaitReady()
	}
	laptop := c.AddWithFlags("--no-store")
	c.WaitHealthy()
	eventually(t, "the laptop to hear of the new disks", func() error {
		for _, p := range laptop.Status().Peers {
			if !p.NoStore && p.CapacityBytes < 100<<20 {
				return fmt.Errorf("%s offers %d bytes", p.Name, p.CapacityBytes)
			}
		}
		return nil
	})
	old := content(1, 4<<20)
	must(t, ddSynced(laptop.Path("old"), old))
	each := func(pattern string, fn func(*os.File) error) {
		for _, d := range both {
			paths, _ := filepath.Glob(filepath.Join(d.Dir, disks.Folder, pattern))
			for _, path := range paths {
				f, err := os.Open(path)
				must(t, err)
				must(t, fn(f))
				must(t, f.Close())
			}
		}
	}
	syncFS := func(f *os.File) error { return unix.Syncfs(int(f.Fd())) }
	eventually(t, "the disks to rest", func() error { // a new ext4 has some work of its own
		each(".", syncFS)
		before := both[0].Work().Time + both[1].Work().Time
		laptop.Terminate()
		laptop.Up()
		laptop.WaitReady()
		c.WaitHealthy()
		if work := both[0].Work().Time + both[1].Work().Time - before; work > 0 {
			return fmt.Errorf("they have worked for %v", work)
		}
		return nil
	})

	each("*.seg", func(f *os.File) error { return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) })
	for _, d := range both {
		d.Reset(&motor{})
	}
	var programs errgroup.Group
	for _, p := range c.Peers() {
		programs.Go(func() error { return ddSynced(p.Path(p.Name()), content(2, 4<<20)) })
		programs.Go(func() error {
			got, err := os.ReadFile(p.Path("old"))
			if err == nil && !bytes.Equal(got, old) {
				err = fmt.Errorf("%s reads other bytes", p.Name())
			}
			return err
		})
	}
	must(t, programs.Wait())
	for _, d := range both {
		if work := d.Work(); work.Read == 0 || work.Written < 10<<20 {
			t.Errorf("%s was left out: %+v", d.Dir, work)
		}
	}
	mustNotLog(t, c, "put failed", "out of use")
	harness.Copies(t, laptop, ".", 2)
}
