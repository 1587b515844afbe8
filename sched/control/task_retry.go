package control

import (
	"context"
	"fmt"
	"time"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// TaskRetry is the request that runs a failed or cancelled task again.
type TaskRetry struct {
	TaskName
	Limits RetryLimits `json:"limits,omitzero"`

	// KeepsFailures leaves the batch's count for TaskAsk.MaxFailures as it is. Otherwise the retry resets it.
	KeepsFailures bool `json:"keeps_failures,omitempty"`
}

// RetryLimits replace the limits of a task. They are as in TaskAsk, but 0 keeps the present value.
type RetryLimits struct {
	Timeout time.Duration `json:"timeout_ns,omitempty"`
	Memory  int64         `json:"memory,omitempty"`
	CPUs    uint64        `json:"cpus,omitempty"`
}

// Flags returns the limits as flags of "dfsctl task retry", each after a space.
func (l RetryLimits) Flags() (flags string) {
	if l.Memory > 0 {
		flags += fmt.Sprintf(" --memory %dM", (l.Memory-1)>>20+1)
	}
	if l.Timeout > 0 {
		flags += fmt.Sprint(" --timeout ", l.Timeout%Unlimited) // 0 means no limit
	}
	if l.CPUs > 0 {
		flags += fmt.Sprint(" --cpus ", l.CPUs)
	}
	return flags
}

// Retried answers a TaskRetry.
type Retried struct {
	Done
	Unfit string `json:"unfit,omitempty"` // for people: with its new limits the task fits no member, and why

	// State is set if the task needed no retry.
	State string `json:"state,omitempty"`
	// CanRevive is always true. It stays because dfsctl 0.12.0 revives followers only if it is set.
	CanRevive bool `json:"can_revive,omitempty"`
}

// retry runs a failed or cancelled task again. Unless req.Now is set, the task waits for the tasks that it follows. The
// error is fault.Refused if it cannot.
func (s *taskSubmitter) retry(ctx context.Context, req TaskRetry) (Retried, error) {
	task, err := s.tasks.find(ctx, req.ID)
	if err != nil {
		return Retried{}, err
	}

	if task.MaxFailures > 0 && !req.KeepsFailures {
		if _, err := s.log.propose(ctx, &plane.ResetFailures{ID: task.ID}); err != nil {
			return Retried{}, err
		}
	}

	doc := Retried{Done: Done{Schema: Schema, Name: taskID(task.ID)}, CanRevive: true}
	switch {
	case req.Limits != RetryLimits{}:
		err = s.retryWithLimits(ctx, &task, req)
	case req.Now:
		_, err = s.log.propose(ctx, &plane.Retry{ID: task.ID})
	default:
		var res plane.Result
		res, err = s.log.propose(ctx, &plane.Requeue{ID: task.ID})
		if res.Outcome == plane.Repeat {
			task, err = s.tasks.find(ctx, req.ID)
			doc.State = task.State.String()
		}
	}

	if fault.KindOf(err) == fault.Refused {
		return doc, fault.Advise(err, "repeat this when the earlier tasks have succeeded, or run it anyway: "+
			"dfsctl task retry --now %d%s", task.ID, req.Limits.Flags())
	}
	if err == nil && doc.State == "" && (task.NoSandbox || req.Limits != RetryLimits{}) {
		doc.Unfit = s.unfitAfterRetry(ctx, task)
	}
	return doc, adviseTaskInfo(task.ID, err)
}

// retryWithLimits proposes a RetryWith op, and gives task the new limits.
func (s *taskSubmitter) retryWithLimits(ctx context.Context, task *plane.Task, req TaskRetry) error {
	op := &plane.RetryWith{
		ID:      task.ID,
		Now:     req.Now,
		Timeout: int64(req.Limits.Timeout),
		Memory:  req.Limits.Memory,
		CPUs:    req.Limits.CPUs,
	}
	if _, err := s.log.propose(ctx, op); err != nil {
		return err
	}
	op.SetLimits(&task.Spec)
	return nil
}

// unfitAfterRetry returns Retried.Unfit.
func (s *taskSubmitter) unfitAfterRetry(ctx context.Context, task plane.Task) string {
	unfit := s.newUnfitTasks(ctx)
	own := unfit.origin
	unfit.origin = func() plane.Origin {
		return plane.Origin{Submitter: task.Origin.Submitter, Restarter: own().Restarter}
	}

	asSubmitted := &plane.Submit{Owner: task.Owner, Tasks: []plane.Spec{task.Spec}}
	unfit.add(asSubmitted, task.Private != "", s.runtimes.reports(ctx))
	return unfit.note()
}
