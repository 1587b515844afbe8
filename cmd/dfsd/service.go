package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cluster/datadir"
	"dfs/cluster/suspend"
	"dfs/cmd/dfsd/supervisor"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/cmd/internal/host/pidlock"
	"dfs/fs/mount"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

func serviceCommand() *cobra.Command {
	install := &cobra.Command{
		Use:   "install [TOKEN|-]",
		Short: "install and start the service, which also starts at boot",
		Long: `Install the peer as a service and start it, or reload a running service if possible. The flags
are those of "dfsd up".

With a token, the peer joins that token's cluster; "-" reads the token from standard input. Otherwise install uses the
peer in the data directory, or creates a new cluster.`,
		Annotations: cli.Topics(installTopics),
		Example: `  sudo dfsd service install --mount /dfs
  sudo dfsd service install TOKEN --mount /dfs`,
		Args: cobra.MaximumNArgs(1),
	}
	peerconf.AddFlags(install.Flags())
	install.RunE = func(c *cobra.Command, args []string) error {
		token := ""
		if len(args) > 0 {
			var err error
			if token, err = readToken(c, args[0]); err != nil {
				return err
			}
		}
		return installService(c, token)
	}

	remove := &cobra.Command{
		Use:   "remove",
		Short: "stop and remove the service; the peer remains a member",
		Args:  cobra.NoArgs,
		RunE:  func(c *cobra.Command, _ []string) error { return removeService(c) },
	}

	status := &cobra.Command{
		Use:   "status",
		Short: "show whether the service is installed and running",
		Args:  cobra.NoArgs,
		Long: `Show whether the service is installed and running. Exit code 3 means not installed, and 6 not
running.`,
	}
	asJSON := status.Flags().Bool("json", false, "print JSON")
	status.RunE = func(c *cobra.Command, _ []string) error { return serviceStatus(c, *asJSON) }

	unit := &cobra.Command{
		Use:    "unit",
		Short:  "print the systemd unit, for packages",
		Hidden: true,
		Args:   cobra.NoArgs,
	}
	program := unit.Flags().String("program", "/usr/bin/dfsd", "path of dfsd on the machine")
	user := unit.Flags().Bool("user", false, "the unit of a user's own manager")
	ready := unit.Flags().Bool("ready", false, "the unit that waits until the drive works")
	unit.RunE = func(c *cobra.Command, _ []string) error {
		dataDir := admin.MachineData
		if *user {
			dataDir = "%h/.local/share/dfs"
		}
		name := unitName
		if *ready {
			name = readyUnit
		}
		_, err := fmt.Fprint(c.OutOrStdout(),
			strings.ReplaceAll(unitFiles(*program, dataDir, *user)[name], "%%h", "%h"))
		return err
	}

	return cli.Group(&cobra.Command{Use: "service", Short: "run this peer as a system or user service"},
		install, remove, status, unit, sleepScriptCommand(), awaitOthersCommand())
}

const installSleepScript = "dfsd service sleep-script | sudo install -D /dev/stdin /etc/" + suspend.NetworkScriptPath

func sleepScriptCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "sleep-script",
		Short: "print the script that makes NetworkManager wait before suspend",
		Long: `Print a NetworkManager script that keeps the network up before suspend, until this machine's peers
have saved their files and handed over their votes. The packages install it for you.`,
		Example: "  " + installSleepScript,
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			_, err := fmt.Fprint(c.OutOrStdout(), suspend.NetworkScript)
			return err
		},
	}
}

// prepareService stores in dataDir the flags with which the service starts, and the token to join with. main is the
// process of a service that already runs. undo restores what was stored before, and reports whether the peer can start
// with that.
func prepareService(c *cobra.Command, dataDir, token, main string) (undo func() bool, err error) {
	if err := cmp.Or(peerconf.CheckData(dataDir), datadir.RefuseIfHalfAside(dataDir)); err != nil {
		return nil, err
	}

	cfg, remembered, err := peerconf.Resolve(dataDir, c.Flags(), os.LookupEnv)
	if err != nil {
		return nil, err
	}
	if cfg.Mount == "" && !cfg.NoMount {
		return nil, cli.Hint(fault.New("service install", fault.Invalid, "no mount point was given"),
			"%s --mount /dfs, or --no-mount", c.CommandPath())
	}

	if pid := pidlock.Holder(filepath.Join(dataDir, peerconf.UpLock)); pid != 0 && strconv.Itoa(pid) != main {
		return nil, cli.Hint(fault.New("service install", fault.Busy, "process %d runs the peer in %s already", pid,
			dataDir),
			"dfsd stop --data %s", dataDir)
	}

	if peerdir.HasIdentity(dataDir) {
		if token != "" {
			next := c.CommandPath() + " without a token"
			if len(tokenAddresses(dataDir, token)) > 0 {
				next += "; to give it new addresses: dfsd join TOKEN --data " + dataDir
			}
			return nil, alreadyMemberError(dataDir, token, next)
		}
	} else if err := peerconf.CheckFresh(dataDir, cfg.Mount); err != nil {
		return nil, err
	}

	if mountPointOf(dataDir) != cfg.Mount { // a look into the drive would wait while the peer has no majority
		if err := peerconf.CheckMount(dataDir, cfg.Mount, peerdir.HasIdentity(dataDir)); err != nil {
			return nil, err
		}
	}
	if err := peerdir.CheckNewDisks(cfg); err != nil {
		return nil, err
	}
	if err := supervisor.CheckAddresses(c.Context(), cfg); err != nil { // the service would wait for it
		return nil, err
	}

	if token != "" {
		if err := askForMapping(c, cfg, token); err != nil {
			return nil, err
		}
		if cfg, remembered, err = peerconf.Resolve(dataDir, c.Flags(), os.LookupEnv); err != nil {
			return nil, err
		}
	}

	// On Windows the service runs as the system, and the drive is for the person who installs it.
	if sid, err := mount.Account(cfg.MountUser); err != nil {
		return nil, err
	} else if sid != "" {
		remembered["mount-user"] = sid
	}

	if err := checkOwners(dataDir); err != nil {
		return nil, err
	}
	if err = os.MkdirAll(dataDir, 0o700); err == nil {
		err = makePrivate(dataDir)
	}
	if err != nil {
		return nil, cli.Hint(oserr.Wrap("data directory", err), "choose another --data")
	}
	if err := checkOwners(dataDir); err != nil { // again, because others could add files until now
		return nil, err
	}

	known := peerconf.IsKnownPeer(dataDir)
	previousFlags, err := peerconf.RememberedFlags(dataDir)
	if err != nil {
		return nil, err
	}
	if token != "" {
		if err := peerconf.StoreToken(dataDir, token); err != nil {
			return nil, err
		}
	}

	return func() bool {
		hasJoined := token != "" && peerdir.HasIdentity(dataDir) // its ID mapping must stay
		if known && !hasJoined {
			return peerconf.RememberFlags(dataDir, previousFlags) == nil
		}
		if !peerdir.HasIdentity(dataDir) { // otherwise the flags were good enough to create a peer
			// the next install replaces both
			_ = errors.Join(peerconf.ForgetFlags(dataDir), os.Remove(filepath.Join(dataDir, peerconf.TokenFile)))
		}
		return false
	}, peerconf.RememberFlags(dataDir, remembered)
}

var installTopics = []cli.Topic{{
	Name:  "services",
	Title: "system, user and Windows services",
	Text: `On Linux, services need systemd. As root, dfsd creates a system service, with its data in /var/lib/dfs
unless you pass --data. For other users it creates a user service, which stops at logout unless you run "loginctl
enable-linger" once. Later commands default to the service's data directory.

On Windows, run install from an administrator's prompt. It keeps the data in ProgramData\dfs and opens the firewall
for dfsd.`,
}}
