package integration

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"dfs/integration/harness"
)

const (
	datasetFiles     = 200
	datasetFileBytes = 64 << 10
)

// dataset is a directory of files whose sizes and mtimes never change, so that only the daemon can have pages dropped.
type dataset struct {
	t     *testing.T
	seeds [datasetFiles]uint64 // of the current contents
}

func newDataset(t *testing.T, writer *harness.Peer) *dataset {
	d := &dataset{t: t}
	must(t, os.MkdirAll(writer.Path("data", "set"), 0o755))
	for i := range d.seeds {
		d.overwrite(writer, i)
	}
	return d
}

func (*dataset) path(p *harness.Peer, i int) string { return p.Path("data", "set", fmt.Sprint(i)) }

func (d *dataset) overwrite(writer *harness.Peer, i int) {
	d.t.Helper()
	d.seeds[i] += uint64(i + datasetFiles)
	f, err := os.OpenFile(d.path(writer, i), os.O_WRONLY|os.O_CREATE, 0o644)
	must(d.t, err)
	_, err = f.Write(seededBytes(d.seeds[i], datasetFileBytes))
	must(d.t, errors.Join(err, f.Close(), os.Chtimes(f.Name(), time.Time{}, time.Unix(1e9, 0))))
}

// read checks all files, and returns the bytes that the kernel has asked the daemon for.
func (d *dataset) read(p *harness.Peer) (fetched uint64) {
	d.t.Helper()
	before := p.Status().Self.ReadBytes
	for i, seed := range d.seeds {
		mustRead(d.t, d.path(p, i), seededBytes(seed, datasetFileBytes))
	}
	return p.Status().Self.ReadBytes - before
}

// cache reads the files until the kernel has all of them.
func (d *dataset) cache(p *harness.Peer) {
	d.t.Helper()
	waitUntil(d.t, "the files are cached", func() bool { return d.read(p) == 0 })
}

// wantFetched runs an outage, and checks all files, of which only some may come from the daemon. An overloaded daemon
// may be slower than its guard, whose expiry frees all pages. So the count has several tries, but the contents must be
// right in each.
func (d *dataset) wantFetched(files uint64, outage func() (reader *harness.Peer)) {
	d.t.Helper()
	const tries = 10
	want := files * datasetFileBytes
	for range tries {
		fetched := d.read(outage())
		if fetched == want {
			return
		}
		d.t.Logf("%d bytes were fetched again", fetched)
	}
	d.t.Errorf("no try has fetched %d bytes", want)
}

func TestIdleMountKeepsPagesOfUnchangedFiles(t *testing.T) {
	harness.Parallel(t)
	c := startResting(t, 2, harness.Options{})
	writer, reader := c.Peer(1), c.AddWithFlags("--no-store")
	data := newDataset(t, writer)

	data.wantFetched(0, func() *harness.Peer {
		data.cache(reader)
		awaitRest(t, c, reader)
		return reader
	})

	data.wantFetched(2, func() *harness.Peer {
		data.cache(reader)
		awaitRest(t, c, reader)
		waitUntil(t, "it gets the log in batches", func() bool { return leaderViewOf(t, c, reader).Batched })
		data.overwrite(writer, 0)
		data.overwrite(writer, 7)
		return reader
	})
}

// loseLease calls cause, and returns when the kernel of p has dropped its caches.
func loseLease(t *testing.T, p *harness.Peer, cause func()) {
	t.Helper()
	const dropped = "caches of this mount were dropped"
	drops := p.CountInLog(dropped)
	cause()
	waitUntil(t, "the lease is lost", func() bool { return p.CountInLog(dropped) > drops })
}

func forEachNameValidity(t *testing.T, run func(t *testing.T, env []string)) {
	t.Run("short names", func(t *testing.T) { run(t, nil) })
	t.Run("long names", func(t *testing.T) { run(t, oldFilesEnv) })
	t.Run("old kernel", func(t *testing.T) { run(t, oldKernelEnv) })
}

func TestLeaderCrashKeepsPagesOfClosedFiles(t *testing.T) {
	harness.NeedFUSE(t)
	forEachNameValidity(t, func(t *testing.T, env []string) {
		c := harness.Start(t, 3, harness.Options{Env: env})
		data := newDataset(t, c.Peer(1))
		var killed *harness.Peer

		data.wantFetched(1, func() *harness.Peer {
			if killed != nil {
				killed.Restart()
			}
			c.WaitHealthy()
			killed = c.Leader(t, c.Peer(1))
			others := otherPeers(c, killed)
			writer, reader := others[0], others[1]
			data.cache(reader)

			loseLease(t, reader, killed.Kill)
			data.overwrite(writer, 3)
			return reader
		})
	})
}

// startWithLaptop starts a server and a peer that can be disconnected from it.
func startWithLaptop(t *testing.T, env []string) (c *harness.Cluster, server, laptop *harness.Peer) {
	harness.NeedFUSE(t)
	harness.NeedNet(t)
	c = harness.Start(t, 1, harness.Options{Net: true, Env: env})
	return c, c.Peer(1), c.AddWithFlags("--no-store")
}

func TestDisconnectedMountKeepsPagesOfUnchangedFiles(t *testing.T) {
	forEachNameValidity(t, func(t *testing.T, env []string) {
		c, server, laptop := startWithLaptop(t, env)
		data := newDataset(t, server)

		data.wantFetched(1, func() *harness.Peer {
			data.cache(laptop)
			loseLease(t, laptop, func() { c.Isolate(2) })
			data.overwrite(server, 3)
			c.Heal()
			return laptop
		})
	})
}

// The guard does not act for a daemon that has outlived its lease. Still no name may be used, if the daemon then
// freezes or after its return.
func TestKeptNamesShowChangesOfAnOutage(t *testing.T) {
	forEachNameValidity(t, func(t *testing.T, env []string) {
		c, server, laptop := startWithLaptop(t, env)
		data := newDataset(t, server)
		data.cache(laptop)

		loseLease(t, laptop, func() { c.Isolate(2) })
		laptop.FreezeDaemon()
		moved := server.Path("data", "moved")
		must(t, os.Rename(data.path(server, 0), moved))
		must(t, os.Rename(data.path(server, 1), data.path(server, 2)))
		statErr := make(chan error, 1)
		go func() {
			_, err := os.Stat(data.path(laptop, 0))
			statErr <- err
		}()
		must(t, os.Rename(data.path(server, 3), data.path(server, 1)))
		laptop.Thaw()
		c.Heal()

		if err := <-statErr; !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("stat of the old name: got %v, want ENOENT", err)
		}
		mustRead(t, data.path(laptop, 1), seededBytes(data.seeds[3], datasetFileBytes))
		mustRead(t, data.path(laptop, 2), seededBytes(data.seeds[1], datasetFileBytes))
	})
}

func TestMountWithLargeOpenFileDoesNotRest(t *testing.T) {
	if batteries, _ := filepath.Glob("/sys/class/power_supply/*/capacity"); len(batteries) > 0 {
		t.Skip("this machine has a battery")
	}
	harness.Parallel(t)
	c := startResting(t, 2, harness.Options{})
	p, other := c.Peer(1), c.Peer(2)
	offSite := c.AddWithFlags("--zone", "away", "--copy-later", "1M")
	must(t, os.WriteFile(other.Path("model"), nil, 0o644))
	must(t, os.Truncate(other.Path("model"), 64<<20+1))

	f, err := os.Open(p.Path("model"))
	must(t, err)
	defer f.Close()
	offSiteFile, err := os.Open(offSite.Path("model"))
	must(t, err)
	defer offSiteFile.Close()

	for range 3 { // each rest of the other mount takes as long as one of p would
		_, err := os.Stat(other.Path("model"))
		must(t, err)
		awaitRest(t, c, other)
		if p.Status().Self.Resting {
			t.Fatal("it rests with a large open file")
		}
	}
	awaitRest(t, c, offSite)

	must(t, os.Truncate(other.Path("model"), 64<<20))
	awaitRest(t, c, p)
}
