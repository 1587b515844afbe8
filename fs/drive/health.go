package drive

import (
	"context"
	"time"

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

// noteLateLoss records that a change which a program saw succeed has come too late for the log.
func (d *Mount) noteLateLoss() { d.lastLateLoss.Store(int64(clock.Boot())) }

// LogWriteBack implements link.MountWatcher.
func (d *Mount) LogWriteBack(ctx context.Context, age time.Duration) error {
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
	case err == nil && !hasRules:
		return nil
	case !d.Started.Load() && !d.Ending.Load(): // the journal of the last daemon may have the changes
		return errNotServing
	case err == nil:
		err = d.FS.LogForTasks(ctx)
	}

	if lostAt := time.Duration(d.lastLateLoss.Load()); lostAt != 0 && lostAt >= began {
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
