package supervisor

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"

	"dfs/blockstore/disk"
	"dfs/cmd/dfsd/upsocket"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/child"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/pidlock"
	"dfs/fs/mount/holder"
	"dfs/net/fault"
)

// A reload has these steps. Until the fourth, any of them can refuse, and the peer runs on.
//
//  1. The installed program checks the settings (reload_check_linux.go).
//  2. The daemon flushes. Then tasks and backups end, because they need the mount for that.
//  3. The daemon stops serving at a quiet moment.
//  4. The daemon ends, and `dfsd up` executes the installed program, which keeps its process id and descriptors.
//  5. That program starts a daemon, as after a crash. If the daemon refuses the settings, it gets the old ones.
//
// If only the daemon is replaced (reload_daemon_linux.go), tasks go on, and the fourth step executes nothing.

// handoverVariable has the descriptor from which the next program reads its reloadHandover.
const handoverVariable = "DFS_BATON"

// reloadHandover is the state that `dfsd up` passes to the program that it becomes. That may be a later version.
type reloadHandover struct {
	Reload  upsocket.ReloadRequest
	Program string
	Config  peerconf.Config                  // with which the last daemon ran
	Values  map[string]peerconf.SettingValue // the same for `dfsd config`
	Edits   peerconf.FileEdits               // of `dfsd config set` since then
	Key     [32]byte                         // of a locked identity
	Lock    int                              // descriptor of the locked up.lock
	Pin     disk.MountPin
	Mount   *holder.HeldMount
	Failure string // why the installed program could not be executed
}

// reloader is the part of a supervisor that answers `dfsd reload`.
type reloader struct {
	supervisor  *Supervisor
	command     *cobra.Command
	invokedPath string         // see invocationPath
	flags       []string       // the settings on the command line
	inherited   reloadHandover // of the reload that has started this program; zero: none has

	endingJobs    atomic.Pointer[reloadJobs] // of the last reload that had tasks
	pendingReload atomic.Pointer[upsocket.ReloadRequest]
	// that pendingReload puts into effect; written before it
	edits       peerconf.FileEdits
	failure     atomic.Pointer[upsocket.ReloadRollbackReason] // of the last daemon that has reported one
	revertCause atomic.Pointer[error]                         // why the daemon runs with inherited.Config
}

// reloadJobs names the tasks that a reload ends.
type reloadJobs struct {
	reload upsocket.ReloadRequest
	names  string
}

func newReloader(s *Supervisor, c *cobra.Command) *reloader {
	r := &reloader{supervisor: s, command: c, invokedPath: invocationPath(), flags: []string{"--data", s.cfg.Data}}
	c.Flags().Visit(func(f *pflag.Flag) {
		values := []string{f.Value.String()}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		for _, v := range values {
			if f.Name != "data" && f.Name != "unlock" {
				r.flags = append(r.flags, "--"+f.Name+"="+v)
			}
		}
	})
	return r
}

// addRoutes adds the verbs of a reload. ctx is that of the supervisor.
func (r *reloader) addRoutes(ctx context.Context, mux *http.ServeMux) {
	handle(mux, "reload", func(_ context.Context, req upsocket.ReloadRequest) (upsocket.ReloadBegun, error) {
		r.supervisor.reloadMu.Lock()
		defer r.supervisor.reloadMu.Unlock()
		var begun upsocket.ReloadBegun
		err := r.supervisor.checkCanReload(ctx)
		if err == nil {
			begun.Jobs, err = r.begin(ctx, req, nil)
		}
		if err != nil {
			err = r.supervisor.refusalError(err)
		}
		return begun, err
	})
	handle(mux, "jobs", func(_ context.Context, req upsocket.ReloadRequest) (begun upsocket.ReloadBegun, _ error) {
		if jobs := r.endingJobs.Load(); jobs != nil && jobs.reload == req {
			begun.Jobs = jobs.names
		}
		return begun, nil
	})
	handle(mux, "reloaded", r.awaitOutcome)
	handle(mux, "failed", func(_ context.Context, f upsocket.ReloadRollbackReason) (struct{}, error) {
		r.failure.Store(&f)
		return struct{}{}, nil
	})
}

// begin takes the first three steps, and stops the supervisor. It names the tasks that it has ended. The caller holds
// s.reloadMu.
func (r *reloader) begin(
	ctx context.Context, req upsocket.ReloadRequest, edits peerconf.FileEdits,
) (jobs string, err error) {
	s := r.supervisor
	if err := r.check(ctx); err != nil {
		return "", err
	}
	if err := s.holder.PrepareHandOver(); err != nil {
		return "", err
	}

	successor := r.prepareSuccessor(ctx)
	if successor == nil {
		upsocket.StopJobs(ctx, s.cfg.Data, func(names string) {
			jobs = names
			r.endingJobs.Store(&reloadJobs{req, names})
			s.log.Info("restarting tasks for a reload", "tasks", names)
		})
	}
	defer func() {
		if err != nil && successor != nil {
			upsocket.CancelHandover(ctx, s.cfg.Data)
		}
	}()
	if ctx.Err() != nil {
		return "", errStopping
	}

	// If the reload is refused from here on, the clients run again. After their final end, start does nothing.
	clients := s.usersToEnd(successor != nil)
	defer clients.start()
	select {
	case <-clients.end(false):
	case <-time.After(child.KillAfter + time.Second):
		return "", fault.New("reload", fault.Busy, "a task or a backup does not end")
	}
	if err := s.holder.HandOver(); err != nil {
		return "", err
	}

	clients.end(true)
	s.log.Info("reloading")
	r.edits = edits
	s.successor.Store(successor)
	r.pendingReload.Store(&req)
	s.stop()
	return jobs, nil
}

// isPending reports whether the daemon has handed its mount over.
func (r *reloader) isPending() bool { return r.pendingReload.Load() != nil }

// handOver returns the state for the next supervisor, which then owns the mount.
func (r *reloader) handOver() reloadHandover {
	s := r.supervisor
	handover := reloadHandover{
		Reload:  *r.pendingReload.Load(),
		Program: r.program(),
		Config:  s.daemonSettings(),
		Key:     s.lockKey,
		Lock:    int(s.dataLock.File().Fd()),
		Pin:     s.dataMountPin,
		Mount:   s.holder.Release(),
		Values:  s.valuesInEffect(),
		Edits:   r.edits,
	}
	if s.reloaded && !s.ready.Load() && r.revertCause.Load() == nil { // no daemon has accepted these settings yet
		handover.Config = r.inherited.Config
		handover.Values = r.inherited.Values
		handover.Edits = append(r.inherited.Edits, r.edits...)
	}
	return handover
}

// execute replaces this program. All other processes of the peer have ended. It returns only after an error.
func (r *reloader) execute() error {
	handover := r.handOver()
	defer handover.Mount.Close()

	// A successful exec does not return. After a failure this program executes itself again, and passes the reason on.
	handover.Failure = r.execWithHandover(handover.Program, handover).Error()
	return fault.WrapKind("reload", fault.Other, r.execWithHandover("/proc/self/exe", handover))
}

// invocationPath returns the path by which this program was started. An update may change the target of a link there.
func invocationPath() string {
	path, _ := exec.LookPath(os.Args[0])
	named, err := os.Stat(path)
	if self, selfErr := os.Stat("/proc/self/exe"); err != nil || selfErr != nil || !os.SameFile(named, self) {
		return ""
	}
	return path
}

// program returns the installed program.
func (r *reloader) program() string {
	return cmp.Or(r.inherited.Program, r.invokedPath, r.supervisor.executable)
}

func (r *reloader) execWithHandover(program string, handover reloadHandover) error {
	fd, err := unix.MemfdCreate("dfs-baton", 0)
	if err != nil {
		return err
	}
	f := os.NewFile(uintptr(fd), "baton")
	defer f.Close()
	err = json.NewEncoder(f).Encode(handover)
	_, seekErr := f.Seek(0, 0)
	if err := errors.Join(err, seekErr, handover.setFDFlags(0)); err != nil {
		return err
	}

	env := append(os.Environ(), fmt.Sprint(handoverVariable, "=", fd))
	if r.supervisor.notifier != "" {
		env = append(env, "NOTIFY_SOCKET="+string(r.supervisor.notifier))
	}
	return syscall.Exec(program, append([]string{handover.Program, "up"}, r.flags...), env)
}

// setFDFlags sets or clears FD_CLOEXEC on the descriptors of h.
func (h *reloadHandover) setFDFlags(flags int) (err error) {
	for _, fd := range append(h.Mount.Descriptors(), h.Lock) {
		if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETFD, flags); err != nil {
			return err
		}
	}
	return nil
}

// ContinueReload is `dfsd up` in a program that a reload has executed. It must not touch the mount, which nobody
// serves.
func ContinueReload(c *cobra.Command, store SaveSettingsFunc) (isReload bool, err error) {
	fd, err := strconv.Atoi(os.Getenv(handoverVariable))
	if err != nil {
		return false, nil
	}

	os.Unsetenv(handoverVariable)
	var handover reloadHandover
	f := os.NewFile(uintptr(fd), "baton")
	if err := errors.Join(json.NewDecoder(f).Decode(&handover), f.Close()); err != nil {
		return true, fault.WrapKind("reload", fault.Other, err)
	}
	if err := handover.setFDFlags(unix.FD_CLOEXEC); err != nil {
		return true, fault.WrapKind("reload", fault.Other, err)
	}

	cfg, err := reloadedSettings(c, handover.Config)
	if err != nil { // they have changed since the check
		handover.Failure = cmp.Or(handover.Failure, fault.Text(err))
	}
	if handover.Failure != "" {
		cfg = handover.Config
	}

	s, err := New(c, cfg, store, cli.NewLog(cfg.LogLevel))
	if err != nil {
		return true, err
	}

	s.dataLock = pidlock.HeldLock(os.NewFile(uintptr(handover.Lock), peerconf.UpLock))
	defer s.dataLock.Release()
	s.reloader.inherit(handover)
	return true, s.run(c.Context())
}

// inherit makes the supervisor continue the one that has made handover.
func (r *reloader) inherit(handover reloadHandover) {
	s := r.supervisor
	s.lockKey = handover.Key
	s.reloaded = true
	r.inherited = handover
	if handover.Failure != "" {
		r.useOldSettings(upsocket.ReloadRollbackReason{Why: handover.Failure})
	}
	s.dataMountPin = handover.Pin
	s.daemonAnswered.Store(true)
	s.holder.Adopt(handover.Mount)

	for _, warning := range s.cfg.Warnings(false) {
		s.log.Warn(warning)
	}
}

// revertSettings gives the daemon the settings from before the reload, once. It reports whether it did.
func (r *reloader) revertSettings() bool {
	if !r.supervisor.reloaded || r.revertCause.Load() != nil {
		return false
	}
	r.supervisor.log.Error("the daemon has not started after the reload; it gets the old settings")
	r.useOldSettings(*cmp.Or(r.failure.Load(),
		&upsocket.ReloadRollbackReason{Why: "the new daemon has failed, and logged why"}))
	users := r.supervisor.usersToEnd(r.supervisor.inheritsSidecar)
	users.end(false) // the sidecar must have the daemon's maps of users
	users.start()
	return true
}

func (r *reloader) useOldSettings(f upsocket.ReloadRollbackReason) {
	err := r.supervisor.undoEdits(r.inherited.Edits,
		cli.Hint(fault.New("reload", fault.Invalid, "%s", f.Why), "%s", f.Next))
	r.revertCause.Store(&err)
	r.supervisor.mu.Lock()
	defer r.supervisor.mu.Unlock()
	r.supervisor.settings = r.inherited.Config
	r.supervisor.settingValues = r.inherited.Values
}

// awaitOutcome waits until the daemon serves after a reload, but not for a cluster that is out of reach.
func (r *reloader) awaitOutcome(
	ctx context.Context, req upsocket.ReloadRequest,
) (outcome upsocket.ReloadOutcome, err error) {
	if next := r.pendingReload.Load(); !r.supervisor.reloaded || (next != nil && *next == req) {
		return outcome, fault.New("reload", fault.NotExist, "the peer has not been reloaded")
	}
	select {
	case <-r.supervisor.readyCh:
	case <-time.After(defaultStartTimeout):
	case <-ctx.Done():
		return outcome, fault.New("reload", fault.Unreachable, "the peer is stopping")
	}
	if why := r.revertCause.Load(); why != nil {
		err = r.supervisor.refusalError(*why)
	}
	if r.supervisor.holder.Dropped() {
		what := "the peer has been reloaded"
		if why := r.revertCause.Load(); why != nil {
			what = upsocket.Cause(*why) + "; the peer has its old settings"
		}
		err = cli.Hint(fault.New("reload", fault.Other, "%s, but its mount has ended, and open files give errors",
			what), "restart the programs that were using the drive; the peer's log has the cause")
	}
	return upsocket.ReloadOutcome{Version: cli.Version, Serves: r.supervisor.ready.Load()}, err
}
