package supervisor

import (
	"context"
	"sync"
	"time"

	"dfs/cluster/admin"
)

// sidecarStopTimeout is the time limit for the sidecar's end, before the daemon is told to end.
const sidecarStopTimeout = 4500 * time.Millisecond

// driveUsers runs the processes of a supervisor that use the drive: the sidecar and backups. They end
// before the daemon.
type driveUsers struct {
	supervisor *Supervisor

	mu             sync.Mutex
	stop           context.CancelFunc
	done           chan struct{}
	stoppedForGood bool // they are not started again
}

// start starts the processes, as soon as the earlier ones have ended.
func (r *driveUsers) start() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stoppedForGood {
		return
	}

	ctx, stop := context.WithCancel(context.Background())
	s := r.supervisor
	prevDone := r.done
	done := make(chan struct{})
	r.stop = stop
	r.done = done

	go func() {
		defer close(done)
		if prevDone != nil {
			<-prevDone
		}
		var sidecar sync.WaitGroup
		defer sidecar.Wait()
		if cfg := s.daemonSettings(); cfg.Plane != "off" {
			sidecar.Go(func() { s.sidecarProcess(cfg).Run(ctx, s.log) })
		}
		(&backupStarter{executable: s.executable, client: admin.NewClient(s.cfg.Data), log: s.log}).run(ctx)
	}()
}

// end tells the processes to end, for good or until the next start. The channel is closed when they have.
func (r *driveUsers) end(forGood bool) <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stoppedForGood = r.stoppedForGood || forGood
	r.stop()
	return r.done
}
