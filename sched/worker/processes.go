package worker

// TasksByProcess returns the IDs of the running tasks, by the children of this process that work for them now.
func (w *Worker) TasksByProcess() map[uint32]uint64 {
	reporters := map[uint64]PIDReporter{}
	w.mu.Lock()
	for _, a := range w.attempts {
		if reporter, ok := a.proc.(PIDReporter); ok && !a.isDone() {
			reporters[a.ID] = reporter
		}
	}
	w.mu.Unlock()

	tasks := map[uint32]uint64{}
	for task, reporter := range reporters {
		for _, pid := range reporter.CurrentPIDs() {
			tasks[pid] = task
		}
	}
	return tasks
}
