package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"dfs/blockstore/disk"
	"dfs/cluster/admin"
	"dfs/cluster/datadir"
	"dfs/cluster/identity/keylock"
	"dfs/cmd/internal/cli"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// supervisor is `dfsd up`. It keeps the daemon and the sidecar running, and prints messages for people.
type supervisor struct {
	token string
	addrs []string    // where to look for members; from a token of the peer's own cluster
	lock  keylock.Key // of the identity
	log   *slog.Logger
	self  string // this program
	plane string // path of the sidecar; "": off
	keep  map[string]string
	fresh bool // no peer has lived here before
	out   io.Writer

	manager manager
	served  chan struct{} // closed when ready is set

	answered atomic.Bool // the daemon has answered since this start, so its settings are valid
	ready    atomic.Bool // the daemon has served since this start
	// Number of successive ends with a locked data directory; used only by the goroutine that runs the daemon.
	conflicts int

	mu  sync.Mutex
	cfg cli.Config // Listen gets its actual port once that is known
}

func newSupervisor(cfg cli.Config, token string, log *slog.Logger) (*supervisor, error) {
	s := &supervisor{cfg: cfg, token: token, log: log, manager: serviceManager(), served: make(chan struct{})}
	var err error
	if s.self, err = os.Executable(); err != nil {
		return nil, fault.Because("start", fault.Other, err)
	}
	if cfg.Plane == "off" {
		return s, nil
	}
	s.plane = sidecarBeside(s.self)
	if _, err := exec.LookPath(s.plane); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			err = fault.New("start", fault.NotExist, "there is no control plane at %s", s.plane)
		}
		return nil, cli.Hint(err,
			"put dfsplane into the same directory (make build makes both), or dfsd up --plane off")
	}
	return s, nil
}

// sidecarBeside returns the sidecar that belongs to a program of dfs.
func sidecarBeside(self string) string {
	name := filepath.Join(filepath.Dir(self), "dfsplane")
	if runtime.GOOS == "windows" {
		name += ".exe"
	}
	return name
}

// planeWithin is the time limit for the sidecar's end, before the daemon is told to end.
const planeWithin = 4500 * time.Millisecond

// run returns when all processes have ended. The sidecar and backups are told to end first, because they use the drive.
func (s *supervisor) run(wanted context.Context) error {
	h := newHook(s.cfg, s.log)
	ctx, stop := context.WithCancel(wanted)
	defer stop()
	serving, release := context.WithCancel(context.WithoutCancel(ctx))
	defer release()
	alone := make(chan struct{}) // closed when the sidecar and the backups have ended
	late, kill := context.WithCancel(context.WithoutCancel(ctx))
	defer kill()
	defer context.AfterFunc(ctx, func() {
		time.AfterFunc(killAfter, kill)
		select {
		case <-alone:
		case <-time.After(planeWithin):
		}
		release()
	})()
	const parts = 4
	ended := make(chan struct{}, parts)
	go func() {
		s.manager.report(ctx, admin.NewClient(s.cfg.Data), s.served, s.cfg.CutOffAfter)
		ended <- struct{}{}
	}()
	go func() {
		h.run(ctx)
		ended <- struct{}{}
	}()
	go func() {
		var finding sync.WaitGroup
		finding.Go(func() { s.findMembers(ctx) })
		s.announce(ctx)
		finding.Wait()
		ended <- struct{}{}
	}()
	go func() {
		var users sync.WaitGroup
		if s.plane != "" {
			users.Go(func() { s.sidecar().run(ctx, s.log) })
		}
		(&backupStarter{self: s.self, client: admin.NewClient(s.cfg.Data), log: s.log}).run(ctx)
		users.Wait()
		close(alone)
		ended <- struct{}{}
	}()
	context.AfterFunc(ctx, func() { s.manager.tell("STOPPING=1") })
	pin, unpin := disk.PinMount(s.cfg.Data)
	defer unpin()
	daemon := s.daemon(pin)
	daemon.late, daemon.crashed = late, h.crashed
	inherited := s.cfg.Mount != "" && cli.Dead(s.cfg.Mount)
	code, err := daemon.run(serving, s.log)
	switch {
	case err != nil || code == 0:
	case code < 0: // a signal ended it before it answered, so it could not give a reason
		err = cli.Hint(fault.New("start", fault.Other, "the daemon was killed before it served"),
			"dfsd doctor; dmesg tells whether memory was short")
	default:
		err = cli.Code(code) // the daemon has printed the reason
	}
	stop()
	var telling sync.WaitGroup // beside the rest, which may wait for the disk
	defer telling.Wait()
	if err != nil && (!s.fresh || s.answered.Load()) {
		telling.Go(func() { h.ended(wanted, cli.ExitCode(err), s.ready.Load()) })
	}
	for range parts {
		<-ended
	}
	// A disk may die after programs have begun to use the drive, and before announce has seen that it serves.
	s.endMount(err != nil && (inherited || s.ready.Load() || diskIsDead(s.cfg.Data)))
	return err
}

// diskIsDead reports whether the file system of a directory has failed.
func diskIsDead(dir string) bool {
	f, err := os.CreateTemp(dir, "probe")
	if err == nil {
		err = errors.Join(f.Sync(), f.Close(), os.Remove(f.Name()))
	}
	return oserr.Is(err, syscall.EIO, syscall.EROFS, syscall.ENXIO)
}

// daemon describes the daemon's process. It is restarted whenever it ends, unless final says otherwise.
func (s *supervisor) daemon(pin disk.Pin) process {
	return process{
		name: "daemon", path: s.self, args: []string{"serve", "--supervised", "--data", s.cfg.Data}, out: os.Stderr,
		stdin: func() []byte {
			s.mu.Lock()
			cfg := Config{Config: s.cfg, Lock: s.lock, Pin: pin}
			s.mu.Unlock()
			cfg.Existing = s.ready.Load()
			if !hasIdentity(s.cfg.Data) && !cfg.Existing {
				cfg.Token = s.token
			}
			line, err := json.Marshal(cfg)
			if err != nil {
				panic(err) // plain data
			}
			return append(line, '\n')
		},
		noConsole: true,
		final:     s.final,
		checkRoom: func() error { return datadir.CheckRoom(s.cfg.Data) },
	}
}

// conflictsMax is how many starts in a row may find the data directory locked before the supervisor gives up. The
// previous daemon releases the lock within these tries, so after them another process owns the directory.
const conflictsMax = 3

// final reports whether the daemon must not be restarted: it was told to end, it has never served, the cluster has
// refused it, or its data directory belongs to another process or has lost its identity.
func (s *supervisor) final(code int) bool {
	if code < 0 && s.answered.Load() {
		return false
	}
	if code != cli.Conflict {
		s.conflicts = 0
		return code == 0 || !s.ready.Load() || code == cli.Refused
	}
	s.conflicts++
	return !s.ready.Load() || s.conflicts >= conflictsMax || !hasIdentity(s.cfg.Data)
}

func (s *supervisor) sidecar() process {
	args := []string{"--supervised", "--data", s.cfg.Data, "--listen", s.cfg.Plane}
	if s.cfg.PlaneOpen {
		args = append(args, "--open")
	}
	if s.cfg.MapUser+s.cfg.MapGroup != "" {
		args = append(args, "--map-user="+s.cfg.MapUser, "--map-group="+s.cfg.MapGroup)
	}
	if s.cfg.Weaker {
		args = append(args, "--weaker-sandbox")
	}
	var in func() []byte
	if !s.lock.IsZero() {
		args, in = append(args, "--locked"), func() []byte { return s.lock[:] }
	}
	return process{
		name: "control plane", path: s.plane, args: args, stdin: in, out: os.Stderr,
		final: func(int) bool { return false }, // a usage error has the same exit code as a panic, so no code is final
	}
}

// remember stores the flags as the defaults of the next start.
func (s *supervisor) remember() {
	if err := cli.Remember(s.cfg.Data, s.keep); err != nil {
		s.log.Warn("the flags could not be stored; the next start needs them again", "err", err)
	}
	if s.token != "" { // the peer is a member now
		os.Remove(filepath.Join(s.cfg.Data, cli.TokenFile))
	}
}
