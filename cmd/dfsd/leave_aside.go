package main

import (
	"cmp"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/blockstore/disks"
	"dfs/cluster/admin"
	"dfs/cluster/datadir"
	"dfs/cmd/dfsd/node"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/fs/salvage"
	"dfs/net/fault"
)

// putAside frees a data directory for another drive, without the other members.
func putAside(c *cobra.Command, dataDir string, yes bool) error {
	if err := checkCanPutAside(c, dataDir, yes); err != nil {
		return err
	}

	point := peerdir.DefaultMountPoint(dataDir)
	wasRunning := peerdir.IsRunning(dataDir)
	if err := stopPeer(dataDir); err != nil {
		return err
	}

	lock, err := lockDataDir(c, dataDir)
	if err != nil {
		return err
	}
	defer lock.Release()
	if s, _ := peerdir.ReadStopReport(dataDir); wasRunning && s.Lost > 0 {
		fmt.Fprintf(c.ErrOrStderr(), "warning: the last writes to %d of the files in use are lost\n", s.Lost)
	}

	peerdir.DetachOwnMounts(dataDir, point, cli.NewLog(slog.LevelWarn))
	keepNames := []string{peerconf.UpLock, peerconf.ServiceLog, "lost+found"}

	// A mount point inside the data directory stays where it is.
	if inner, ok := strings.CutPrefix(point, dataDir+string(filepath.Separator)); ok {
		top, _, _ := strings.Cut(inner, string(filepath.Separator))
		keepNames = append(keepNames, top)
	}

	_, clusterName, _ := peerdir.Identity(dataDir).Cluster() // an interrupted run may have moved it
	oldDriveDir, err := datadir.PutAside(dataDir, cmp.Or(clusterName, "drive")+time.Now().Format("-20060102-150405"),
		keepNames)
	if err != nil {
		return err
	}
	describeOldDrive(c, oldDriveDir)
	return nil
}

// checkCanPutAside refuses while the drive works with other members, and without yes.
func checkCanPutAside(c *cobra.Command, dataDir string, yes bool) error {
	if err := checkCanControl("leave --put-aside", dataDir); err != nil {
		return err
	}
	if !peerdir.HasIdentity(dataDir) && datadir.RefuseIfHalfAside(dataDir) == nil {
		return cli.Hint(fault.New("leave", fault.NotExist, "%s has no drive", dataDir), findPeersHint)
	}

	client := admin.NewClient(dataDir)
	st, err := client.Status(c.Context())
	if err == nil && st.Self.Ready && len(st.Peers) > 1 {
		return cli.Hint(fault.New("leave", fault.Refused, "the drive still works, and may need this machine's data"),
			"omit --put-aside, so that the data is handed over; if the others are gone for good, first dfsd stop")
	}
	if yes {
		return nil
	}

	unsent := client.UnsentFiles(c.Context())
	fmt.Fprintln(c.OutOrStdout(), unsent.Describe(len(unsent.Paths)))
	return cli.Hint(fault.New("leave", fault.Refused, "nothing has changed yet; this machine's part of the drive "+
		"would move to %s", filepath.Join(dataDir, datadir.OldDrives)), "%s --yes", datadir.PutAsideCommand(dataDir))
}

// describeOldDrive names the files that only a drive which was put aside may have, and the way to get them.
func describeOldDrive(c *cobra.Command, oldDriveDir string) {
	printLine := func(format string, args ...any) {
		fmt.Fprintln(c.OutOrStdout(), cli.PrintableText(fmt.Sprintf(format, args...)))
	}
	printLine("The old drive and its settings are now in %s. Nothing was deleted.", oldDriveDir)
	unsent, err := salvage.UnsentOfStopped(c.Context(),
		salvage.Options{
			Data:   []string{oldDriveDir},
			To:     oldDriveDir + ".scratch",
			Parts:  node.StateParts(),
			Unlock: (&identityUnlocker{cmd: c}).unlock,
		})
	printLine("%s",
		admin.UnsentFiles{
			Paths:  unsent.Paths,
			Files:  unsent.Files,
			Unsure: unsent.Unsure || err != nil,
		}.Describe(len(unsent.Paths)))
	printLine("To copy its files out: dfsd salvage %s --to DIR", cli.ShellQuote(oldDriveDir))
	if locked, _ := peerdir.Identity(oldDriveDir).Locked(); locked {
		printLine(
			"Keep its passphrase or key file. The next drive has no lock on this machine until you run dfsd lock.")
	}
	extraDisks, _ := disks.ListOffline(oldDriveDir) // salvage reports a damaged list
	for _, d := range extraDisks {
		printLine("%s belongs to it too. To use that disk for another drive, add a new folder on it.",
			filepath.Join(d.Path, disks.Folder))
	}
}
