package planehost

import (
	"cmp"

	"dfs/cluster/admin"
	"dfs/sched/plane"
)

// SparedTasks returns the tasks that run on a peer and that a drain lets finish, according to the local state.
func (p *SidecarBackend) SparedTasks(peer string) (spared []admin.SparedTask, err error) {
	r, _ := p.State.Machine.At(0)
	defer r.Close()
	view := plane.NewView(r)
	attempts, err := view.Attempts()
	if err != nil {
		return nil, err
	}

	for _, attempt := range attempts {
		if attempt.Peer != peer {
			continue
		}
		task, err := view.Task(attempt.ID)
		if err != nil {
			return nil, err
		}
		if task.IsSparedByDrain() {
			spared = append(spared, admin.SparedTask{ID: task.ID, Name: cmp.Or(task.Label, task.Name)})
		}
	}
	return spared, nil
}

// DrainTasks makes this machine's sidecar act as in a drain, until undo is called. A step of the sidecar reads the
// state before the reports, so SparedTasks already lists every task that it can still launch.
func (p *SidecarBackend) DrainTasks() (undo func()) {
	p.localDrains.Add(1)
	return func() { p.localDrains.Add(-1) }
}
