// Package supervisor is the process `dfsd up`. It runs the daemon, the sidecar, scheduled backups and the hook, and
// holds the mount between two daemons. It never uses the drive, so their failures do not affect it.
//
// A start calls New and Run. A reload replaces the program, which then calls ContinueReload (reload_linux.go), or it
// replaces only the daemon (reload_daemon_linux.go).
package supervisor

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
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"dfs/blockstore/disk"
	"dfs/cluster/admin"
	"dfs/cluster/datadir"
	"dfs/cluster/identity/keylock"
	"dfs/cmd/dfsd/hook"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/child"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/cmd/internal/host/pidlock"
	"dfs/fs/mount/holder"
	"dfs/net/fault"
)

// Supervisor is `dfsd up`. It keeps the daemon and the sidecar running, and prints messages for people.
type Supervisor struct {
	cfg          peerconf.Config
	token        string
	joinCommand  string
	joinFlags    map[string]string // the daemon stores them during the join
	memberAddrs  []string          // where to look for members; from a token of the peer's own cluster
	lockKey      keylock.Key       // of the identity
	log          *slog.Logger
	executable   string // this program
	flags        *pflag.FlagSet
	pendingFlags map[string]string // flags that are still to be stored
	isNewPeer    bool              // no peer has lived here before
	out          io.Writer

	saveSettings SaveSettingsFunc
	joinWarning  func(ctx context.Context, data string) string

	dataMountPin disk.MountPin
	dataLock     *pidlock.Lock
	holder       *holder.Holder
	reloader     *reloader
	reloaded     bool // this program continues another one
	backups      *driveUser
	sidecar      *sidecarRunner
	stop         func()     // ends run
	reloadMu     sync.Mutex // held during a request for a reload or a change of settings

	inheritsSidecar bool                       // from the Supervisor before it
	successor       atomic.Pointer[Supervisor] // continues after a reload of only the daemon

	notifier notifySocket
	readyCh  chan struct{} // closed when ready is set

	daemonAnswered atomic.Bool // the daemon has answered since this start, so its settings are valid
	ready          atomic.Bool // the daemon has served since this start
	// Number of successive ends with a locked data directory; used only by the goroutine that runs the daemon.
	lockConflicts int

	mu sync.Mutex
	// of the daemon: cfg with the actual port once known, or see reloader.revertSettings
	settings      peerconf.Config
	settingValues map[string]peerconf.SettingValue // the same for `dfsd config`
}

// New returns a supervisor for the command c. It fails if the sidecar is missing.
func New(c *cobra.Command, cfg peerconf.Config, store SaveSettingsFunc, log *slog.Logger) (*Supervisor, error) {
	s := &Supervisor{
		cfg:          cfg,
		saveSettings: store,
		log:          log,
		notifier:     takeNotifySocket(),
		readyCh:      make(chan struct{}),
		settings:     cfg,
		out:          c.OutOrStdout(),
		holder:       holder.New(cmp.Or(cfg.CutOffAfter, defaultStartTimeout), log),
	}
	s.reloader = newReloader(s, c)
	s.flags = c.Flags()
	if sources, err := s.sources(); err == nil { // the caller has handled errors when it read cfg
		s.settingValues = sources.Values()
	}

	var err error
	s.executable, err = os.Executable()
	if err != nil {
		return nil, fault.WrapKind("start", fault.Other, err)
	}

	if cfg.Plane == "off" {
		return s, nil
	}
	plane := SidecarBeside(s.executable)
	if _, err := exec.LookPath(plane); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			err = fault.New("start", fault.NotExist, "there is no control plane at %s", plane)
		}
		return nil, cli.Hint(err,
			"put dfsplane into the same directory (make build makes both), or dfsd up --plane off")
	}
	return s, nil
}

// SidecarBeside returns the sidecar that belongs to a program of dfs.
func SidecarBeside(self string) string {
	name := filepath.Join(filepath.Dir(self), "dfsplane")
	if runtime.GOOS == "windows" {
		name += ".exe"
	}
	return name
}

// run returns when all processes have ended.
func (s *Supervisor) run(ctx context.Context) error {
	s.sidecar = startSidecar(s)
	for {
		next, err := s.runDaemon(ctx)
		if next == nil {
			return err
		}
		s = next
	}
}

// runDaemon returns when all processes have ended, or with the successor that has got the sidecar. The sidecar and
// backups are told to end first, because they use the drive.
func (s *Supervisor) runDaemon(parent context.Context) (successor *Supervisor, err error) {
	eventHook := hook.New(s.cfg, s.log)
	ctx, stop := context.WithCancel(parent)
	defer stop()
	daemonCtx, stopDaemon := context.WithCancel(context.WithoutCancel(ctx))
	defer stopDaemon()

	s.stop = stop
	s.backups = &driveUser{run: s.runBackups}
	s.backups.start()

	killCtx, kill := context.WithCancel(context.WithoutCancel(ctx))
	defer kill()

	// A stop ends the clients before the daemon, because they use the drive.
	defer context.AfterFunc(ctx, func() {
		time.AfterFunc(child.KillAfter, kill)
		select {
		case <-s.usersToEnd(s.successor.Load() != nil).end(true):
		case <-time.After(sidecarStopTimeout):
		}
		stopDaemon()
	})()

	var goroutines sync.WaitGroup
	goroutines.Go(func() { s.notifier.reportStatus(ctx, admin.NewClient(s.cfg.Data), s.readyCh, s.cfg.CutOffAfter) })
	goroutines.Go(func() { eventHook.Run(ctx) })
	goroutines.Go(func() { s.findMembers(ctx) })
	goroutines.Go(func() { s.announce(ctx) })
	goroutines.Go(func() { s.restartTasksIfMountEnds(ctx) })

	// Without the socket, `dfsd reload` would take a slow end of the daemon for a version that needs a restart.
	listenCtx, stopListening := context.WithCancel(context.WithoutCancel(ctx))
	goroutines.Go(func() { s.serveSocket(ctx, listenCtx, eventHook) })
	shouldReload := func() bool { return s.reloader.isPending() && parent.Err() == nil }
	context.AfterFunc(ctx, func() {
		if !shouldReload() {
			s.notifier.notify("STOPPING=1")
		}
	})

	pin, unpin := disk.PinMount(s.cfg.Data)
	defer unpin()
	s.dataMountPin = cmp.Or(s.dataMountPin, pin) // during a reload, dataLock has kept the disk mounted
	daemon := s.daemonProcess()
	daemon.Late = killCtx
	daemon.Crashed = eventHook.RecordCrash
	inheritedMount := s.reloaded || (s.cfg.Mount != "" && mounttab.IsDead(s.cfg.Mount))
	peerdir.RemoveStopReport(s.cfg.Data)

	code, err := daemon.Run(daemonCtx, s.log)
	switch {
	case err != nil || code == 0:
	case code < 0: // a signal ended it before it answered, so it could not give a reason
		err = cli.Hint(fault.New("start", fault.Other, "the daemon was killed before it served"),
			"dfsd doctor; dmesg tells whether memory was short")
	default:
		err = cli.SilentExitCode(code) // the daemon has printed the reason
	}

	stop()
	stopListening()
	if shouldReload() {
		goroutines.Wait()

		// A request to stop may have arrived during the wait, and it wins over the reload.
		if shouldReload() {
			if next := s.successor.Load(); next != nil {
				s.reloader.passOn(next)
				return next, nil
			}
			err = s.reloader.execute()
		}
	}

	s.holder.Drop()
	var hookCalls sync.WaitGroup // beside the rest, which may wait for the disk
	defer hookCalls.Wait()
	if err != nil && (!s.isNewPeer || s.daemonAnswered.Load()) {
		hookCalls.Go(func() { eventHook.NotifyEnded(parent, cli.ExitCode(err), s.ready.Load()) })
	}

	goroutines.Wait()
	<-s.usersToEnd(false).end(true)
	// A disk may die after programs have begun to use the drive, and before announce has seen that it serves.
	s.endMount(err != nil && (inheritedMount || s.ready.Load() || peerdir.DiskIsDead(s.cfg.Data)))
	if err == nil {
		last, _ := peerdir.ReadStopReport(s.cfg.Data)
		err = last.LossError(s.cfg.Data)
	}
	return nil, err
}

// daemonProcess describes the daemon's process. It is restarted whenever it ends, unless isFinalExit says otherwise.
func (s *Supervisor) daemonProcess() child.Process {
	return child.Process{
		Name: "daemon",
		Path: s.executable,
		Args: []string{"serve", "--supervised", "--data", s.cfg.Data},
		Out:  os.Stderr,
		Stdin: func() []byte {
			cfg := DaemonConfig{
				Config:   s.daemonSettings(),
				Lock:     s.lockKey,
				Pin:      s.dataMountPin,
				Existing: s.ready.Load() || s.reloaded,
			}
			if !peerdir.HasIdentity(s.cfg.Data) && !cfg.Existing {
				cfg.Token = s.token
				cfg.JoinCommand = s.joinCommand
				cfg.JoinFlags = s.joinFlags
			}
			line, err := json.Marshal(cfg)
			if err != nil {
				panic(err) // plain data
			}
			return append(line, '\n')
		},
		Holder:    s.holder,
		NoConsole: true,
		Final:     s.isFinalExit,
		CheckRoom: func() error { return datadir.CheckRoom(s.cfg.Data) },
	}
}

func (s *Supervisor) daemonSettings() peerconf.Config {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.settings
}

// conflictsMax is how many starts in a row may find the data directory locked before the supervisor gives up. The
// previous daemon releases the lock within these tries, so after them another process owns the directory.
const conflictsMax = 3

// isFinalExit reports whether the daemon must not be restarted: it was told to end, it has never served, the cluster
// has refused it, or its data directory belongs to another process or has lost its identity.
func (s *Supervisor) isFinalExit(code int) bool {
	if (code < 0 && s.daemonAnswered.Load()) || (code > 0 && !s.ready.Load() && s.reloader.revertSettings()) {
		return false
	}
	if code != cli.Conflict {
		s.lockConflicts = 0
		return code == 0 || !s.ready.Load() || code == cli.Refused
	}
	s.lockConflicts++
	return !s.ready.Load() || s.lockConflicts >= conflictsMax || !peerdir.HasIdentity(s.cfg.Data)
}

func (s *Supervisor) sidecarProcess(cfg peerconf.Config) child.Process {
	args := []string{"--supervised", "--data", cfg.Data, "--listen", cfg.Plane}
	if cfg.PlaneOpen {
		args = append(args, "--open")
	}
	if cfg.MapUser+cfg.MapGroup != "" {
		args = append(args, "--map-user="+cfg.MapUser, "--map-group="+cfg.MapGroup)
	}
	if cfg.TaskGroup != "" {
		args = append(args, "--task-group="+cfg.TaskGroup)
	}
	if cfg.TaskNetwork {
		args = append(args, "--task-network")
	}
	if cfg.TaskPaths != "" {
		args = append(args, "--task-paths="+cfg.TaskPaths, "--mount="+cfg.Mount, "--unlock-file="+cfg.UnlockFile)
	}
	if cfg.NoSandbox.Optional {
		args = append(args, "--task-sandbox-optional", "--mount="+cfg.Mount)
	}
	if cfg.NoSandbox.Trust != "" {
		args = append(args, "--task-trust="+cfg.NoSandbox.Trust)
	}
	if cfg.NoSandbox.Scratch != "" {
		args = append(args, "--task-scratch="+cfg.NoSandbox.Scratch)
	}
	if cfg.NoSandbox.GPUs != "" {
		args = append(args, "--task-gpus="+cfg.NoSandbox.GPUs)
	}
	if cfg.Weaker {
		args = append(args, "--weaker-sandbox")
	}

	var stdin func() []byte
	if !s.lockKey.IsZero() {
		args = append(args, "--locked")
		stdin = func() []byte { return s.lockKey[:] }
	}
	return child.Process{
		Name:  "control plane",
		Path:  SidecarBeside(s.executable),
		Args:  args,
		Stdin: stdin,
		Out:   os.Stderr,
		// A usage error has the same exit code as a panic, so no code is final.
		Final: func(int) bool { return false },
	}
}

// storeFlags stores the flags as the defaults of the next start.
func (s *Supervisor) storeFlags() {
	if s.pendingFlags == nil { // a second time would undo `dfsd config set`
		return
	}
	if err := peerconf.RememberFlags(s.cfg.Data, s.pendingFlags); err != nil {
		s.log.Warn("the flags could not be stored; the next start needs them again", "err", err)
	} else {
		s.pendingFlags = nil
	}
}

// endMount unmounts the drive, in case the daemon has not. failed says that the peer has ended by itself while programs
// may count on the drive. The mount then stays, unless the peer was removed from its cluster.
func (s *Supervisor) endMount(failed bool) {
	if !failed || datadir.FarewellText(s.cfg.Data) != "" {
		peerdir.DetachOwnMounts(s.cfg.Data, s.cfg.Mount, s.log)
	} else if peerdir.CountOwnMounts(s.cfg.Data, s.cfg.Mount) > 0 {
		s.log.Warn("the mount stays and gives errors, so that programs do not write to the local disk; "+
			"the next start replaces it, and fusermount3 -uz removes it", "mount", s.cfg.Mount)
	}
}
