package planehost

import (
	"cmp"
	"context"
	"sync"
	"time"

	"dfs/cluster/admin"
	"dfs/net/clock"
	"dfs/sched/plane"
	"dfs/sched/worker"
)

const (
	pauseRenewInterval = 2 * time.Second        // well within the time after which the sidecar ends a pause
	pauseCallTimeout   = 5 * time.Second        // for one request to the sidecar
	lastTakeDelay      = 500 * time.Millisecond // in which a Take op that was under way reaches the state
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

// PauseTaking lets this machine take only the children of its running tasks, until resume is called. It ignores the
// errors of the sidecar, because one that does not answer takes no tasks.
func (p *SidecarBackend) PauseTaking(ctx context.Context) (resume func()) {
	if p.NoSidecar {
		return func() {}
	}
	tell := func(ctx context.Context, verb string) error {
		ctx, cancel := context.WithTimeout(ctx, pauseCallTimeout)
		defer cancel()
		return p.sidecar.Ask(ctx, verb, struct{}{}, nil)
	}
	if tell(ctx, worker.PauseTakingVerb) == nil {
		clock.Sleep(ctx, lastTakeDelay)
	}

	ctx, cancel := context.WithCancel(ctx)
	var renewer sync.WaitGroup
	renewer.Go(func() {
		for clock.Sleep(ctx, pauseRenewInterval) {
			_ = tell(ctx, worker.PauseTakingVerb)
		}
	})
	return func() {
		cancel()
		renewer.Wait()
		_ = tell(context.WithoutCancel(ctx), worker.ResumeTakingVerb)
	}
}
