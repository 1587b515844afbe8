package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cluster/datadir"
	"dfs/cluster/identity/keylock"
	"dfs/cmd/dfsd/hook"
	"dfs/cmd/dfsd/supervisor"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/cmd/internal/host/pidlock"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
	"dfs/sched/runner/cgroup"
)

func upCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "up",
		Short: "create a cluster, or start an existing peer",
		Long: `Start the peer in the data directory, or create a new cluster if that directory is empty. The peer
runs in the foreground and logs to standard error.

Ctrl-C, SIGTERM or closing the terminal stops the peer and unmounts the drive. Closed files that cannot be sent in
time are sent at the next start, but writes to files that are still open may be lost. The peer remains a member until
"dfsd leave".`,
		Example: `  dfsd up --mount ~/dfs
  dfsd up    # reuse the flags of the last start`,
		Args: func(c *cobra.Command, args []string) error {
			if len(args) > 0 && strings.HasPrefix(strings.ToLower(args[0]), "dfs1") {
				return cli.Hint(fault.New("up", fault.Invalid, "a token is for join"), "dfsd join TOKEN --mount ~/dfs")
			}
			return cobra.NoArgs(c, args)
		},
	}
	peerconf.AddFlags(c.Flags())
	addUnlockFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if isReload, err := supervisor.ContinueReload(c, storeChange); isReload {
			return err
		}
		return runUp(c, "")
	}
	return c
}

// addUnlockFlag adds --unlock. Unlike other flags, it is not remembered for the next start.
func addUnlockFlag(c *cobra.Command) {
	c.Flags().Bool("unlock", false, "prompt for the private key's passphrase, or set one for a new peer")
}

// wantsUnlockPrompt reports whether --unlock or its variable is given.
func wantsUnlockPrompt(c *cobra.Command) (bool, error) {
	if f := c.Flags().Lookup("unlock"); f == nil || f.Changed {
		return f != nil && f.Value.String() == "true", nil
	}
	v, ok := os.LookupEnv("DFS_UNLOCK")
	if !ok {
		return false, nil
	}
	wantsPrompt, err := human.ParseSwitch(v)
	return wantsPrompt, fault.Wrap("DFS_UNLOCK", err)
}

// runUp runs the peer and returns when it has ended.
func runUp(c *cobra.Command, token string) (err error) {
	defer supervisor.LimitBootWait()()
	dataDir, err := peerconf.ResolveData(c.Flags(), os.LookupEnv)
	if err != nil {
		return err
	}

	reportStart := hook.WatchStart(c, dataDir)
	defer func() { reportStart(err) }()
	if err := cmp.Or(peerconf.CheckData(dataDir), datadir.RefuseIfHalfAside(dataDir)); err != nil {
		return err
	}

	cfg, flagsToRemember, err := peerconf.Resolve(dataDir, c.Flags(), os.LookupEnv)
	if err != nil {
		return err
	}

	addrs := tokenAddresses(dataDir, token)

	// A member that joins its own cluster again only takes the addresses from the token.
	if len(addrs) > 0 && peerdir.HasIdentity(dataDir) {
		if peerdir.IsRunning(dataDir) {
			return sendAddresses(c, dataDir, addrs, flagsToRemember)
		}
		token = ""
	}
	if err := requireMountChoice(c, cfg, token); err != nil {
		return err
	}

	isNewPeer := !peerdir.HasIdentity(dataDir)
	if isNewPeer {
		token, err = checkNewPeer(dataDir, cfg, token)
	} else if token != "" {
		return refuseSecondJoin(dataDir, cfg, token)
	}
	if err != nil {
		return err
	}

	if err := peerconf.CheckMount(dataDir, cfg.Mount, !isNewPeer); err != nil {
		return err
	}
	if err := peerdir.CheckNewDisks(cfg); err != nil {
		return err
	}

	if token != "" {
		if err := askForMapping(c, cfg, token); err != nil {
			return err
		}
		if cfg, flagsToRemember, err = peerconf.Resolve(dataDir, c.Flags(), os.LookupEnv); err != nil {
			return err
		}
	}

	lock, err := lockDataDir(c, dataDir)
	if err != nil {
		return err
	}
	defer lock.Release()
	if isNewPeer {
		if err := probeFileSystem(dataDir); err != nil {
			return err
		}
	}

	log := cli.NewLog(cfg.LogLevel)
	if !supervisor.AwaitAddresses(c.Context(), cfg, log) {
		return nil
	}
	sup, err := supervisor.New(c, cfg, storeChange, log)
	if err != nil {
		return err
	}

	start := supervisor.StartOptions{
		DataLock:    lock,
		Fresh:       isNewPeer,
		Token:       token,
		Flags:       flagsToRemember,
		JoinCommand: repeatedJoinCommand(c, dataDir, flagsToRemember),
		JoinWarning: loginsWarning,
	}
	start.Key, err = prepareStart(c, cfg, token, isNewPeer, log)
	if err != nil {
		return err
	}
	if isNewPeer {
		printDisksHint(c.ErrOrStderr(), cfg)
	} else {
		start.Addrs = addrs
	}

	reportStart(nil)
	return sup.Run(c.Context(), start)
}

// requireMountChoice returns an error if the user has given neither a mount point nor --no-mount.
func requireMountChoice(c *cobra.Command, cfg peerconf.Config, token string) error {
	if cfg.Mount != "" || cfg.NoMount {
		return nil
	}
	command := c.CommandPath()
	if token != "" {
		command += " TOKEN"
	}
	next := command + " --mount " + peerconf.FreeMountPoint(cfg.Data) + ", or --no-mount"
	if service := peerconf.MachineServiceData(); service != "" && token != "" {
		if runtime.GOOS != "windows" {
			command = "sudo " + command
		}
		next += "; to give this machine's service new addresses: " + command + " --data " + service
	}
	return cli.Hint(fault.New(c.Name(), fault.Invalid, "no mount point was given"), "%s", next)
}

// checkNewPeer checks that a new peer can be created in dataDir. It returns the token to join with: the given one, or
// else the one in the file peerconf.TokenFile. Without a token the peer creates a new cluster.
func checkNewPeer(dataDir string, cfg peerconf.Config, token string) (_ string, err error) {
	if token == "" {
		if token, err = peerconf.PendingToken(dataDir); err != nil {
			return "", err
		}
	}
	return token, peerconf.CheckFresh(dataDir, cfg.Mount)
}

// refuseSecondJoin returns the error for a join in a data directory that already has a peer.
func refuseSecondJoin(dataDir string, cfg peerconf.Config, token string) error {
	hint := peerconf.StartCommand(dataDir)
	if strings.HasPrefix(hint, "dfsd up") { // a service has its flags
		hint += mountFlag(cfg)
	}
	hint += " to start it, or join with another --data"
	if datadir.WasOnlyMember(dataDir) && !datadir.HasOldDrives(dataDir) {
		hint += fmt.Sprintf("; to discard that cluster and all its files: dfsd stop --data %s, rm -r %s, join again",
			dataDir, dataDir)
	}
	return alreadyMemberError(dataDir, token, hint)
}

// lockDataDir creates the data directory if it is missing, and locks it against a second `dfsd up`.
func lockDataDir(c *cobra.Command, dataDir string) (*pidlock.Lock, error) {
	if err := makeDataDir(dataDir); err != nil {
		return nil, cli.Hint(oserr.Wrap("data directory", err), "choose another --data")
	}

	path := filepath.Join(dataDir, peerconf.UpLock)
	ctx, cancel := context.WithTimeout(c.Context(), time.Second)
	lock, err := pidlock.TakeWithin(ctx, path)
	cancel()
	if errors.Is(err, fault.Busy) {
		return nil, cli.Hint(
			fault.New(c.Name(), fault.Busy, "process %d runs the peer in %s already", pidlock.Holder(path), dataDir),
			"%s", alreadyRunningHint(c.Context(), dataDir))
	} else if err != nil && !errors.Is(err, fault.ReadOnly) {
		return nil, cli.Hint(err, "choose another --data, or make %s writable for this user", dataDir)
	}
	return lock, err
}

// prepareStart unlocks the peer's private key, which may ask for a passphrase. It also logs warnings about the
// settings, and sets up the control groups for tasks.
func prepareStart(
	c *cobra.Command, cfg peerconf.Config, token string, isNewPeer bool, log *slog.Logger,
) (key keylock.Key, err error) {
	prompt, err := wantsUnlockPrompt(c)
	if err != nil {
		return key, err
	}
	if err := checkKeyAtStart(cfg, isNewPeer, token != "", log); err != nil {
		return key, err
	}
	if key, err = unlockIdentity(c, cfg, prompt, isNewPeer); err != nil {
		return key, err
	}

	for _, warning := range cfg.Warnings(isNewPeer && token == "") {
		log.Warn(warning)
	}
	if cfg.Mount != "" && inOwnPIDNamespace() {
		log.Warn(callersUnknownProblem, "next", shareProcessesFix)
	}

	if err := cgroup.MoveIntoChild("memory", "pids"); err != nil { // before there are other processes
		log.Warn("tasks may get no control groups", "err", err)
	}
	return key, nil
}

// alreadyRunningHint returns the advice for a user who starts a peer that is already running.
func alreadyRunningHint(ctx context.Context, dataDir string) string {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if st, err := admin.NewClient(dataDir).Status(ctx); err == nil && st.Self.Unmounted {
		return peerdir.RemountHint(dataDir)
	}
	return "dfsctl status --data " + dataDir
}
