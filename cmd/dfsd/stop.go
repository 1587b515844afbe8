package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/net/fault"
)

func stopCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "stop",
		Short: "stop the peer on this machine",
		Long: `Stop the running peer and unmount the drive, as Ctrl-C in its terminal does. The peer remains a
member, and "dfsd up" starts it again.

The command waits for buffered writes. If closed files cannot be sent in time, it reports how many bytes remain on this
machine, and the next start sends them. It fails if writes are lost, such as those to a file that was still open while
the other peers were unreachable.`,
		Args: cobra.NoArgs,
	}
	c.Flags().String("data", "", "the peer's data directory (default: the service's or the user's)")
	c.RunE = func(c *cobra.Command, _ []string) error {
		dataDir, err := controlledDataDir(c)
		if err != nil {
			return err
		}

		point := peerdir.DefaultMountPoint(dataDir)
		if !peerdir.IsRunning(dataDir) {
			if peerdir.CountOwnMounts(dataDir, point) > 0 && mounttab.IsDead(point) {
				fmt.Fprintf(c.OutOrStdout(), "unmounting %s, which a failed peer has left\n", cli.Printable(point))
				peerdir.DetachOwnMounts(dataDir, point, cli.NewLog(slog.LevelWarn))
			}
			return cli.Hint(fault.New("stop", fault.NotExist, "no peer runs in %s", dataDir), findPeersHint)
		}

		// Only the running daemon knows the cost, so it is asked before the stop.
		cost := costOfStop(c.Context(), dataDir)
		if err := stopPeer(dataDir); err != nil {
			return err
		}
		fmt.Fprintf(c.OutOrStdout(), "stopped the peer in %s\n", cli.Printable(dataDir))
		if cost != "" {
			fmt.Fprintf(c.ErrOrStderr(), "note: %s\n", cost)
		}

		// The signal kills a `dfsd up` that a reload has only just executed. All data is written by then.
		if !peerdir.IsRunning(dataDir) && peerdir.CountOwnMounts(dataDir, point) > 0 && mounttab.IsDead(point) {
			peerdir.DetachOwnMounts(dataDir, point, cli.NewLog(slog.LevelWarn))
		}

		if err := printStopOutcome(c.ErrOrStderr(), dataDir); err != nil {
			return err
		}
		if peerdir.CountOwnMounts(dataDir, point) > 0 {
			return cli.Hint(fault.New("stop", fault.Busy, "%s is still mounted, but no longer works", point),
				"findmnt %s shows the mounts there, and umount removes the top one", point)
		}
		return nil
	}
	return c
}

// costOfStop says what the other peers lose with this one. It returns "" if the daemon does not answer soon.
func costOfStop(ctx context.Context, dataDir string) string {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	st, _ := admin.NewClient(dataDir).Status(ctx)
	return st.Self.IfStopped
}

const findPeersHint = "dfsctl status, which also finds peers with other data directories"

// startOrFindHint returns the next step if no peer runs in dataDir. In a mistyped directory, a start would create a
// cluster.
func startOrFindHint(dataDir string) string {
	if peerconf.HasNoPeer(dataDir) {
		return findPeersHint
	}
	return peerconf.StartCommand(dataDir)
}

// controlledDataDir returns the data directory of the peer that a command stops or reloads.
func controlledDataDir(c *cobra.Command) (string, error) {
	dataDir, err := peerconf.ExistingData(c.Flags(), os.LookupEnv)
	if err != nil {
		return "", err
	}
	return dataDir, checkCanControl(c.Name(), dataDir)
}

// checkCanControl checks whether this user can see the processes that run on dataDir.
func checkCanControl(command, dataDir string) error {
	f, err := os.Open(filepath.Join(dataDir, peerconf.UpLock))
	if errors.Is(err, fs.ErrPermission) {
		return cli.Hint(fault.New(command, fault.Permission, "the peer in %s belongs to another user", dataDir),
			"sudo dfsd %s --data %s", command, dataDir)
	}
	if err == nil {
		f.Close()
	}
	return nil
}
