package plane

// Worker is the Report of release 0.1.0, which link.Log names.
type Worker struct {
	Peer                                string
	Here                                bool
	Slots, Room, Busy, Memory, Runtimes uint64
	Gate                                string
}

// Report returns w in today's form.
func (w Worker) Report() Report {
	return Report{
		Peer:      w.Peer,
		Available: w.Here,
		Slots:     w.Slots,
		Capacity:  w.Room,
		OtherLoad: w.Busy,
		Memory:    w.Memory,
		Runtimes:  w.Runtimes,
		Gate:      w.Gate,
	}
}
