package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/supervisor"
	"dfs/cmd/dfsd/upsocket"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/child"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/fs/mount"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// mountHelperName is the name under which mount(8) starts this program for `mount -t dfs` and lines of /etc/fstab.
const mountHelperName = "mount.dfs"

const (
	mountTimeout = time.Minute // time limit until the peer serves; systemd gives a mount 90 s
	mountLogMax  = 16 << 20    // a larger log is deleted at the start
)

// mountHelperCommand is the main function when the program is called mount.dfs. It accepts the arguments that mount(8)
// passes to its helpers.
func mountHelperCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   mountHelperName + " dfs|DATA DIR",
		Short: "mount the drive of this machine's peer; mount -t dfs calls it",
		Long: `Start this machine's peer unless it is running, and wait until its drive is mounted at DIR.

mount(8) calls mount.dfs for "mount -t dfs dfs /dfs", and for this line in /etc/fstab:

  dfs  /dfs  dfs  _netdev,nofail  0  0

The first field is "dfs" or a peer's data directory. The options are ro, and settings of "dfsd up", such as
when-cut-off=wait. The peer must already exist: create it with "dfsd service install", "dfsd up" or "dfsd join".`,
		Args: cobra.ExactArgs(2),
	}

	options := c.Flags().StringSliceP("options", "o", nil, "options, as in /etc/fstab")
	fake := c.Flags().BoolP("fake", "f", false, "check the options, and mount nothing")
	c.Flags().BoolP("sloppy", "s", false, "ignore unknown options")
	c.Flags().BoolP("no-mtab", "n", false, "no effect")
	c.Flags().BoolP("verbose", "v", false, "no effect")
	c.Flags().StringP("namespace", "N", "", "no effect")
	c.Flags().StringP("type", "t", "", "no effect")
	c.CompletionOptions.DisableDefaultCmd = true

	c.RunE = func(c *cobra.Command, args []string) error {
		if os.Getenv("PATH") == "" { // systemd passes none to mount(8), and the peer looks for fusermount3
			os.Setenv("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
		}
		settings, err := mountSettings(*options, c.Flags().Changed("sloppy"))
		if err != nil {
			return err
		}

		point, err := filepath.Abs(args[1])
		if err != nil {
			return fault.WrapKind("mount", fault.Invalid, err)
		}

		upFlags := pflag.NewFlagSet("up", pflag.ContinueOnError)
		peerconf.AddFlags(upFlags)
		if isDataDirArg(args[0], point) {
			upFlags.Set("data", args[0])
		}
		// mount(8) passes no HOME either. It matters only if the machine has no peer of its own.
		if u, err := user.Current(); err == nil && os.Getenv("HOME") == "" && !peerdir.HasIdentity(machineDataDir()) {
			os.Setenv("HOME", u.HomeDir)
		}
		dataDir, err := peerconf.ResolveData(upFlags, os.LookupEnv)
		if err != nil {
			return err
		}

		// Check the values now, because a peer that runs without its mount is about to be stopped.
		if err := upFlags.Parse(settings); err != nil {
			return fault.WrapKind("mount", fault.Invalid, err)
		}
		if _, _, err := peerconf.Resolve(dataDir, upFlags, os.LookupEnv); err != nil || *fake {
			return err
		}

		point = peerconf.ResolveMountPoint(point)
		if err := mountPeer(c.Context(), dataDir, point, settings); err != nil {
			return err
		}
		wantsReadOnly, _ := upFlags.GetBool("read-only")
		return checkMountMode(dataDir, point, wantsReadOnly)
	}
	return c
}

// checkMountMode returns an error if the mount at point is writable against the options: it was there already, or
// dfsd.toml overrides them. In the opposite case it warns, because only an explicit step may end a read-only setting.
func checkMountMode(dataDir, point string, wantsReadOnly bool) error {
	entry, err := mount.TopMountAt(point)
	switch isReadOnly := entry != nil && entry.IsReadOnly(); {
	case err != nil || isReadOnly == wantsReadOnly:
		return err
	case isReadOnly:
		fmt.Fprintf(os.Stderr, "%s: the drive is mounted read-only\nnext: to write, umount %s, and mount it with "+
			"-o read-only=false\n", mountHelperName, point)
		return nil
	}
	return cli.Hint(fault.New("mount", fault.Busy, "the drive is mounted at %s, but not read-only", point),
		"umount %s, remove \"read-only\" from %s if it is there, and mount again", point,
		filepath.Join(dataDir, "dfsd.toml"))
}

// machineDataDir returns the data directory of the machine's own peer.
func machineDataDir() string { return cmp.Or(peerconf.MachineServiceData(), admin.MachineData) }

// isDataDirArg reports whether the first argument of a mount is a data directory. If the current directory of mount(8)
// contains a file "dfs", the word "dfs" arrives as the path of that file.
func isDataDirArg(word, point string) bool {
	return filepath.IsAbs(word) && word != point && (filepath.Base(word) != "dfs" || peerdir.HasIdentity(word))
}

// ignoredMountOptions lists options that mount(8) or systemd handle, or that always hold for this drive.
var ignoredMountOptions = []string{"defaults", "rw", "auto", "noauto", "user", "users", "nouser", "owner", "group",
	"nofail", "_netdev", "suid", "nosuid", "dev", "nodev", "exec", "async", "atime", "noatime", "relatime", "diratime",
	"nodiratime", "allow_other"}

// mountSettings converts mount options to flags of `dfsd up`. It refuses options that would have no effect: a user who
// asks for noexec must not get a mount without it.
func mountSettings(options []string, sloppy bool) (flags []string, err error) {
	known := pflag.NewFlagSet("up", pflag.ContinueOnError)
	peerconf.AddFlags(known)
	for _, option := range options {
		name, value, hasValue := strings.Cut(option, "=")
		flag := known.Lookup(name)
		switch {
		case option == "" || slices.Contains(ignoredMountOptions, name) || strings.HasPrefix(name, "x-") ||
			name == "comment":
		case option == "remount":
			return nil, cli.Hint(fault.New("mount", fault.Invalid, "%s cannot remount a drive", mountHelperName),
				"mount -i -o remount,ro DIR, or mount -i -o remount,rw DIR")
		case option == "ro":
			flags = append(flags, "--read-only=true")
		case flag != nil && name != "data" && name != "mount" && name != "no-mount" &&
			(hasValue || flag.Value.Type() == "bool"):
			if !hasValue {
				value = "true"
			}
			flags = append(flags, "--"+name+"="+value)
		case !sloppy:
			return nil, cli.Hint(fault.New("mount", fault.Invalid, "a dfs drive has no option %q", option),
				"man mount.dfs")
		}
	}
	return flags, nil
}

// mountPeer returns when the drive of the peer in dataDir is mounted at point.
func mountPeer(ctx context.Context, dataDir, point string, settings []string) error {
	if !peerdir.HasIdentity(dataDir) {
		return cli.Hint(fault.New("mount", fault.NotExist, "no peer lives in %s", dataDir),
			"dfsd service install --mount %s", point)
	}

	ctx, cancel := context.WithTimeout(ctx, mountTimeout)
	defer cancel()
	if peerdir.IsRunning(dataDir) {
		switch current := awaitMount(ctx, dataDir); current {
		case point:
			return nil
		case "": // the drive was unmounted by hand
		default:
			return cli.Hint(fault.New("mount", fault.Busy, "the drive is mounted at %s", current), "mount --bind %s %s",
				current, point)
		}
	}

	exited, err := startMountedPeer(ctx, dataDir, point, settings)
	if err != nil {
		return err
	}

	ready := make(chan error, 1)
	go func() {
		_, err := supervisor.AwaitReady(ctx, admin.NewClient(dataDir), os.Stderr, func(bool) {})
		ready <- err
	}()
	select {
	case err = <-exited:
		cancel()
		<-ready
		return err
	case err = <-ready:
	}

	switch current := liveMountPoint(dataDir); {
	case current != "" && current != point:
		return cli.Hint(fault.New("mount", fault.Conflict, "the drive is mounted at %s", current),
			"remove \"mount\" from %s", filepath.Join(dataDir, "dfsd.toml"))
	case current == "":
		return cli.Hint(fault.New("mount", fault.Timeout, "the peer in %s has not mounted its drive", dataDir),
			"dfsctl status --data %s", dataDir)
	case err != nil: // requests wait in the mount until it serves
		fmt.Fprintf(os.Stderr, "%s: mounted, but the peer still waits for other peers\nnext: dfsctl status --data %s\n",
			mountHelperName, dataDir)
	}
	return nil
}

// awaitMount returns the mount point of a running peer's drive, or "" if the drive is not mounted and will not be.
// While the machine starts, the peer may be about to mount it.
func awaitMount(ctx context.Context, dataDir string) string {
	client := admin.NewClient(dataDir)
	tick := time.NewTicker(upsocket.ReadyPollInterval)
	defer tick.Stop()
	for {
		if point := liveMountPoint(dataDir); point != "" {
			return point
		}
		if st, err := client.Status(ctx); err == nil && (st.Self.Unmounted || st.Self.Mount == "") {
			return ""
		}
		if !clock.Await(ctx, tick.C) {
			return ""
		}
	}
}

// liveMountPoint is mountPointOf without dead mounts. Before Linux 6.5 the mount of a crashed daemon stays beneath the
// next one, and umount uncovers it.
func liveMountPoint(dataDir string) string {
	if point := mountPointOf(dataDir); point != "" && !mounttab.IsDead(point) {
		return point
	}
	return ""
}

func mountPointOf(dataDir string) string {
	mounts, _ := mounttab.Mounts()
	m, _ := mounttab.WholeDrive(mounts, dataDir)
	return m.Point
}

// startMountedPeer starts the peer. If the peer runs without its mount, because somebody has unmounted it, it is
// stopped first. The machine's own peer is started as its service, if there is one.
func startMountedPeer(ctx context.Context, dataDir, point string, settings []string) (ended <-chan error, err error) {
	if err := peerconf.CheckMount(dataDir, point, true); err != nil {
		return nil, err
	}

	args := append([]string{"up", "--data", dataDir, "--mount", point}, settings...)
	if dataDir == machineDataDir() {
		manager := newPeerSystemdUnit(false)
		if props, err := manager.Properties(ctx); err == nil && props["LoadState"] == "loaded" {
			up := upCommand()
			if err := up.ParseFlags(args[1:]); err != nil {
				return nil, fault.WrapKind("mount", fault.Invalid, err)
			}
			if _, remembered, err := peerconf.Resolve(dataDir, up.Flags(), os.LookupEnv); err != nil {
				return nil, err
			} else if err := peerconf.RememberFlags(dataDir, remembered); err != nil {
				return nil, err
			}

			verb := "start" // no change if the service already starts with the machine
			if peerdir.IsRunning(dataDir) {
				verb = "restart"
			}
			_, err := manager.Systemctl(ctx, verb, "--no-block", unitName)
			return nil, cli.Hint(err, "%s", manager.LogCommand())
		}
	}

	if peerdir.IsRunning(dataDir) {
		if err := stopPeer(dataDir); err != nil {
			return nil, err
		}
	}
	return startDetached(dataDir, args)
}

// startDetached starts dfsd in its own session, so that it continues after this process ends. The channel receives the
// result if dfsd ends.
func startDetached(dataDir string, args []string) (<-chan error, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fault.WrapKind("mount", fault.Other, err)
	}

	path := filepath.Join(dataDir, "up.log")
	mode := os.O_CREATE | os.O_WRONLY | os.O_APPEND
	if info, err := os.Stat(path); err == nil && info.Size() > mountLogMax {
		mode |= os.O_TRUNC
	}
	log, err := os.OpenFile(path, mode, 0o600)
	if err != nil {
		return nil, oserr.Wrap("mount", err)
	}
	defer log.Close()

	cmd := exec.Command(self, args...)
	cmd.Dir = "/"
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.SysProcAttr = child.Detached()
	if err := cmd.Start(); err != nil {
		return nil, fault.WrapKind("mount", fault.Other, err)
	}

	ended := make(chan error, 1)
	go func() {
		cmd.Wait()
		err := fault.New("mount", fault.Other, "the peer has ended: %v\n%s", cmd.ProcessState, logTail(path))
		ended <- cli.Hint(err, "see %s", path)
	}()
	return ended, nil
}
