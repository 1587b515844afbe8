package drive

import (
	"context"
	"slices"
	"sync"
	"time"

	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock"
)

// Each file that loses accepted bytes gets an event. A daemon cannot report the bytes that end with it. So it marks
// their files beside the journal, and the next daemon raises the events.

const markEvery = time.Second

// riskMarks has the files that are marked on the disk.
type riskMarks struct {
	mu    sync.Mutex
	ours  bool // the marks of the last daemon have been reported
	final bool // the stop has taken them over
	inos  []uint64
}

// droppedEvents returns a vfs.Options.Dropped that raises events.
func (d *Mount) droppedEvents() func(meta.Ino, string, string) {
	told := toldFiles{at: map[meta.Ino]time.Time{}}
	return func(ino meta.Ino, name, why string) {
		if told.due(ino) {
			d.writesLost(d.pathOr(ino, name), why)
		}
	}
}

func (d *Mount) writesLost(path, why string) {
	d.Events.Add("writes lost", "the last writes to a file are lost, because "+why+
		"; next: check the file, which dfsctl events names on this machine", "file", path)
}

// reportEarlierLosses raises the events for the bytes that have ended with the last daemon.
func (d *Mount) reportEarlierLosses() {
	marked, err := d.Journal.AtRisk()
	if err != nil {
		d.Log.Warn("cannot list the files whose bytes the last daemon had not stored", "err", err)
	}
	if !d.continues() { // otherwise this daemon has inherited all bytes
		lost := slices.Concat(marked, vfs.LostFiles(d.Early.ledger()))
		slices.Sort(lost)
		for _, ino := range slices.Compact(lost) {
			if !d.temporary(meta.Ino(ino)) {
				d.writesLost(d.pathOf(meta.Ino(ino)), "this peer stopped before it could store them")
			}
		}
	}
	d.risks.mu.Lock()
	defer d.risks.mu.Unlock()
	d.risks.ours, d.risks.inos = true, marked
}

// RunMarks keeps the files with stuck bytes marked, until ctx ends. They may wait for days, and meet a power cut.
func (d *Mount) RunMarks(ctx context.Context) error {
	tick := clock.NewTicker(ctx, markEvery)
	defer tick.Stop()
	for clock.Await(ctx, tick.C) {
		var files []meta.Ino
		for _, f := range d.FS.StuckFiles() {
			if f.AtRisk {
				files = append(files, f.Ino)
			}
		}
		d.markAtRisk(files, false)
	}
	return nil
}

// markAtRisk replaces the marks. Once a stop has done that, other calls change nothing.
func (d *Mount) markAtRisk(files []meta.Ino, stop bool) {
	var inos []uint64
	for _, ino := range files {
		inos = append(inos, uint64(ino))
	}
	slices.Sort(inos)
	r := &d.risks
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.ours || (r.final && !stop) {
		return
	}
	r.final = stop
	if slices.Equal(inos, r.inos) {
		return
	}
	r.inos = inos
	if err := d.Journal.SetAtRisk(inos); err != nil {
		d.Log.Warn("cannot mark the files whose bytes are not stored yet", "err", err)
	}
}
