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
	calmMax  = 6  // cases that run at once on a calm drive
	batchMax = 50 // cases that share one full drive
	stallMax = 3  // cases that share one stall; with more, the daemon drops its caches before it has read the log
)

// each calls f for all items, for at most limit of them at once.
func each[T any](items []T, limit int, f func(i int, item T)) {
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

// drive is a cluster of two peers. Readers use the one without a vote, so that the other goes on while it is stalled.
type drive struct {
	t             *testing.T
	programs      programs
	trouble       trouble
	voter, reader *harness.Peer
}

func newDrive(t *testing.T, ps programs, tr trouble) *drive {
	var opts harness.Options
	if tr.full {
		opts.Args = []string{"--capacity", "40M"}
	}
	c := harness.Start(t, 2, opts)
	return &drive{t: t, programs: ps, trouble: tr, voter: c.Peer(1), reader: c.Peer(2)}
}

func (d *drive) prepare(r row) *play {
	at := roots{writer: d.voter.Mount, reader: d.reader.Mount, visitor: d.reader.Mount}
	if r.mount == sameMount {
		at.writer = d.reader.Mount
		at.visitor = d.voter.Mount
	}
	return prepare(d.t, d.programs, r, at)
}

// run plays the rows, and passes each to check.
func (d *drive) run(rows []row, check func(*play)) {
	switch d.trouble {
	case calm:
		each(rows, calmMax, func(_ int, r row) {
			p := d.prepare(r)
			p.allSteps()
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

// runTogether prepares all rows before the trouble begins.
func (d *drive) runTogether(rows []row, check func(*play)) {
	plays := make([]*play, len(rows))
	each(rows, calmMax, func(i int, r row) { plays[i] = d.prepare(r) })
	if d.trouble.full {
		d.fill()
	}
	if d.trouble.stalled {
		d.runStalled(plays)
	} else {
		each(plays, batchMax, func(_ int, p *play) { p.allSteps() })
	}
	each(plays, batchMax, func(_ int, p *play) { p.end() })
	each(plays, calmMax, func(_ int, p *play) { check(p) })
}

func (p *play) allSteps() {
	p.write()
	p.handOver()
	p.receiveAndLook()
}

// fill leaves no room on the drive.
func (d *drive) fill() {
	y := d.programs.take()
	defer d.programs.put(y)
	for size := 1 << 20; size >= 4<<10; size /= 4 { // few writes, because the last ones wait for reports
		y.Must(d.t, fmt.Sprintf(`f = open_file(%q, os.O_WRONLY | os.O_CREAT)`, d.voter.Path(fmt.Sprint("film", size))))
		y.Want(d.t, fmt.Sprintf(`while True: write(f, os.urandom(%d))`, size), "ENOSPC")
		y.Must(d.t, "end_case()")
	}
}

// runStalled plays cases around one stall. A writer on the other mount does all its steps during the stall. A writer on
// the stalled mount writes before it, and hands over after it.
func (d *drive) runStalled(plays []*play) {
	var waiting sync.WaitGroup
	waits := func(p *play) bool { return p.handover.locks != "" && p.mount == otherMount && !p.unseen() }
	each(plays, batchMax, func(_ int, p *play) {
		if waits(p) {
			waiting.Go(p.receiveAndLook)
			d.awaitWaiter(p)
		} else if p.mount == sameMount {
			p.write()
		}
	})

	d.reader.FreezeDaemon()
	d.change(d.voter) // returns when the reader's lease has ended
	each(plays, batchMax, func(_ int, p *play) {
		if p.mount == otherMount {
			p.write()
			p.handOver()
		}
	})

	d.reader.Thaw()
	// docs/limits.md lets open files show old data for a moment longer. Locks and paths must wait by themselves.
	awaitAnswer := sync.OnceFunc(func() { d.change(d.reader) })
	each(plays, batchMax, func(_ int, p *play) {
		switch {
		case waits(p):
			return
		case p.mount == sameMount:
			p.handOver()
		case p.descriptor == oldDescriptor && p.look.trusts: // only a lock waits until the old pages are gone
			p.must(p.reader, `lock = open_file(folder + "/lock", os.O_RDONLY); %s`, flock)
		case p.descriptor == oldDescriptor:
			awaitAnswer()
		}
		p.receiveAndLook()
	})
	waiting.Wait()
}

// change changes the top of the drive through a mount, and reads the result.
func (d *drive) change(through *harness.Peer) {
	changeErr := os.Chtimes(through.Mount, time.Now(), time.Now())
	if _, err := os.Stat(through.Mount); changeErr != nil || err != nil {
		d.t.Error(errors.Join(changeErr, err))
	}
}

// awaitWaiter returns when the log has the reader's request for the lock.
func (d *drive) awaitWaiter(p *play) {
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
