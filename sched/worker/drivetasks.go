package worker

import (
	"context"
	"slices"

	"dfs/sched/assign"
	"dfs/sched/plane"
)

const driveTasksMax = 10_000

// tasksNeedingMount is the set of ready tasks that are known to need the drive. Only a peer without a mount uses the
// set: it must leave these tasks to other peers. The list of ready tasks (plane.Ready) does not say whether a task
// needs the drive. So such a peer looks up each task before taking it, and remembers the answer here.
type tasksNeedingMount map[uint64]bool

// filterOut returns the tasks of work that are not in m.
func (m tasksNeedingMount) filterOut(work []plane.Ready) []plane.Ready {
	if len(m) == 0 {
		return work
	}
	return slices.DeleteFunc(slices.Clone(work), func(t plane.Ready) bool { return m[t.ID] })
}

// dropDriveTasks removes from assigned the tasks that need the drive, if this peer has no mount. After a removal it
// requests another step, because this peer may have room for a different task.
func (w *Worker) dropDriveTasks(ctx context.Context, assigned []assign.Assignment) ([]assign.Assignment, error) {
	if w.opts.Mount() != "" {
		clear(w.driveTasks)
		return assigned, nil
	}
	if len(w.driveTasks) > driveTasksMax {
		clear(w.driveTasks)
	}

	var runnable []assign.Assignment
	for _, assignment := range assigned {
		r, _, err := w.opts.Daemon.Ask(ctx, plane.Ask{What: plane.AskTask, Number: assignment.Task}, false)
		if err != nil {
			return nil, err
		}
		// A task that is bound to this peer is taken anyway, and fails with an explanation.
		if t := &r.Tasks[0]; t.OnDrive() && t.OnlyPeer == "" {
			w.driveTasks[assignment.Task] = true
			w.requestStep()
			continue
		}
		runnable = append(runnable, assignment)
	}
	return runnable, nil
}
