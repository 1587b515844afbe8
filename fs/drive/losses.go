package drive

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"dfs/fs/meta"
	"dfs/net/clock"
)

// Each file that loses accepted bytes gets an event. A daemon cannot report the bytes that end with it. So it marks
// their files beside the journal, and the next daemon raises the events.

const markInterval = time.Second

// atRiskFileMarkers has the files that are marked on the disk.
type atRiskFileMarkers struct {
	mu                sync.Mutex
	inheritedReported bool // the marks of the last daemon have been reported
	frozenByStop      bool // the stop has taken them over
	paths             map[uint64]string
}

// droppedEvents returns a vfs.Options.Dropped that raises events.
func (d *Mount) droppedEvents() func(meta.Ino, string, string) {
	limiter := fileEventLimiter{lastRaised: map[meta.Ino]time.Time{}}
	return func(ino meta.Ino, name, why string) {
		if limiter.allow(ino) {
			d.reportLostWrites(d.pathOr(ino, name), why)
		}
	}
}

func (d *Mount) reportLostWrites(path, why string) {
	d.Events.Add("writes lost", "the last writes to a file are lost, because "+why+
		"; next: check the file, which dfsctl events names on this machine", "file", path)
}

// reportEarlierLosses raises the events for the bytes that have ended with the last daemon.
func (d *Mount) reportEarlierLosses() {
	marked, err := d.Journal.AtRisk()
	if err != nil {
		d.Log.Warn("cannot list the files whose bytes the last daemon had not stored", "err", err)
	}

	if !d.continuesEarlierUse() { // otherwise this daemon has inherited all bytes
		lostFiles, refusedFiles := d.FS.LostFiles()
		d.writeBack.noteLossOfAnyTask()
		d.reportEarlierRefusals(refusedFiles)
		lostFiles = slices.DeleteFunc(slices.Clone(lostFiles), func(ino uint64) bool {
			_, known := marked[ino]
			return known || d.isTemporary(meta.Ino(ino))
		})
		lostFiles = slices.AppendSeq(lostFiles, maps.Keys(marked))
		slices.Sort(lostFiles)
		for _, ino := range slices.Compact(lostFiles) {
			d.reportLostWrites(d.pathOr(meta.Ino(ino), marked[ino]), "this peer stopped before it could store them")
		}
	}

	d.atRiskMarkers.mu.Lock()
	defer d.atRiskMarkers.mu.Unlock()
	d.atRiskMarkers.inheritedReported = true
	d.atRiskMarkers.paths = marked
}

// reportEarlierRefusals names the files whose changes the log has refused after a crash. The daemon that learned of it
// has ended with its mount, and its events have lost their paths.
func (d *Mount) reportEarlierRefusals(files []uint64) {
	var paths []string
	for _, ino := range files {
		if !d.isTemporary(meta.Ino(ino)) {
			paths = append(paths, d.pathOf(meta.Ino(ino)))
		}
	}
	slices.Sort(paths)
	d.reportRefusedChanges(paths)
}

// RunMarks keeps the files with stuck bytes marked, until ctx ends. They may wait for days, and meet a power cut.
func (d *Mount) RunMarks(ctx context.Context) error {
	tick := clock.NewAlignedTicker(ctx, markInterval)
	defer tick.Stop()
	for clock.Await(ctx, tick.C) {
		var files []meta.Ino
		for _, f := range d.FS.StuckFiles() {
			if f.AtRisk && !d.isTemporary(f.Ino) {
				files = append(files, f.Ino)
			}
		}
		d.markAtRisk(files, false)
	}
	return nil
}

// markAtRisk replaces the marks. Once a stop has done that, other calls change nothing.
func (d *Mount) markAtRisk(files []meta.Ino, stop bool) {
	paths := map[uint64]string{}
	for ino, name := range d.FS.PendingCopies() {
		paths[uint64(ino)] = name
	}
	for _, ino := range files {
		paths[uint64(ino)] = d.pathOf(ino)
	}

	r := &d.atRiskMarkers
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.inheritedReported || (r.frozenByStop && !stop) {
		return
	}
	r.frozenByStop = stop
	if maps.Equal(paths, r.paths) {
		return
	}
	r.paths = paths
	if err := d.Journal.SetAtRisk(paths); err != nil {
		d.Log.Warn("cannot mark the files whose bytes are not stored yet", "err", err)
	}
}
