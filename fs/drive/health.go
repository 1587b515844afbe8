package drive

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
