package control

import (
	"context"
	"slices"

	"dfs/net/fault"
	"dfs/osmodel/proc"
	"dfs/sched/plane"
)

const (
	// A task gets a process only when it starts. Until then it is shown with a made-up pid: pendingPIDBase plus the
	// task's id.
	pendingPIDBase   = 1 << 32
	pendingListedMax = 1_000 // pending tasks in the list of processes
)

// pendingTasks returns the oldest pending tasks.
func (p *processHandler) pendingTasks(ctx context.Context) (tasks []plane.Task, err error) {
	r, err := p.log.askFresh(ctx, plane.Ask{What: plane.AskWork})
	if err != nil || r.Schedule.Pending == 0 {
		return nil, err // most often, and this saves reading all tasks that have ended
	}
	err = p.tasks.forEachTask(ctx, 0, func(t plane.Task) {
		if t.State == plane.TaskPending && len(tasks) < pendingListedMax {
			tasks = append(tasks, t)
		}
	})
	return tasks, err
}

// withPending adds the processes of pending tasks to those of the table. They are READY if a peer may take them, and
// NEW while they wait for something else. Others that STOP made READY run again after CONT.
func withPending(table []plane.Process, tasks []plane.Task) []plane.Process {
	for i := range table {
		if table[i].State == proc.Ready && !table[i].Stopped {
			table[i].State = proc.Running
		}
	}

	for _, t := range tasks {
		process := plane.Process{Process: proc.Process{
			PID:   proc.PID(pendingPIDBase + t.ID),
			Node:  t.Home,
			Name:  t.Name,
			State: proc.New,
		}, Task: t.ID}
		process.Group = process.PID
		if t.Waits == plane.ForPeer {
			process.State = proc.Ready
		}

		parent := slices.IndexFunc(table, func(p plane.Process) bool {
			if t.Parent != 0 {
				return p.Alive() && uint64(p.PID) == t.Parent
			}
			return p.Alive() && p.Parent == 0 && p.Node == t.Home
		})
		if parent < 0 {
			continue // there is no first process yet
		}

		process.Parent = table[parent].PID
		table[parent].Children = append(table[parent].Children, process.PID)
		table = append(table, process)
	}
	return table
}

// cancelPending handles a request that would end the process of a pending task. There is no such process yet, so it
// cancels the task.
func (p *processHandler) cancelPending(ctx context.Context, action uint8, op *plane.Processes) (ProcessDone, error) {
	endsProcess := action == plane.ProcessTerminate || op.Signal == string(proc.Term) || op.Signal == string(proc.Kill)
	doc := ProcessDone{Schema: Schema, PID: op.PID, PIDs: []uint64{op.PID}}
	if !endsProcess {
		return doc, fault.New("process", fault.Refused, "%d has not begun: it can only be ended", op.PID)
	}
	_, err := p.log.proposeUntilKnown(ctx, &plane.Cancel{ID: op.PID - pendingPIDBase})
	return doc, err
}
