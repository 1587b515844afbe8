package handover

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"sync"
	"testing"
	"time"

	"dfs/integration/harness"
)

const (
	healthyMax = 6  // cases that run at once on a healthy drive
	batchMax   = 50 // cases that share one full drive
	stallMax   = 3  // cases that share one stall; with more, the daemon drops its caches before it has read the log
)

// forEachParallel calls f for all items, for at most limit of them at once.
func forEachParallel[T any](items []T, limit int, f func(i int, item T)) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, limit)
	for i, item := range items {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			f(i, item)
		})
	}
	wg.Wait()
}

// testDrive is a cluster of two peers. Readers use the one without a vote, so that the other goes on while it is
// stalled.
type testDrive struct {
	t             *testing.T
	pythons       pythonPool
	condition     driveCondition
	voter, reader *harness.Peer
}

func newDrive(t *testing.T, pool pythonPool, condition driveCondition) *testDrive {
	var opts harness.Options
	if condition.full {
		opts.Args = []string{"--capacity", "40M"}
	}
	c := harness.Start(t, 2, opts)
	return &testDrive{t: t, pythons: pool, condition: condition, voter: c.Peer(1), reader: c.Peer(2)}
}

func (d *testDrive) prepare(r row) *caseRun {
	mounts := mountPoints{writer: d.voter.Mount, reader: d.reader.Mount, visitor: d.reader.Mount}
	if r.mount == sameMount {
		mounts.writer = d.reader.Mount
		mounts.visitor = d.voter.Mount
	}
	return prepareCase(d.t, d.pythons, r, mounts)
}

// run runs the rows, and passes each to check.
func (d *testDrive) run(rows []row, check func(*caseRun)) {
	switch d.condition {
	case healthy:
		forEachParallel(rows, healthyMax, func(_ int, r row) {
			c := d.prepare(r)
			c.runAllSteps()
			c.end()
			check(c)
		})
	case stalled:
		for batch := range slices.Chunk(rows, stallMax) {
			d.runTogether(batch, check)
		}
	default:
		d.runTogether(rows, check)
	}
}

// runTogether prepares all rows before the drive is filled or stalled.
func (d *testDrive) runTogether(rows []row, check func(*caseRun)) {
	cases := make([]*caseRun, len(rows))
	forEachParallel(rows, healthyMax, func(i int, r row) { cases[i] = d.prepare(r) })

	if d.condition.full {
		d.fill()
	}
	if d.condition.stalled {
		d.runStalled(cases)
	} else {
		forEachParallel(cases, batchMax, func(_ int, c *caseRun) { c.runAllSteps() })
	}

	forEachParallel(cases, batchMax, func(_ int, c *caseRun) { c.end() })
	forEachParallel(cases, healthyMax, func(_ int, c *caseRun) { check(c) })
}

func (c *caseRun) runAllSteps() {
	c.write()
	c.handOver()
	c.receiveAndRead()
}

// fill leaves no room on the drive.
func (d *testDrive) fill() {
	python := d.pythons.take()
	defer d.pythons.put(python)
	for size := 1 << 20; size >= 4<<10; size /= 4 { // few writes, because the last ones wait for reports
		python.Must(d.t,
			fmt.Sprintf(`f = open_file(%q, os.O_WRONLY | os.O_CREAT)`, d.voter.Path(fmt.Sprint("film", size))))
		python.Want(d.t, fmt.Sprintf(`while True: write(f, os.urandom(%d))`, size), "ENOSPC")
		python.Must(d.t, "end_case()")
	}
}

// runStalled runs cases around one stall. A writer on the other mount does all its steps during the stall. A writer on
// the stalled mount writes before it, and hands over after it.
func (d *testDrive) runStalled(cases []*caseRun) {
	var waiters sync.WaitGroup
	waitsForLock := func(c *caseRun) bool {
		return c.handover.lockedFile != "" && c.mount == otherMount && !c.folderIsUnvisited()
	}

	forEachParallel(cases, batchMax, func(_ int, c *caseRun) {
		if waitsForLock(c) {
			waiters.Go(c.receiveAndRead)
			d.awaitWaiter(c)
		} else if c.mount == sameMount {
			c.write()
		}
	})

	d.reader.FreezeDaemon()
	d.touchRoot(d.voter) // returns when the reader's lease has ended
	forEachParallel(cases, batchMax, func(_ int, c *caseRun) {
		if c.mount == otherMount {
			c.write()
			c.handOver()
		}
	})

	d.reader.Thaw()
	// docs/limits.md lets open files show old data for a moment longer. Locks and paths must wait by themselves.
	awaitAnswer := sync.OnceFunc(func() { d.touchRoot(d.reader) })
	forEachParallel(cases, batchMax, func(_ int, c *caseRun) {
		switch {
		case waitsForLock(c):
			return
		case c.mount == sameMount:
			c.handOver()
		case c.descriptor == oldDescriptor && c.reading.usesCachedSize:
			// Only a lock waits until the old pages are gone.
			c.mustRun(c.reader, `lock = open_file(folder + "/lock", os.O_RDONLY); %s`, flock)
		case c.descriptor == oldDescriptor:
			awaitAnswer()
		}
		c.receiveAndRead()
	})
	waiters.Wait()
}

// touchRoot changes the top of the drive through a mount, and reads the result.
func (d *testDrive) touchRoot(peer *harness.Peer) {
	changeErr := os.Chtimes(peer.Mount, time.Now(), time.Now())
	if _, err := os.Stat(peer.Mount); changeErr != nil || err != nil {
		d.t.Error(errors.Join(changeErr, err))
	}
}

// awaitWaiter returns when the log has the reader's request for the lock.
func (d *testDrive) awaitWaiter(c *caseRun) {
	ctx, cancel := context.WithTimeout(d.t.Context(), time.Minute)
	defer cancel()
	for range time.Tick(10 * time.Millisecond) {
		locks, err := d.voter.Admin.Locks(ctx, path.Join("/", c.dir, c.handover.lockedFile))
		if err != nil {
			d.t.Errorf("%v: the reader does not wait: %v", c.row, err)
			return
		}
		if len(locks.Files) > 0 && len(locks.Files[0].Waiting) > 0 {
			return
		}
	}
}
