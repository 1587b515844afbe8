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
	var all sync.WaitGroup
	slots := make(chan struct{}, limit)
	for i, item := range items {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			f(i, item)
		})
	}
	all.Wait()
}

// testDrive is a cluster of two peers. Readers use the one without a vote, so that the other goes on while it is
// stalled.
type testDrive struct {
	t             *testing.T
	pythons       pythonPool
	condition     driveCondition
	voter, reader *harness.Peer
}

func newDrive(t *testing.T, ps pythonPool, tr driveCondition) *testDrive {
	var opts harness.Options
	if tr.full {
		opts.Args = []string{"--capacity", "40M"}
	}
	c := harness.Start(t, 2, opts)
	return &testDrive{t: t, pythons: ps, condition: tr, voter: c.Peer(1), reader: c.Peer(2)}
}

func (d *testDrive) prepare(r row) *caseRun {
	at := mountPoints{writer: d.voter.Mount, reader: d.reader.Mount, visitor: d.reader.Mount}
	if r.mount == sameMount {
		at.writer = d.reader.Mount
		at.visitor = d.voter.Mount
	}
	return prepareCase(d.t, d.pythons, r, at)
}

// run runs the rows, and passes each to check.
func (d *testDrive) run(rows []row, check func(*caseRun)) {
	switch d.condition {
	case healthy:
		forEachParallel(rows, healthyMax, func(_ int, r row) {
			p := d.prepare(r)
			p.runAllSteps()
			p.end()
			check(p)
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
	plays := make([]*caseRun, len(rows))
	forEachParallel(rows, healthyMax, func(i int, r row) { plays[i] = d.prepare(r) })

	if d.condition.full {
		d.fill()
	}
	if d.condition.stalled {
		d.runStalled(plays)
	} else {
		forEachParallel(plays, batchMax, func(_ int, p *caseRun) { p.runAllSteps() })
	}

	forEachParallel(plays, batchMax, func(_ int, p *caseRun) { p.end() })
	forEachParallel(plays, healthyMax, func(_ int, p *caseRun) { check(p) })
}

func (p *caseRun) runAllSteps() {
	p.write()
	p.handOver()
	p.receiveAndLook()
}

// fill leaves no room on the drive.
func (d *testDrive) fill() {
	y := d.pythons.take()
	defer d.pythons.put(y)
	for size := 1 << 20; size >= 4<<10; size /= 4 { // few writes, because the last ones wait for reports
		y.Must(d.t, fmt.Sprintf(`f = open_file(%q, os.O_WRONLY | os.O_CREAT)`, d.voter.Path(fmt.Sprint("film", size))))
		y.Want(d.t, fmt.Sprintf(`while True: write(f, os.urandom(%d))`, size), "ENOSPC")
		y.Must(d.t, "end_case()")
	}
}

// runStalled runs cases around one stall. A writer on the other mount does all its steps during the stall. A writer on
// the stalled mount writes before it, and hands over after it.
func (d *testDrive) runStalled(plays []*caseRun) {
	var waiting sync.WaitGroup
	waits := func(p *caseRun) bool {
		return p.handover.locks != "" && p.mount == otherMount && !p.folderIsUnvisited()
	}

	forEachParallel(plays, batchMax, func(_ int, p *caseRun) {
		if waits(p) {
			waiting.Go(p.receiveAndLook)
			d.awaitWaiter(p)
		} else if p.mount == sameMount {
			p.write()
		}
	})

	d.reader.FreezeDaemon()
	d.touchRoot(d.voter) // returns when the reader's lease has ended
	forEachParallel(plays, batchMax, func(_ int, p *caseRun) {
		if p.mount == otherMount {
			p.write()
			p.handOver()
		}
	})

	d.reader.Thaw()
	// docs/limits.md lets open files show old data for a moment longer. Locks and paths must wait by themselves.
	awaitAnswer := sync.OnceFunc(func() { d.touchRoot(d.reader) })
	forEachParallel(plays, batchMax, func(_ int, p *caseRun) {
		switch {
		case waits(p):
			return
		case p.mount == sameMount:
			p.handOver()
		case p.descriptor == oldDescriptor && p.look.usesCachedSize: // only a lock waits until the old pages are gone
			p.mustRun(p.reader, `lock = open_file(folder + "/lock", os.O_RDONLY); %s`, flock)
		case p.descriptor == oldDescriptor:
			awaitAnswer()
		}
		p.receiveAndLook()
	})
	waiting.Wait()
}

// touchRoot changes the top of the drive through a mount, and reads the result.
func (d *testDrive) touchRoot(through *harness.Peer) {
	changeErr := os.Chtimes(through.Mount, time.Now(), time.Now())
	if _, err := os.Stat(through.Mount); changeErr != nil || err != nil {
		d.t.Error(errors.Join(changeErr, err))
	}
}

// awaitWaiter returns when the log has the reader's request for the lock.
func (d *testDrive) awaitWaiter(p *caseRun) {
	ctx, cancel := context.WithTimeout(d.t.Context(), time.Minute)
	defer cancel()
	for range time.Tick(10 * time.Millisecond) {
		locks, err := d.voter.Admin.Locks(ctx, path.Join("/", p.dir, p.handover.locks))
		if err != nil {
			d.t.Errorf("%v: the reader does not wait: %v", p.row, err)
			return
		}
		if len(locks.Files) > 0 && len(locks.Files[0].Waiting) > 0 {
			return
		}
	}
}
