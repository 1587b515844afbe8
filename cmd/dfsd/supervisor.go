package main

import (
	"cmp"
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

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"dfs/blockstore/disk"
	"dfs/cluster/admin"
	"dfs/cluster/datadir"
	"dfs/cluster/identity/keylock"
	"dfs/cmd/internal/cli"
	"dfs/fs/mount/holder"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// supervisor is `dfsd up`. It keeps the daemon and the sidecar running, and prints messages for people.
type supervisor struct {
	cfg   cli.Config
	token string
	addrs []string    // where to look for members; from a token of the peer's own cluster
	lock  keylock.Key // of the identity
	log   *slog.Logger
	self  string // this program
	flags *pflag.FlagSet
	keep  map[string]string // flags that are still to be stored
	fresh bool              // no peer has lived here before
	out   io.Writer

	pin      disk.Pin
	dataLock *cli.Lock
	holder   *holder.Holder
	reloader *reloader
	reloaded bool // this program continues another one
	users    *driveUsers
	stop     func()     // ends run
	turn     sync.Mutex // held during a request for a reload or a change of settings

	manager manager
	served  chan struct{} // closed when ready is set

	answered atomic.Bool // the daemon has answered since this start, so its settings are valid
	ready    atomic.Bool // the daemon has served since this start
	// Number of successive ends with a locked data directory; used only by the goroutine that runs the daemon.
	conflicts int

	mu       sync.Mutex
	settings cli.Config           // of the daemon: cfg with the actual port once that is known, or see reloader.retreat
	values   map[string]cli.Value // the same for `dfsd config`
}

func newSupervisor(c *cobra.Command, cfg cli.Config, token string, log *slog.Logger) (*supervisor, error) {
	s := &supervisor{cfg: cfg, token: token, log: log, manager: serviceManager(), served: make(chan struct{}),
		settings: cfg, out: c.OutOrStdout(), holder: holder.New(cmp.Or(cfg.CutOffAfter, startWithin), log)}
	s.reloader, s.flags = newReloader(s, c), c.Flags()
	if in, err := s.sources(); err == nil { // the caller has handled errors when it read cfg
		s.values = in.Values()
	}
	var err error
	if s.self, err = os.Executable(); err != nil {
		return nil, fault.Because("start", fault.Other, err)
	}
	if cfg.Plane == "off" {
		return s, nil
	}
	plane := sidecarBeside(s.self)
	if _, err := exec.LookPath(plane); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			err = fault.New("start", fault.NotExist, "there is no control plane at %s", plane)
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

// run returns when all processes have ended. The sidecar and backups are told to end first, because they use the drive.
func (s *supervisor) run(wanted context.Context) error {
	h := newHook(s.cfg, s.log)
	ctx, stop := context.WithCancel(wanted)
	defer stop()
	serving, release := context.WithCancel(context.WithoutCancel(ctx))
	defer release()
	users := &driveUsers{s: s}
	s.users, s.stop = users, stop
	users.start()
	late, kill := context.WithCancel(context.WithoutCancel(ctx))
	defer kill()
	defer context.AfterFunc(ctx, func() {
		time.AfterFunc(killAfter, kill)
		select {
		case <-users.end(true):
		case <-time.After(planeWithin):
		}
		release()
	})()
	var parts sync.WaitGroup
	parts.Go(func() { s.manager.report(ctx, admin.NewClient(s.cfg.Data), s.served, s.cfg.CutOffAfter) })
	parts.Go(func() { h.run(ctx) })
	parts.Go(func() { s.findMembers(ctx) })
	parts.Go(func() { s.announce(ctx) })
	// Without the socket, `dfsd reload` would take a slow end of the daemon for a version that needs a restart.
	listening, hangUp := context.WithCancel(context.WithoutCancel(ctx))
	parts.Go(func() { s.answer(ctx, listening, h) })
	reloads := func() bool { return s.reloader.due() && wanted.Err() == nil }
	context.AfterFunc(ctx, func() {
		if !reloads() {
			s.manager.tell("STOPPING=1")
		}
	})
	pin, unpin := disk.PinMount(s.cfg.Data)
	defer unpin()
	s.pin = cmp.Or(s.pin, pin) // during a reload, dataLock has kept the disk mounted
	daemon := s.daemon()
	daemon.late, daemon.crashed = late, h.crashed
	inherited := s.reloaded || s.cfg.Mount != "" && cli.Dead(s.cfg.Mount)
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
	hangUp()
	if reloads() {
		if parts.Wait(); reloads() {
			err = s.reloader.execute()
		}
	}
	s.holder.Drop()
	var telling sync.WaitGroup // beside the rest, which may wait for the disk
	defer telling.Wait()
	if err != nil && (!s.fresh || s.answered.Load()) {
		telling.Go(func() { h.ended(wanted, cli.ExitCode(err), s.ready.Load()) })
	}
	parts.Wait()
	<-users.end(true)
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
func (s *supervisor) daemon() process {
	return process{
		name: "daemon", path: s.self, args: []string{"serve", "--supervised", "--data", s.cfg.Data}, out: os.Stderr,
		stdin: func() []byte {
			cfg := Config{Config: s.daemonSettings(), Lock: s.lock, Pin: s.pin,
				Existing: s.ready.Load() || s.reloaded}
			if !hasIdentity(s.cfg.Data) && !cfg.Existing {
				cfg.Token = s.token
			}
			line, err := json.Marshal(cfg)
			if err != nil {
				panic(err) // plain data
			}
			return append(line, '\n')
		},
		holder:    s.holder,
		noConsole: true,
		final:     s.final,
		checkRoom: func() error { return datadir.CheckRoom(s.cfg.Data) },
	}
}

func (s *supervisor) daemonSettings() cli.Config {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.settings
}

// conflictsMax is how many starts in a row may find the data directory locked before the supervisor gives up. The
// previous daemon releases the lock within these tries, so after them another process owns the directory.
const conflictsMax = 3

// final reports whether the daemon must not be restarted: it was told to end, it has never served, the cluster has
// refused it, or its data directory belongs to another process or has lost its identity.
func (s *supervisor) final(code int) bool {
	if code < 0 && s.answered.Load() || code > 0 && !s.ready.Load() && s.reloader.retreat() {
		return false
	}
	if code != cli.Conflict {
		s.conflicts = 0
		return code == 0 || !s.ready.Load() || code == cli.Refused
	}
	s.conflicts++
	return !s.ready.Load() || s.conflicts >= conflictsMax || !hasIdentity(s.cfg.Data)
}

func (s *supervisor) sidecar(cfg cli.Config) process {
	args := []string{"--supervised", "--data", cfg.Data, "--listen", cfg.Plane}
	if cfg.PlaneOpen {
		args = append(args, "--open")
	}
	if cfg.MapUser+cfg.MapGroup != "" {
		args = append(args, "--map-user="+cfg.MapUser, "--map-group="+cfg.MapGroup)
	}
	if cfg.Weaker {
		args = append(args, "--weaker-sandbox")
	}
	var in func() []byte
	if !s.lock.IsZero() {
		args, in = append(args, "--locked"), func() []byte { return s.lock[:] }
	}
	return process{
		name: "control plane", path: sidecarBeside(s.self), args: args, stdin: in, out: os.Stderr,
		final: func(int) bool { return false }, // a usage error has the same exit code as a panic, so no code is final
	}
}

// remember stores the flags as the defaults of the next start.
func (s *supervisor) remember() {
	if s.keep == nil { // a second time would undo `dfsd config set`
		return
	}
	if err := cli.Remember(s.cfg.Data, s.keep); err != nil {
		s.log.Warn("the flags could not be stored; the next start needs them again", "err", err)
	} else {
		s.keep = nil
	}
	if s.token != "" { // the peer is a member now
		os.Remove(filepath.Join(s.cfg.Data, cli.TokenFile))
	}
}
