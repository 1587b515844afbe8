package drive

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs/ledger"
	"dfs/net/clock"
	"dfs/net/fault"
)

// NoteSidecar tells the mount whose descendants are the programs of tasks, until end is called.
func (d *Mount) NoteSidecar(process uint32) (end func()) {
	if d.FS == nil {
		return func() {}
	}
	return d.FS.Programs().AddSidecar(process)
}

// Failures counts the mount's losses of bytes and locks, and its failed calls and flushes that may concern a task.
func (d *Mount) Failures() uint64 {
	if d.FS == nil {
		return 0
	}
	return d.FS.Losses() + d.RequestStats().FailedForTasks
}

// HasRecovered reports whether the mount answers as usual, and knows which of its locks are left.
func (d *Mount) HasRecovered() bool {
	return d.FS == nil || (d.Driver.Serves() && !d.MarkedBriefly() && d.FS.Locks().Confirmed())
}

// writeBackHistory records the use of write-back rules, and the late losses of tasks: changes that a program saw
// succeed, and that the log has refused. Tasks outlast a reload, so the ledger has a summary.
type writeBackHistory struct {
	wasUsed atomic.Bool // a rule has given an inode write-back caching; the rule may be gone by now
	record  *ledger.Record

	mu sync.Mutex
	// lastLossAt has times by clock.Boot. Its keys are those of vfs.Options.LateLoss, so anyTask concerns all tasks.
	lastLossAt map[uint32]time.Duration
}

const (
	anyTask          = 0
	lossProcessesMax = 4096 // entries of writeBackHistory.lastLossAt; beyond that, they are merged into anyTask
)

// flagWasUsed is writeBackHistory.wasUsed in the ledger.
const flagWasUsed ledger.RecordFlags = 1

// open continues the history of the last daemon, or begins one.
func (h *writeBackHistory) open(l *ledger.Ledger) {
	for record, e := range l.All(ledger.WriteBack) {
		h.record = record
		h.wasUsed.Store(e.Has(flagWasUsed))
		if e.Count != 0 {
			h.lastLossAt = map[uint32]time.Duration{anyTask: time.Duration(e.Count)}
		}
		return
	}
	h.record = l.Add(ledger.RecordContent{Kind: ledger.WriteBack})
}

// noteUse implements delegate.Options.Promoted.
func (h *writeBackHistory) noteUse() {
	h.wasUsed.Store(true)
	h.record.SetFlags(flagWasUsed, true)
}

// noteLateLoss implements vfs.Options.LateLoss.
func (h *writeBackHistory) noteLateLoss(taskProcesses []uint32) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := clock.Boot()
	h.record.SetCount(uint64(now))

	if h.lastLossAt == nil {
		h.lastLossAt = map[uint32]time.Duration{}
	}
	for _, process := range taskProcesses {
		h.lastLossAt[process] = now
	}
	if len(h.lastLossAt) > lossProcessesMax {
		h.lastLossAt = map[uint32]time.Duration{anyTask: now}
	}
}

// noteLossOfAnyTask records a late loss from before this daemon, whose writers nobody knows.
func (h *writeBackHistory) noteLossOfAnyTask() { h.noteLateLoss([]uint32{anyTask}) }

// hasLossSince reports whether the attempt with the given processes may have had a late loss since a time. If there are
// no processes, the loss of any attempt counts.
func (h *writeBackHistory) hasLossSince(since time.Duration, processes []uint32) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for process, at := range h.lastLossAt {
		if at >= since && (process == anyTask || len(processes) == 0 || slices.Contains(processes, process)) {
			return true
		}
	}
	return false
}

// LogWriteBack implements link.MountWatcher.
func (d *Mount) LogWriteBack(ctx context.Context, age time.Duration, processes []uint32) error {
	began := clock.Boot() - age
	if d.FS == nil {
		return nil
	}

	v, err := d.Store.NewestFullView()
	if err != nil {
		return fault.WrapKind("flush", fault.Busy, err)
	}
	hasRules, err := v.HasWriteBackRules()
	v.Close()
	switch {
	case err == nil && !hasRules && !d.writeBack.wasUsed.Load():
		return nil
	case !d.Started.Load() && !d.Ending.Load(): // the journal of the last daemon may have the changes
		return errNotServing
	case err == nil:
		err = d.FS.LogForTasks(ctx)
	}

	if d.writeBack.hasLossSince(began, processes) {
		return fault.New("write-back", fault.Conflict, "changes that were made while this machine was disconnected "+
			"conflict with those of another machine; dfsctl events shows the files")
	}
	return fault.WrapKind("flush", fault.Busy, err)
}

// UnsettledFiles returns the inodes with changes that may still fail. 0 stands for the changes in the journal.
func (d *Mount) UnsettledFiles() (inos []uint64) {
	if d.FS == nil {
		return nil
	}

	for _, ino := range d.FS.UnsettledForTasks() {
		inos = append(inos, uint64(ino))
	}
	if d.Delegations.Status().Queue > 0 {
		inos = append(inos, 0)
	}
	return inos
}
