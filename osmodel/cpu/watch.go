package cpu

import (
	"errors"

	"dfs/osmodel/cpu/discipline"
)

// Moment is a Step with the state of every process.
type Moment struct {
	Step
	Processes []Progress // in the order of the trace
}

// Progress is the state of a process at a Moment.
type Progress struct {
	State State
	Left  int64 // ticks of CPU that its current or next burst still needs
	discipline.Standing
}

// State says where a process is.
type State string

// The states of a process.
const (
	Coming  State = "not arrived"
	Ready   State = "ready"
	Running State = "running"
	InIO    State = "I/O"
	Done    State = "done"
)

// Watch is like Simulate on one CPU. It also calls observe at each Step, until observe returns false.
func Watch(processes []Process, opts Options, observe func(Moment) bool) (Result, error) {
	if opts.CPUs > 1 {
		return Result{}, errors.New("cpu: only one CPU can be watched")
	}
	return runSimulation(processes, opts, observe)
}

func (m *simulator) snapshot(s Step) Moment {
	standings := m.queue.Standings(m.now)
	ready := map[string]bool{}
	for _, id := range s.Ready {
		ready[id] = true
	}

	progress := make([]Progress, len(m.processes))
	for i, t := range m.processes {
		p := Progress{State: InIO, Left: t.ticksLeft, Standing: standings[t.ID]}
		switch {
		case t.done:
			p.State = Done
		case t.ID == s.Running:
			p.State = Running
		case ready[t.ID]:
			p.State = Ready
		case t.burstIndex == 0:
			p.State = Coming
		}
		progress[i] = p
	}
	return Moment{s, progress}
}
