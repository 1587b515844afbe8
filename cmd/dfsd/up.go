package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cluster/fault"
	"dfs/cmd/dfsd/node"
	"dfs/cmd/internal/cli"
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
	c.RunE = func(c *cobra.Command, _ []string) error { return up(c, "") }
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
func up(c *cobra.Command, token string) error {
	data, err := cli.ResolveData(c.Flags(), os.LookupEnv)
	if err != nil {
		return err
	}
	if err := cli.CheckData(data); err != nil {
		return err
	}
	cfg, keep, err := cli.Resolve(data, c.Flags(), os.LookupEnv)
	if err != nil {
		return err
	}
	if cfg.Mount == "" && !cfg.NoMount {
		command := c.CommandPath()
		if token != "" {
			command += " TOKEN"
		}
		return cli.Hint(fault.New(c.Name(), fault.Invalid, "no mount point was given"),
			"%s --mount ~/dfs, or --no-mount", command)
	}
	fresh := !hasIdentity(data)
	if token != "" && !fresh {
		start := cli.StartCommand(data)
		if strings.HasPrefix(start, "dfsd up") { // a service has its flags
			start += mountFlag(cfg)
		}
		start += " to start it, or join with another --data"
		if node.Alone(data) {
			start += fmt.Sprintf("; to give up that cluster and all its files: dfsd stop --data %s, rm -r %s, join "+
				"again",
				data, data)
		}
		return isMember(data, token, start)
	}
	if fresh {
		if token == "" {
			if token, err = cli.PendingToken(data); err != nil {
				return err
			}
		}
		if err := cli.CheckFresh(data, cfg.Mount); err != nil {
			return err
		}
	}
	if err := cli.CheckMount(data, cfg.Mount, !fresh); err != nil {
		return err
	}
	if err := os.MkdirAll(data, 0o700); err != nil {
		return cli.Hint(fault.Because("data directory", fault.Permission, err), "choose another --data")
	}
	patience, cancel := context.WithTimeout(c.Context(), time.Second)
	lock, err := cli.TakeWithin(patience, filepath.Join(data, upLock))
	cancel()
	if errors.Is(err, fault.Busy) {
		return cli.Hint(fault.New(c.Name(), fault.Busy, "process %d runs the peer in %s already",
			cli.Holder(filepath.Join(data, upLock)), data),
			"%s", besideRunning(c.Context(), data))
	} else if err != nil {
		return cli.Hint(err, "choose another --data, or make %s writable for this user", data)
	}
	defer lock.Release()
	s, err := newSupervisor(cfg, token, newLog(cfg.LogLevel))
	if err != nil {
		return err
	}
	asks, err := asksToUnlock(c)
	if err != nil {
		return err
	}
	if s.lock, err = unlock(c, cfg, asks, fresh); err != nil {
		return err
	}
	s.keep, s.fresh, s.out = keep, fresh, c.OutOrStdout()
	if err := cgroup.Settle("memory", "pids"); err != nil { // before there are other processes
		s.log.Warn("tasks may get no control groups", "err", err)
	}
	known := cli.KnownPeer(data)
	before, rerr := cli.Remembered(data)
	if rerr != nil {
		return rerr
	}
	if token == "" { // store the flags now, because the daemon may be killed as soon as it serves
		s.remember()
	}
	err = s.run(c.Context())
	if known || hasIdentity(data) {
		var refused cli.Code
		// If an existing peer has refused the new flags, restore the old ones, so that the next start does not fail
		// too.
		if known && errors.As(err, &refused) && !s.ready.Load() {
			if rerr := cli.Remember(data, before); rerr != nil {
				s.log.Warn("the flags of this failed start stay the defaults of the next one", "err", rerr)
			}
		}
		return err
	}
	if left := cli.Forget(data); err == nil { // no peer was created
		err = left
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
