package planehost

import (
	"context"
	"time"

	"dfs/cluster/suspend"
	"dfs/net/fault"
	"dfs/sched/plane"
)

const suspendNoticeTimeout = 2 * time.Second // how long the machine waits before it sleeps

var _ suspend.SleepWakeListener = (*SidecarBackend)(nil)

// Sleep implements suspend.SleepWakeListener. It tells the log that this peer's attempts are not about to be lost by a
// crash, and that they need not wait for it.
func (p *SidecarBackend) Sleep(ctx context.Context) {
	p.asleep.Store(true)
	ctx, cancel := context.WithTimeout(ctx, suspendNoticeTimeout)
	defer cancel()
	if err := p.announceSuspend(ctx); err != nil {
		p.Log.Info("cannot announce the suspension: the running attempts count as lost", "err", err)
	}
}

// Wake implements suspend.SleepWakeListener.
func (p *SidecarBackend) Wake() { p.asleep.Store(false) }

// checkExtend refuses extensions between Sleep and Wake.
func (p *SidecarBackend) checkExtend(op plane.Op) error {
	_, extends := op.(*plane.ExtendAttempts)
	if extends && p.asleep.Load() {
		return fault.New("plane", fault.Unsupported, "attempts get no extensions now")
	}
	return nil
}

func (p *SidecarBackend) announceSuspend(ctx context.Context) error {
	r, _ := p.State.Machine.At(0)
	sessions, err := plane.NewView(r).Sessions()
	r.Close()
	for _, s := range sessions {
		if err == nil && s.Home == plane.WorkerHome(p.Self()) {
			_, err = p.Propose(ctx, &plane.Excuse{Session: s.ID})
		}
	}
	return err
}
