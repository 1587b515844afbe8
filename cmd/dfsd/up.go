package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cluster/datadir"
	"dfs/cmd/internal/cli"
	"dfs/net/fault"
	"dfs/sched/runner/cgroup"
)

const upLock = cli.UpLock

func upCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "up",
		Short: "create a cluster, or start this peer again",
		Long: `up starts the peer in the data directory. If the directory is empty, up creates a new cluster with one
peer. It runs in the foreground and logs to standard error. Ctrl-C, SIGTERM or closing the terminal stops it; before it
ends, it writes all data and unmounts the drive. The peer remains a member of its cluster until "dfsd leave".`,
		Args: func(c *cobra.Command, args []string) error {
			if len(args) > 0 && strings.HasPrefix(strings.ToLower(args[0]), "dfs1") {
				return cli.Hint(fault.New("up", fault.Invalid, "a token is for join"), "dfsd join TOKEN --mount ~/dfs")
			}
			return cobra.NoArgs(c, args)
		},
	}
	cli.Flags(c.Flags())
	unlockFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if is, err := continueReload(c); is {
			return err
		}
		return up(c, "")
	}
	return c
}

// unlockFlag adds --unlock. Unlike other flags, it is not remembered for the next start.
func unlockFlag(c *cobra.Command) {
	c.Flags().Bool("unlock", false, "ask for the passphrase of the peer's private key; a new peer gets one")
}

// asksToUnlock reports whether --unlock or its variable is given.
func asksToUnlock(c *cobra.Command) (bool, error) {
	if f := c.Flags().Lookup("unlock"); f == nil || f.Changed {
		return f != nil && f.Value.String() == "true", nil
	}
	v, ok := os.LookupEnv("DFS_UNLOCK")
	if !ok {
		return false, nil
	}
	asks, err := strconv.ParseBool(v)
	if err != nil {
		err = fault.New("DFS_UNLOCK", fault.Invalid, "%q: true or false", v)
	}
	return asks, err
}

// up runs the peer and returns when it has ended.
func up(c *cobra.Command, token string) (err error) {
	defer boundBoot()()
	data, err := cli.ResolveData(c.Flags(), os.LookupEnv)
	if err != nil {
		return err
	}
	started := watchStart(c, data)
	defer func() { started(err) }()
	if err := cli.CheckData(data); err != nil {
		return err
	}
	cfg, keep, err := cli.Resolve(data, c.Flags(), os.LookupEnv)
	if err != nil {
		return err
	}
	addrs := addressesFor(data, token)
	if len(addrs) > 0 && hasIdentity(data) {
		if runs(data) {
			return giveAddresses(c, data, addrs, keep)
		}
		token = ""
	}
	if err := requireMountChoice(c, cfg, token); err != nil {
		return err
	}
	fresh := !hasIdentity(data)
	if fresh {
		token, err = checkNewPeer(data, cfg, token)
	} else if token != "" {
		return refuseSecondJoin(data, cfg, token)
	}
	if err != nil {
		return err
	}
	if err := cli.CheckMount(data, cfg.Mount, !fresh); err != nil {
		return err
	}
	if err := checkNewDisks(cfg); err != nil {
		return err
	}
	lock, err := lockDataDir(c, data)
	if err != nil {
		return err
	}
	defer lock.Release()
	if fresh {
		if err := tryFileSystem(data); err != nil {
			return err
		}
	}
	s, err := prepareSupervisor(c, cfg, keep, token, fresh)
	if err != nil {
		return err
	}
	s.dataLock = lock
	if fresh {
		tellOfDisks(c.ErrOrStderr(), cfg)
	} else {
		s.addrs = addrs
	}
	started(nil)
	return runAndRememberFlags(c.Context(), s, data)
}

// requireMountChoice returns an error if the user has given neither a mount point nor --no-mount.
func requireMountChoice(c *cobra.Command, cfg cli.Config, token string) error {
	if cfg.Mount != "" || cfg.NoMount {
		return nil
	}
	command := c.CommandPath()
	if token != "" {
		command += " TOKEN"
	}
	next := command + " --mount ~/dfs, or --no-mount"
	if service := cli.MachineService(); service != "" && token != "" {
		if runtime.GOOS != "windows" {
			command = "sudo " + command
		}
		next += "; to give this machine's service new addresses: " + command + " --data " + service
	}
	return cli.Hint(fault.New(c.Name(), fault.Invalid, "no mount point was given"), "%s", next)
}

// checkNewPeer checks that a new peer can be created in data. It returns the token to join with: the given one, or else
// the one in the file cli.TokenFile. Without a token the peer creates a new cluster.
func checkNewPeer(data string, cfg cli.Config, token string) (_ string, err error) {
	if token == "" {
		if token, err = cli.PendingToken(data); err != nil {
			return "", err
		}
	}
	return token, cli.CheckFresh(data, cfg.Mount)
}

// refuseSecondJoin returns the error for a join in a data directory that already has a peer.
func refuseSecondJoin(data string, cfg cli.Config, token string) error {
	start := cli.StartCommand(data)
	if strings.HasPrefix(start, "dfsd up") { // a service has its flags
		start += mountFlag(cfg)
	}
	start += " to start it, or join with another --data"
	if datadir.Alone(data) {
		start += fmt.Sprintf("; to give up that cluster and all its files: dfsd stop --data %s, rm -r %s, join again",
			data, data)
	}
	return isMember(data, token, start)
}

// lockDataDir creates the data directory if it is missing, and locks it against a second `dfsd up`.
func lockDataDir(c *cobra.Command, data string) (*cli.Lock, error) {
	if err := makeData(data); err != nil {
		return nil, cli.Hint(fault.Because("data directory", fault.Permission, err), "choose another --data")
	}
	path := filepath.Join(data, upLock)
	ctx, cancel := context.WithTimeout(c.Context(), time.Second)
	lock, err := cli.TakeWithin(ctx, path)
	cancel()
	if errors.Is(err, fault.Busy) {
		return nil, cli.Hint(
			fault.New(c.Name(), fault.Busy, "process %d runs the peer in %s already", cli.Holder(path), data),
			"%s", besideRunning(c.Context(), data))
	} else if err != nil {
		return nil, cli.Hint(err, "choose another --data, or make %s writable for this user", data)
	}
	return lock, nil
}

// prepareSupervisor returns a supervisor that is ready to run. It unlocks the peer's private key, which may ask for a
// passphrase, and sets up the control groups for tasks. keep has the flags to remember for later starts.
func prepareSupervisor(
	c *cobra.Command, cfg cli.Config, keep map[string]string, token string, fresh bool,
) (*supervisor, error) {
	s, err := newSupervisor(c, cfg, token, newLog(cfg.LogLevel))
	if err != nil {
		return nil, err
	}
	asks, err := asksToUnlock(c)
	if err != nil {
		return nil, err
	}
	if err := checkKeyAtStart(cfg, fresh, token != "", s.log); err != nil {
		return nil, err
	}
	if s.lock, err = unlock(c, cfg, asks, fresh); err != nil {
		return nil, err
	}
	for _, warning := range cfg.Warnings(fresh && token == "") {
		s.log.Warn(warning)
	}
	if cfg.TinyCapacity() {
		s.log.Warn("this peer's capacity is too small for files: give --capacity with a unit, such as 200G",
			"bytes", cfg.Capacity)
	}
	s.keep, s.fresh = keep, fresh
	if err := cgroup.Settle("memory", "pids"); err != nil { // before there are other processes
		s.log.Warn("tasks may get no control groups", "err", err)
	}
	return s, nil
}

// runAndRememberFlags runs the supervisor until the peer has ended. The flags of this start become the defaults of the
// next start, unless the peer refused them or no peer was created.
func runAndRememberFlags(ctx context.Context, s *supervisor, data string) error {
	known := cli.KnownPeer(data)
	before, err := cli.Remembered(data)
	if err != nil {
		return err
	}
	if old := usualPoint(data); old != s.cfg.Mount && ownMounts(data, old) > 0 && cli.Dead(old) {
		s.log.Warn("a crashed daemon left its mount behind: detached", "mount", old)
		detachOwn(data, old, s.log)
	}
	if s.token == "" { // store the flags now, because the daemon may be killed as soon as it serves
		s.remember()
	}
	err = s.run(ctx)
	var refused cli.Code
	switch {
	case known && errors.As(err, &refused) && !s.ready.Load():
		// An existing peer has refused the new flags. Restore the old ones, so that the next start does not fail too.
		if rerr := cli.Remember(data, before); rerr != nil {
			s.log.Warn("the flags of this failed start stay the defaults of the next one", "err", rerr)
		}
	case !known && !hasIdentity(data): // no peer was created
		if ferr := cli.Forget(data); err == nil {
			err = ferr
		}
	}
	return err
}

// besideRunning returns the advice for a user who starts a peer that is already running.
func besideRunning(ctx context.Context, data string) string {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if st, err := admin.NewClient(data).Status(ctx); err == nil && st.Self.Unmounted {
		return mountAgain(data)
	}
	return "dfsctl status --data " + data
}

// mountAgain is the next step if a peer runs, and somebody has unmounted its drive.
func mountAgain(data string) string {
	return fmt.Sprintf("dfsd stop --data %s, then %s", data, cli.StartCommand(data))
}

// hasIdentity reports whether data belongs to a member of a cluster.
func hasIdentity(data string) bool {
	_, err := identityOf(data).Load(nil)
	return !errors.Is(err, fault.NotExist) // an unreadable or locked identity counts too
}
