package drive

// Failures counts the calls that the mount has failed, and its losses of bytes and locks.
func (d *Mount) Failures() uint64 {
	if d.FS == nil {
		return 0
	}

	stats := d.RequestStats()
	n := d.FS.Losses() + stats.FailedLocks
	for _, count := range stats.Failed {
		n += count
	}
	return n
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

	for ino := range d.FS.AllUnflushed() {
		inos = append(inos, uint64(ino))
	}
	if d.Delegations.Status().Queue > 0 {
		inos = append(inos, 0)
	}
	return inos
}
