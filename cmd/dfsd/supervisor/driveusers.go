package supervisor

import (
	"context"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"dfs/cluster/admin"
)

// sidecarStopTimeout is the time limit for the sidecar's end, before the daemon is told to end.
const sidecarStopTimeout = 4500 * time.Millisecond

// driveUser runs processes of a supervisor that use the drive: the sidecar, or backups. They end before the daemon.
type driveUser struct {
	run func(context.Context)

	mu             sync.Mutex
	stop           context.CancelFunc
	done           chan struct{}
	stoppedForGood bool // they are not started again
}

// start starts the processes, as soon as the earlier ones have ended.
func (r *driveUser) start() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stoppedForGood {
		return
	}

	ctx, stop := context.WithCancel(context.Background())
	prevDone := r.done
	done := make(chan struct{})
	r.stop = stop
	r.done = done

	go func() {
		defer close(done)
		if prevDone != nil {
			<-prevDone
		}
		r.run(ctx)
	}()
}

// end tells the processes to end, for good or until the next start. The channel is closed when they have.
func (r *driveUser) end(forGood bool) <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stoppedForGood = r.stoppedForGood || forGood
	r.stop()
	return r.done
}

// driveUsers are started and ended together.
type driveUsers []*driveUser

func (users driveUsers) start() {
	for _, u := range users {
		u.start()
	}
}

// end is driveUser.end for all.
func (users driveUsers) end(forGood bool) <-chan struct{} {
	var ends []<-chan struct{}
	for _, u := range users {
		ends = append(ends, u.end(forGood))
	}

	done := make(chan struct{})
	go func() {
		defer close(done)
		for _, end := range ends {
			<-end
		}
	}()
	return done
}

// usersToEnd returns the users of the drive that must end before the daemon.
func (s *Supervisor) usersToEnd(keepsSidecar bool) driveUsers {
	if keepsSidecar {
		return driveUsers{s.backups}
	}
	return driveUsers{s.backups, &s.sidecar.driveUser}
}

func (s *Supervisor) runBackups(ctx context.Context) {
	(&backupStarter{executable: s.executable, client: admin.NewClient(s.cfg.Data), log: s.log}).run(ctx)
}

// sidecarRunner keeps the sidecar running. It passes from one Supervisor to the next in a reload of only the daemon.
type sidecarRunner struct {
	driveUser
	supervisor atomic.Pointer[Supervisor]
	program    atomic.Pointer[fs.FileInfo] // as of the last start
}

func startSidecar(s *Supervisor) *sidecarRunner {
	r := &sidecarRunner{}
	r.supervisor.Store(s)
	r.run = r.runProcess
	r.start()
	return r
}

func (r *sidecarRunner) runProcess(ctx context.Context) {
	s := r.supervisor.Load()
	cfg := s.daemonSettings()
	if cfg.Plane == "off" {
		return
	}

	process := s.sidecarProcess(cfg)
	process.MoreArgs = func() []string { return r.supervisor.Load().taskLimitArgs() }
	if program, err := os.Stat(process.Path); err == nil {
		r.program.Store(&program)
	}
	process.Run(ctx, s.log)
}
