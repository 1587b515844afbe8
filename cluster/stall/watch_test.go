package stall

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/wire"
)

// fakeDisk is a disk in virtual time.
type fakeDisk struct {
	mu         sync.Mutex
	hangsUntil time.Time     // probes wait for this moment
	frozen     bool          // AwaitThaw waits for hangsUntil too
	writeSince time.Time     // an ordinary write waits since then; zero: none
	probeTime  time.Duration // for each probe
	worksUntil time.Time     // it completes other requests until then
	probes     atomic.Int64
}

func (d *fakeDisk) withLock(fn func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	fn()
}

// hang stops the disk for some time, beneath a write.
func (d *fakeDisk) hang(length time.Duration) {
	d.withLock(func() { d.hangsUntil, d.writeSince = time.Now().Add(length), time.Now() })
	time.AfterFunc(length, func() { d.withLock(func() { d.writeSince = time.Time{} }) })
}

func (d *fakeDisk) WriteWait() (t time.Duration) {
	d.withLock(func() {
		if !d.writeSince.IsZero() {
			t = time.Since(d.writeSince)
		}
	})
	return t
}

func (d *fakeDisk) Progress() (n uint64) {
	d.withLock(func() { n = uint64(min(time.Now().UnixMilli(), d.worksUntil.UnixMilli())) })
	return n
}

func (d *fakeDisk) AwaitThaw() {
	var wait time.Duration
	d.withLock(func() {
		if d.frozen {
			wait = time.Until(d.hangsUntil)
		}
	})
	time.Sleep(wait)
}

func (d *fakeDisk) Probe() error {
	d.probes.Add(1)
	var wait time.Duration
	d.withLock(func() { wait = max(0, time.Until(d.hangsUntil)) + d.probeTime })
	time.Sleep(wait)
	return nil
}

// monitorCluster is a cluster of disk monitors. Each peer has a disk for its log and one for its blocks.
type monitorCluster struct {
	level        uint32
	delay        atomic.Int64 // of every peer
	monitors     []*DiskMonitor
	logs, blocks []*fakeDisk
}

func (c *monitorCluster) Level() uint32 { return c.level }

func (c *monitorCluster) Call(ctx context.Context, to cluster.PeerID, req, reply wire.Message) error {
	answer, err := c.monitors[to[0]].Serve(ctx, cluster.PeerID{}, req.Kind(),
		wire.UndecodedMessage{Fields: req.Append(nil)})
	if err != nil {
		return err
	}
	return reply.Decode(answer.Append(nil))
}

func startMonitors(t *testing.T, n int, formatLevel uint32) *monitorCluster {
	c := &monitorCluster{level: formatLevel}
	var peers []cluster.Peer
	for i := range n {
		id := cluster.PeerID{byte(i), 1}
		peers = append(peers, cluster.Peer{Member: cluster.Member{ID: id}})
		c.logs = append(c.logs, &fakeDisk{})
		c.blocks = append(c.blocks, &fakeDisk{})
		c.monitors = append(c.monitors, New(Options{
			Log:    c.logs[i],
			Blocks: c.blocks[i],
			Levels: c,
			Net:    c,
			Delay:  func(cluster.PeerID) time.Duration { return time.Duration(c.delay.Load()) },
			View:   func() cluster.View { return cluster.View{Self: id, Peers: peers} },
		}))
	}

	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	for _, monitor := range c.monitors {
		wg.Go(func() { monitor.Run(t.Context()) })
	}
	time.Sleep(time.Second + time.Millisecond)
	return c
}

// collectVerdicts lets time pass, and returns the changes of a peer's verdict with their times.
func (c *monitorCluster) collectVerdicts(
	peer int, length time.Duration,
) (verdicts []DiskHealthVerdict, times []time.Duration) {
	start := time.Now()
	end := time.After(length)
	for {
		select {
		case <-c.monitors[peer].Changed():
			verdicts = append(verdicts, c.monitors[peer].Verdict())
			times = append(times, time.Since(start))
		case <-end:
			return verdicts, times
		}
	}
}

// A probe waits for two minutes. The disk works for others during the first, and then hangs.
func TestBusyDiskIsNotStalledWhileItProgresses(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		c := startMonitors(t, 3, level.Safety)
		logDisk := c.logs[0]
		monitor := c.monitors[0]

		logDisk.withLock(func() { logDisk.worksUntil = time.Now().Add(time.Minute) })
		logDisk.hang(2 * time.Minute)
		if verdicts, _ := c.collectVerdicts(0, time.Minute); len(verdicts) > 0 ||
			!monitor.Busy() || !monitor.LogStalled() {
			t.Errorf("while it works: %v, busy %v, without a lease %v", verdicts, monitor.Busy(), monitor.LogStalled())
		}

		c.collectVerdicts(0, 6*time.Second)
		if monitor.Verdict() != Stalled || monitor.Busy() {
			t.Errorf("while it hangs: %v, busy %v", monitor.Verdict(), monitor.Busy())
		}

		c.collectVerdicts(0, time.Minute)
		if monitor.Verdict() != Well || monitor.Busy() || monitor.LogStalled() {
			t.Errorf("afterwards: %v, busy %v, without a lease %v",
				monitor.Verdict(), monitor.Busy(), monitor.LogStalled())
		}
	})
}

func TestDiskVerdictDependsOnOtherPeersDisks(t *testing.T) {
	const s = time.Second
	hangFirstLog := func(c *monitorCluster) { c.logs[0].hang(10 * s) }
	hangAllLogs := func(length time.Duration) func(*monitorCluster) {
		return func(c *monitorCluster) {
			for i, d := range c.logs {
				d.hang(length - time.Duration(i)*100*time.Millisecond)
			}
		}
	}

	for _, c := range []struct {
		name     string
		peers    int
		level    uint32
		fault    func(*monitorCluster)
		want     DiskHealthVerdict // the verdict before the disk is Well again
		deadline time.Duration
	}{
		{"the log hangs", 3, level.Safety, hangFirstLog, Stalled, 3 * s / 2},
		{"on slow machines", 3, level.Safety, func(c *monitorCluster) {
			c.delay.Store(int64(s / 2))
			hangFirstLog(c)
		}, Stalled, 3 * s},
		{"one of two", 2, level.Safety, hangFirstLog, Stalled, 3 * s / 2},
		{"the blocks hang", 3, level.Safety, func(c *monitorCluster) { c.blocks[0].hang(10 * s) }, Stalled, 3 * s / 2},
		{"frozen while idle", 3, level.Safety, func(c *monitorCluster) {
			d := c.logs[0]
			d.withLock(func() { d.frozen, d.hangsUntil = true, time.Now().Add(10*s) })
		}, Stalled, 3 * s / 2},
		{"two of four share the disk", 4, level.Safety, func(c *monitorCluster) {
			hangFirstLog(c)
			c.logs[1].hang(10 * s)
		}, Stalled, 3 * s / 2},
		{"a short stall", 3, level.Safety, func(c *monitorCluster) { c.logs[0].hang(s) }, Well, 0},
		{"a long sync on a good disk", 3, level.Safety, func(c *monitorCluster) {
			d := c.blocks[0]
			d.withLock(func() { d.writeSince, d.probeTime = time.Now(), s/2 })
		}, Well, 0},
		{"all disks hang", 3, level.Safety, hangAllLogs(4 * s), Well, 0},
		{"all disks are slow", 3, level.Safety, func(c *monitorCluster) {
			for i, d := range c.logs {
				d.withLock(func() { d.writeSince, d.probeTime = time.Now(), 3*s-time.Duration(i)*s })
			}
		}, Well, 0},
		{"all disks hang for long", 3, level.Safety, hangAllLogs(10 * s), Late, 6 * s},
		{"alone", 1, level.Safety, hangFirstLog, Late, 6 * s},
		{"beside older versions", 3, level.Packs, hangFirstLog, Late, 6 * s},
	} {
		t.Run(c.name, func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				monitors := startMonitors(t, c.peers, c.level)
				c.fault(monitors)
				got, times := monitors.collectVerdicts(0, 15*s)
				if c.want == Well && len(got) == 0 {
					return
				}
				if len(got) != 2 || got[0] != c.want || times[0] > c.deadline || got[1] != Well || times[1] < 10*s {
					t.Errorf("verdicts %v after %v", got, times)
				}
			})
		})
	}
}

// A disk that answers now and then stays avoided.
func TestStutteringDiskDoesNotFlap(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		c := startMonitors(t, 3, level.Safety)
		changes := 0
		for range 10 {
			c.logs[0].hang(2 * time.Second)
			got, _ := c.collectVerdicts(0, 2500*time.Millisecond)
			changes += len(got)
		}
		if monitor := c.monitors[0]; changes != 1 || monitor.Verdict() != Stalled {
			t.Errorf("%d changes, to %v", changes, monitor.Verdict())
		}
	})
}

// The mount needs only the log. It keeps its lease if the blocks are on a disk of their own.
func TestStalledBlockDiskDoesNotCountAsStalledLog(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		c := startMonitors(t, 5, level.Safety)
		c.logs[0].hang(3 * time.Second)
		c.blocks[1].hang(3 * time.Second)
		time.Sleep(2 * time.Second)
		if log, blocks := c.monitors[0], c.monitors[1]; !log.LogStalled() || blocks.LogStalled() ||
			blocks.Verdict() != Stalled {
			t.Error(log.LogStalled(), blocks.LogStalled(), blocks.Verdict())
		}
	})
}

func TestIdleDisksAreNotProbed(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		c := startMonitors(t, 3, level.Safety)
		time.Sleep(time.Minute)
		if n := c.logs[0].probes.Load() + c.blocks[0].probes.Load(); n > 0 {
			t.Errorf("%d probes", n)
		}
	})
}

// A stall is shared only while the other disks hang too.
func TestStallIsSharedOnlyWhileOtherDisksHang(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		c := startMonitors(t, 3, level.Safety)
		c.logs[0].hang(4 * time.Second)
		c.logs[1].hang(2 * time.Second)
		c.logs[2].hang(2 * time.Second)
		for i, want := range []bool{true, false, false} {
			time.Sleep(1500 * time.Millisecond)
			if got := c.monitors[0].PeersStalledToo(); got != want {
				t.Errorf("at look %d: %v", i, got)
			}
		}
	})
}
