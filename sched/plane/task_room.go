package plane

import (
	"dfs/cluster/level"
	"dfs/net/fault"
)

// The key of an owner's share of the queue, since level.WayBack.
//
//	03 'W' owner    the number of the owner's tasks that have not ended; missing if there are none
const keyOpenTasks = 'W'

const (
	// tasksReserved is the end of the queue that only owners with few tasks may fill.
	tasksReserved = TasksMax / 10
	// FewTasks is the number of open tasks up to which an owner may use the reserved end of the queue.
	FewTasks = 400
)

// takeQueueRoom counts n more open tasks of owner. fault.Quota: the queue has no room for them.
func (m *stateMutator) takeQueueRoom(op string, schedule *Schedule, owner string, n uint64) error {
	total := schedule.Pending + schedule.Running + n
	if total > TasksMax {
		return limitError(op, TasksMax, "tasks that have not ended")
	}
	if !m.hasLevel(level.WayBack) {
		return nil
	}

	var open countRecord
	m.load(key(keyOpenTasks, owner), &open)
	open += countRecord(n)
	if total > TasksMax-tasksReserved && open > FewTasks && (IsMember(owner) || m.hasServedMembers()) {
		return fault.New(op, fault.Quota, "the queue's last %d places are kept for users with at most %d tasks, "+
			"and you would have %d; try again when some have ended", tasksReserved, FewTasks, open)
	}
	m.save(key(keyOpenTasks, owner), &open)
	return nil
}

// returnQueueRoom counts the end of a task of owner. Tasks from before level.WayBack were never counted, so the count
// may be too low until the owner has no open task. It is never too high.
func (m *stateMutator) returnQueueRoom(owner string) {
	k := key(keyOpenTasks, owner)
	var open countRecord
	if !m.load(k, &open) {
		return
	}

	open--
	if open == 0 {
		m.delete(k)
		return
	}
	m.save(k, &open)
}

// hasServedMembers reports whether a task of a member has ever started. Until then, other owners get the whole queue.
func (m *stateMutator) hasServedMembers() bool {
	keys, _ := m.scanKeys(key(keyTurn), nil, 1)
	return len(keys) > 0
}
