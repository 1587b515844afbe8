package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"

	"dfs/cmd/internal/cli"
	"dfs/fs/mount/holder"
	"dfs/net/fault"
	"dfs/net/localrpc"
)

// A reload has these steps. Until the fourth, any of them can refuse, and the peer runs on.
//
//  1. The installed program checks the settings (reload_check_linux.go).
//  2. The daemon flushes. Then tasks and backups end, because they need the mount for that.
//  3. The daemon stops serving at a quiet moment.
//  4. The daemon ends, and `dfsd up` executes the installed program, which keeps its process id and descriptors.
//  5. That program starts a daemon, as after a crash. If the daemon refuses the settings, it gets the old ones.

// batonVariable has the descriptor from which the next program reads its baton.
const batonVariable = "DFS_BATON"

// baton is what `dfsd up` passes to the program that it becomes. That may be a later version.
type baton struct {
	Reload  reloadRequest
	Program string
	Config  cli.Config // with which the last daemon ran
	Key     [32]byte   // of a locked identity
	Lock    int        // descriptor of the locked up.lock
	Mount   *holder.Mount
	Failure string // why the installed program could not be executed
}

// reloader is the part of a supervisor that answers `dfsd reload`.
type reloader struct {
	s     *supervisor
	path  string   // see startedAs
	flags []string // the settings on the command line
	from  baton    // of the reload that has started this program; zero: none has

	turn      sync.Mutex // held during a request for a reload
	next      atomic.Pointer[reloadRequest]
	retreated atomic.Bool // the daemon runs with from.Config
}

func newReloader(s *supervisor, c *cobra.Command) *reloader {
	r := &reloader{s: s, path: startedAs(), flags: []string{"--data", s.cfg.Data}}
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

// serve answers on upSocket until ctx ends. It calls stop when the daemon has handed its mount over.
func (r *reloader) serve(ctx context.Context, users *driveUsers, stop func()) {
	mux := http.NewServeMux()
	handle := func(verb string, answer func(reloadRequest) (any, error)) {
		mux.HandleFunc("POST /v1/"+verb, func(w http.ResponseWriter, req *http.Request) {
			var ask reloadRequest
			var doc any
			_, err := localrpc.Read(w, req, verb, 4096, &ask)
			if err == nil {
				doc, err = answer(ask)
			}
			w.Header().Set("Connection", "close")
			localrpc.Answer(w, doc, err)
		})
	}
	handle("reload", func(ask reloadRequest) (any, error) {
		err := r.begin(ctx, ask, users)
		if err != nil {
			r.s.log.Warn("a reload was refused", "why", fault.Text(err))
			return nil, r.refusal(err)
		}
		stop()
		return ask, nil
	})
	handle("reloaded", func(ask reloadRequest) (any, error) { return r.outcome(ctx, ask) })
	l, err := localrpc.Listen(r.s.cfg.Data, upSocket)
	if err == nil {
		server := &http.Server{Handler: mux}
		localrpc.Bound(server)
		err = localrpc.Serve(ctx, []*http.Server{server}, []net.Listener{l})
	}
	if err != nil {
		r.s.log.Warn("dfsd reload will not work", "err", err)
	}
}

// begin takes the first three steps.
func (r *reloader) begin(ctx context.Context, ask reloadRequest, users *driveUsers) error {
	s := r.s
	r.turn.Lock()
	defer r.turn.Unlock()
	switch {
	case ctx.Err() != nil || r.due():
		return fault.New("reload", fault.Busy, "the peer is stopping or reloading")
	case s.fresh && !s.ready.Load():
		return fault.New("reload", fault.Busy, "the peer has not joined or created its cluster yet")
	}
	if err := r.check(ctx); err != nil {
		return err
	}
	if err := s.holder.PrepareHandOver(); err != nil {
		return err
	}
	defer users.start()
	select {
	case <-users.end(false):
	case <-time.After(killAfter + time.Second):
		return fault.New("reload", fault.Busy, "a task or a backup does not end")
	}
	if err := s.holder.HandOver(); err != nil {
		return err
	}
	users.end(true)
	s.log.Info("reloading")
	r.next.Store(&ask)
	return nil
}

// refusal returns the answer to a refused reload.
func (r *reloader) refusal(err error) error {
	why, next := strings.TrimPrefix(fault.Text(err), "reload: "), "dfsctl status, then try again"
	switch fault.KindOf(err) {
	case fault.Unsupported:
		return needsRestart(r.s.cfg.Data, why)
	case fault.Invalid:
		next = "correct the setting, then dfsd reload"
	}
	return cli.Hint(fault.New("reload", fault.KindOf(err), "%s%s", why, runsOn), "%s",
		cmp.Or(fault.NextStep(err), next))
}

// due reports whether the daemon has handed its mount over.
func (r *reloader) due() bool { return r.next.Load() != nil }

// execute replaces this program. All other processes of the peer have ended. It returns only after an error.
func (r *reloader) execute() error {
	s := r.s
	b := baton{Reload: *r.next.Load(), Program: r.program(), Config: s.daemonSettings(), Key: s.lock,
		Lock: int(s.dataLock.File().Fd()), Mount: s.holder.Release()}
	defer b.Mount.Close()
	b.Failure = r.pass(b.Program, b).Error()
	return fault.Because("reload", fault.Other, r.pass("/proc/self/exe", b))
}

// startedAs returns the path by which this program was started. An update may change the target of a link there.
func startedAs() string {
	path, _ := exec.LookPath(os.Args[0])
	named, err := os.Stat(path)
	if self, serr := os.Stat("/proc/self/exe"); err != nil || serr != nil || !os.SameFile(named, self) {
		return ""
	}
	return path
}

// program returns the installed program.
func (r *reloader) program() string { return cmp.Or(r.from.Program, r.path, r.s.self) }

func (r *reloader) pass(program string, b baton) error {
	fd, err := unix.MemfdCreate("dfs-baton", 0)
	if err != nil {
		return err
	}
	f := os.NewFile(uintptr(fd), "baton")
	defer f.Close()
	err = json.NewEncoder(f).Encode(b)
	_, serr := f.Seek(0, 0)
	if err := errors.Join(err, serr, b.setFlags(0)); err != nil {
		return err
	}
	env := append(os.Environ(), fmt.Sprint(batonVariable, "=", fd))
	if r.s.manager != "" {
		env = append(env, "NOTIFY_SOCKET="+string(r.s.manager))
	}
	return syscall.Exec(program, append([]string{b.Program, "up"}, r.flags...), env)
}

// setFlags sets or clears FD_CLOEXEC on the descriptors of b.
func (b *baton) setFlags(flags int) (err error) {
	fds := []int{b.Lock}
	if b.Mount != nil {
		fds = append(fds, b.Mount.Device, b.Mount.Ledger)
	}
	for _, fd := range fds {
		if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETFD, flags); err != nil {
			return err
		}
	}
	return nil
}

// continueReload is `dfsd up` in a program that a reload has executed. It must not touch the mount, which nobody
// serves.
func continueReload(c *cobra.Command) (is bool, err error) {
	fd, err := strconv.Atoi(os.Getenv(batonVariable))
	if err != nil {
		return false, nil
	}
	os.Unsetenv(batonVariable)
	var b baton
	f := os.NewFile(uintptr(fd), "baton")
	if err := errors.Join(json.NewDecoder(f).Decode(&b), f.Close()); err != nil {
		return true, fault.Because("reload", fault.Other, err)
	}
	if err := b.setFlags(unix.FD_CLOEXEC); err != nil {
		return true, fault.Because("reload", fault.Other, err)
	}
	cfg, err := reloadedSettings(c, b.Config)
	if err != nil { // they have changed since the check
		b.Failure = cmp.Or(b.Failure, fault.Text(err))
	}
	if b.Failure != "" {
		cfg = b.Config
	}
	s, err := newSupervisor(c, cfg, "", newLog(cfg.LogLevel))
	if err != nil {
		return true, err
	}
	s.dataLock = cli.HeldLock(os.NewFile(uintptr(b.Lock), upLock))
	defer s.dataLock.Release()
	s.lock, s.reloaded, s.reloader.from = b.Key, true, b
	s.answered.Store(true)
	s.holder.Adopt(b.Mount)
	for _, warning := range cfg.Warnings(false) {
		s.log.Warn(warning)
	}
	return true, s.run(c.Context())
}

// retreat gives the daemon the settings from before the reload, once. It reports whether it did.
func (r *reloader) retreat() bool {
	if !r.s.reloaded || r.retreated.Swap(true) {
		return false
	}
	r.s.log.Error("the daemon has not started after the reload; it gets the old settings")
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	r.s.settings = r.from.Config
	return true
}

// outcome waits until the daemon serves after a reload, but not for a cluster that is out of reach.
func (r *reloader) outcome(ctx context.Context, ask reloadRequest) (done reloadOutcome, err error) {
	if next := r.next.Load(); !r.s.reloaded || next != nil && *next == ask {
		return done, fault.New("reload", fault.NotExist, "the peer has not been reloaded")
	}
	select {
	case <-r.s.served:
	case <-time.After(startWithin):
	case <-ctx.Done():
		return done, fault.New("reload", fault.Unreachable, "the peer is stopping")
	}
	switch {
	case r.from.Failure != "":
		err = r.refusal(fault.New("reload", fault.Invalid, "%s", r.from.Failure))
	case r.retreated.Load():
		err = r.refusal(fault.New("reload", fault.Invalid, "the daemon has refused the settings, and logged why"))
	}
	return reloadOutcome{cli.Version, r.s.ready.Load()}, err
}
