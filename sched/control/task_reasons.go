package control

import (
	"context"
	"fmt"
	"slices"
	"time"

	"dfs/net/fault"
	"dfs/net/plural"
	"dfs/sched/assign"
	"dfs/sched/plane"
)

// WhyAsk is the request of "task/info".
type WhyAsk struct {
	TaskName
	// CountAhead adds the task's place in the queue to its reasons. That reads the whole queue, so polls leave it out.
	CountAhead bool `json:"count_ahead,omitempty"`
}

// why serves "task/info".
func (t *taskHandler) why(ctx context.Context, req WhyAsk) (TaskInfo, error) {
	doc, err := t.info(ctx, req.TaskName)
	if err != nil || !req.CountAhead || doc.State != plane.TaskPending.String() {
		return doc, err
	}

	queue, err := t.log.askFresh(ctx, plane.AskWholeQueue())
	ahead := 0
	for id := range assign.Order(queue.Work, queue.Tasks) {
		if taskID(id) == doc.ID {
			doc.Reasons = slices.Insert(doc.Reasons, 0, describePlace(ahead))
			break
		}
		ahead++
	}
	return doc, err
}

func describePlace(ahead int) string {
	if ahead == 0 {
		return "it is first in the queue"
	}
	return plural.Count(ahead, "task is", "tasks are") + " ahead of it in the queue"
}

// pendingReasons explains why a task is pending. It lists the tasks and resources that the task waits for. For each
// peer, it also lists why the peer cannot run the task.
func (t *taskHandler) pendingReasons(ctx context.Context, task plane.Task) ([]string, error) {
	reasons, err := t.prerequisites(ctx, task)
	if err != nil {
		return nil, err
	}

	r, err := t.log.askFresh(ctx, plane.Ask{What: plane.AskWork})
	if err != nil {
		return nil, err
	}
	ready := task.Ready()
	if i := slices.IndexFunc(r.Work, func(listed plane.Ready) bool { return listed.ID == task.ID }); i >= 0 {
		ready.Reserves = r.Work[i].Reserves // tasks that were queued by old releases reserve nothing
	}

	limits, err := t.exceededLimits(ctx, &task, r.Attempts)
	if err != nil {
		return nil, err
	}
	reasons = append(reasons, limits...)
	reasons = append(reasons, missingResources(ready, r.Bank)...)
	if len(reasons) == 0 {
		reasons = roomReasons(ready, r)
	}

	eligibleNote := "it is about to take it, or another that is before it"
	if len(reasons) > 0 {
		eligibleNote = "it could run it"
	}

	peers := assign.Candidates(r)
	if task.ChosenPeer() != "" {
		peers = slices.DeleteFunc(peers, func(p assign.CandidatePeer) bool { return p.Peer != task.OnlyPeer })
		if len(peers) == 0 {
			reasons = append(reasons, fmt.Sprintf("%s is no longer a member: dfsctl task move %d PEER", task.OnlyPeer,
				task.ID))
		}
	}

	for _, p := range peers {
		if p.Available && task.OnDrive() && p.Runtimes&plane.Unmounted != 0 {
			reasons = append(reasons, p.Peer+": "+assign.NotMounted)
		} else if !p.Refuses(ready) {
			reasons = append(reasons, p.Peer+": "+eligibleNote)
		}
		for refusal := range p.Refusals(ready) {
			if refusal != assign.NotMounted {
				reasons = append(reasons, p.Peer+": "+refusal)
			}
		}
	}
	return reasons, nil
}

// prerequisites returns what must happen before any peer may take the task.
func (t *taskHandler) prerequisites(ctx context.Context, task plane.Task) (reasons []string, err error) {
	switch task.Waits {
	case plane.ForBackoff:
		return []string{fmt.Sprintf("attempt %d has failed; it rests %v before the next", task.Attempt,
			task.Backoff().Round(time.Second))}, nil
	case plane.ForArray:
		return []string{"as many tasks of its array run as may at once"}, nil
	case plane.ForDependency:
		if reasons, err = t.batchPrerequisites(ctx, task); err != nil {
			return nil, err
		}
		for _, id := range task.After {
			r, err := t.log.askFresh(ctx, plane.Ask{What: plane.AskTask, Number: id})
			if err != nil && fault.KindOf(err) != fault.NotExist { // a task that the log has forgotten ended long ago
				return nil, err
			}
			if err == nil && firstTask(r.Tasks).State != plane.TaskDone {
				reasons = append(reasons, fmt.Sprintf("it follows task %d, which is %s", id, firstTask(r.Tasks).State))
			}
		}
	}
	return reasons, nil
}

// missingResources returns the resources that t claims and that the bank cannot grant now.
func missingResources(task plane.Ready, bank plane.Bank) (reasons []string) {
	free := bank.Free()
	for _, c := range assign.UnmetClaims(task, free) {
		reasons = append(reasons, fmt.Sprintf("it claims %d %s, and %d are free: dfsctl bank state", c.N, c.Resource,
			free[c.Resource]))
	}
	if len(task.Claims) > 0 && len(bank.Processes) >= plane.BankersMax {
		reasons = append(reasons, fmt.Sprintf("it claims something, and the bank has %d processes, its most",
			plane.BankersMax))
	}
	return reasons
}

// exceededLimits names the limits of its owner for which a task must wait.
func (t *taskHandler) exceededLimits(
	ctx context.Context, task *plane.Task, attempts []plane.Attempt,
) (reasons []string, err error) {
	r, _, err := t.log.Ask(ctx, plane.Ask{What: plane.AskAccounts}, false) // the caller has just caught up
	if err != nil {
		return nil, err
	}

	add := func(reason string) {
		if reason != "" && !slices.Contains(reasons, reason) { // a member's two accounts mostly give the same reason
			reasons = append(reasons, reason)
		}
	}
	for _, d := range r.Ledger().Demands(task) {
		needed := plural.Count(d.Needed, d.Unit, d.Unit+"s")
		switch {
		case d.Needed > d.Most:
			add(fmt.Sprintf("it needs %s, more than the quota %s, so it waits until an admin raises that", needed,
				d.OwnerLimit))
		case d.Exceeds():
			add(fmt.Sprintf("it needs %s, and its owner's tasks use %d of the quota %s", needed, d.Used, d.OwnerLimit))
			add(t.parentReason(ctx, task, d, attempts))
		}
	}
	return reasons, nil
}

// parentReason says whether a task's own parent holds CPUs for which the task waits, or returns "".
func (t *taskHandler) parentReason(
	ctx context.Context, task *plane.Task, d plane.Demand, attempts []plane.Attempt,
) string {
	i := slices.IndexFunc(attempts, func(a plane.Attempt) bool { return a.PID == task.Parent })
	if task.Parent == 0 || i < 0 || d.Of != plane.OfCPUs || attempts[i].Needs().CPUs == 0 {
		return ""
	}

	parent := attempts[i]
	r, _, err := t.log.Ask(ctx, plane.Ask{What: plane.AskTask, Number: parent.ID}, false)
	if err != nil || firstTask(r.Tasks).Owner != task.Owner { // only a remark depends on it
		return ""
	}
	return fmt.Sprintf("its parent, task %d, holds %d of these CPUs, and keeps them while it waits for a child",
		parent.ID, parent.Needs().CPUs)
}
