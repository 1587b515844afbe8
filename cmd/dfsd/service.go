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
		Short: "run this peer as a service, now and whenever the machine starts",
		Long: `install creates a service for the peer and starts it. With a token, the peer joins the cluster of that
token; "-" reads the token from standard input. Without a token, install uses the peer in the data directory, or creates
a new cluster if there is none. It takes the same flags as "dfsd up". A running service is reloaded if possible.

On Linux, services need systemd. If root runs install, the service belongs to the machine, and its data is in
/var/lib/dfs unless --data names another directory. Otherwise the service belongs to the user and runs while that user
is logged in. To keep it running after logout, type "loginctl enable-linger" once. Later commands use the service's
data directory by default.

On Windows, install needs an administrator's prompt. The data is in ProgramData\dfs, and the firewall is opened for
dfsd.`,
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
		Long: `status shows whether the service is installed and running. The exit code is 3 if it is not installed, and
6 if it is not running.`,
	}
	asJSON := status.Flags().Bool("json", false, "as JSON")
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

	return cli.Group(&cobra.Command{Use: "service", Short: "run this peer as a service of the machine or the user"},
		install, remove, status, unit, sleepScriptCommand(), awaitOthersCommand())
}

const installSleepScript = "dfsd service sleep-script | sudo install -D /dev/stdin /etc/" + suspend.NetworkScriptPath

func sleepScriptCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "sleep-script",
		Short: "print the script that makes NetworkManager wait before a suspension",
		Long: `sleep-script prints a script for NetworkManager. Before a suspension, it keeps the network up until all
peers of this machine have saved their files and handed their vote over. The packages install it.`,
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
