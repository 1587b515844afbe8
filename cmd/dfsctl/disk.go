package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/blockstore/disk"
	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	diskPollInterval     = 200 * time.Millisecond
	diskProgressInterval = 2 * time.Second // time between two lines of progress
)

func (x *app) diskCmd() *cobra.Command {
	return cli.Group(&cobra.Command{Use: "disk", Short: "list, add and remove a peer's disks"},
		x.diskListCmd(), x.diskAddCmd(), x.diskRemoveCmd())
}

func (x *app) diskListCmd() *cobra.Command {
	c := &cobra.Command{Use: "list", Short: "list the disks of all peers", Args: cobra.NoArgs}
	c.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, _ []string) error {
		doc, err := client.Disks(c.Context(), false)
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}
		return x.printResult(c, doc, func(w io.Writer) { printDisks(w, doc, time.Now()) })
	})
	return c
}

func printDisks(w io.Writer, doc admin.Disks, now time.Time) {
	fmt.Fprintln(w, "PEER\tDISK\tID\tSTATE\tSTORED\tCAPACITY\tKIND")
	var notes []string
	for _, p := range doc.Peers {
		if p.Unknown != "" {
			fmt.Fprintf(w, "%s\t-\t-\tunknown\t-\t-\t-\n", p.Name)
			notes = append(notes, p.Name+": "+p.Unknown)
		}
		for _, d := range p.Disks {
			stored := human.FormatUsed(d.StoredBytes, d.CapacityBytes)
			capacity := human.FormatLimit(d.CapacityBytes)
			if d.Out() {
				stored = "-"
				capacity = "-"
			}
			fmt.Fprintf(w, "%s\t%s\t%.7s\t%s\t%s\t%s\t%s\n", p.Name, d.Path, d.ID, d.State, stored, capacity,
				formatDiskKind(d))
			if note := diskNote(d, now); note != "" {
				notes = append(notes, p.Name+": "+note)
			}
		}
	}

	if len(notes) > 0 {
		fmt.Fprintf(w, "\n%s\n", strings.Join(notes, "\n"))
	}
}

// formatDiskKind returns the kind of a disk, and says if the setting ssd overrides it.
func formatDiskKind(d admin.Disk) string {
	switch {
	case d.Kind == "":
		return "-"
	case d.SSD == disk.Kind(d.Kind).IsSSD():
		return d.Kind
	case d.SSD:
		return d.Kind + " (as ssd)"
	}
	return d.Kind + " (not preferred)"
}

// diskNote returns what people should know about a disk besides its figures, or "".
func diskNote(d admin.Disk, now time.Time) string {
	switch {
	case d.Out():
		text := fmt.Sprintf("disk %s is out of use: %s", d.Path, d.Problem)
		if d.RepairAt.After(now) {
			text += fmt.Sprintf("; repair begins in %s", d.RepairAt.Sub(now).Round(time.Second))
		}
		return text + "\n  next: " + d.Advice()
	case d.State == admin.DiskRemoving:
		return "disk " + d.Path + " is being removed: " + formatDiskMoved(d)
	case d.Shares != "":
		return fmt.Sprintf("%s is on the same file system as %s; they share its space, and fail together", d.Path,
			d.Shares)
	}
	return ""
}

func formatDiskMoved(d admin.Disk) string {
	text := fmt.Sprintf("%s of %s moved", cluster.FormatBytes(d.MovedBytes),
		cluster.FormatBytes(d.MovedBytes+d.StoredBytes))
	if d.Problem != "" {
		text += "; " + d.Problem
	}
	return text
}

// printOwnDisks prints the lines of the status about this peer's disks, if it has several.
func printOwnDisks(w io.Writer, disks []admin.Disk, now time.Time) {
	for _, d := range disks {
		if len(disks) > 1 && d.State != admin.DiskOK {
			fmt.Fprintln(w, diskNote(d, now))
		}
	}
}

func (x *app) diskAddCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "add DIR[:SIZE]",
		Short: "store data on an additional disk of this machine",
		Long: `Let this peer store data in DIR, a directory on a mounted disk. It uses at most SIZE, by default 90%
of the free space.

The peer remembers the disk across restarts. Its data goes into DIR/dfs-blocks, and other files in DIR are left alone.
For a disk that is already in use, the command changes the size, cancels a removal, or records a new mount point.`,
		Example: "  dfsctl disk add /mnt/disk-b\n  dfsctl disk add /mnt/disk-c:2T",
		Args:    cobra.ExactArgs(1),
	}

	c.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, args []string) error {
		req, err := peerconf.ParseDisk(args[0], "")
		if err != nil {
			return err
		}
		d, err := client.AddDisk(c.Context(), req)
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}

		return x.printResult(c, d, func(w io.Writer) {
			fmt.Fprintf(w, "disk %s is in use, and offers %s\n", d.Path, human.FormatLimit(d.CapacityBytes))
			if note := diskNote(d, time.Now()); note != "" {
				fmt.Fprintf(w, "note: %s\n", note)
			}
		})
	})
	return c
}

func (x *app) diskRemoveCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "remove DIR|ID",
		Short: "move the data off a disk of this machine, and stop using it",
		Long: `Move a disk's data to this peer's other disks, and return when the disk can be unmounted. If they
lack the space, the command deletes entries from the drive's trash, or refuses if that would not free enough.

The removal shows its progress, and continues after Ctrl-C or a restart; "disk add" cancels it.

A missing or failed disk is dropped once the other peers have verified their replicas of its data, but not if some
data has no other good replica. Nothing on such a disk is deleted.`,
		Example: "  dfsctl disk remove /mnt/disk-b",
		Args:    cobra.ExactArgs(1),
	}

	force := c.Flags().Bool("force-lost", false, "discard unreadable data that has no other replica")
	noWait := c.Flags().Bool("no-wait", false, "return once the removal has begun")
	timeout := human.Timeout.Flag(c.Flags(), "timeout", "0", "how long to wait (default, or 0: forever)")

	c.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, args []string) error {
		waitLimit, err := human.ParseDuration(*timeout)
		if err != nil {
			return err
		}
		ctx := c.Context()
		if waitLimit > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, waitLimit)
			defer cancel()
		}

		req, err := peerconf.ParseDisk(args[0], "")
		if err != nil {
			return err
		}
		req.ForceLost = *force
		d, err := beginDiskRemoval(ctx, client, req, c.ErrOrStderr())

		// If no disk has that directory, an argument of hexadecimal digits is tried as an id.
		if fault.KindOf(err) == fault.NotExist && strings.Trim(args[0], "0123456789abcdefABCDEF") == "" {
			req.Path = strings.ToLower(args[0])
			d, err = beginDiskRemoval(ctx, client, req, c.ErrOrStderr())
		}
		if err == nil && !*noWait {
			d, err = followDiskRemoval(ctx, client, d, c.ErrOrStderr())
		}
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}

		cli.WarnOfDamage(ctx, c.ErrOrStderr(), client)
		return x.printResult(c, d, func(w io.Writer) {
			switch {
			case d.State != admin.DiskRemoved:
				fmt.Fprintln(w, diskNote(d, time.Now()))
			case d.Problem != "":
				fmt.Fprintf(w, "disk %s is removed; dfsctl status shows the repair of its copies\n", d.Path)
			default:
				fmt.Fprintf(w, "disk %s is removed, and can be unmounted\n", d.Path)
			}
		})
	})
	return c
}

// beginDiskRemoval asks for the removal, and prints the progress of the verification that a lost disk needs first.
func beginDiskRemoval(
	ctx context.Context, client *admin.Client, req admin.DiskAsk, w io.Writer,
) (d admin.Disk, err error) {
	progressText := func(ctx context.Context) string {
		if doc, err := client.Disks(ctx, true); err == nil {
			for _, own := range doc.Peers[0].Disks {
				if own.Verification != nil {
					return own.Verification.Text()
				}
			}
		}
		return ""
	}

	err = cli.WithProgress(ctx, w, progressText, func() (err error) {
		d, err = client.RemoveDisk(ctx, req)
		return err
	})
	return d, err
}

// followDiskRemoval waits until a disk is removed, and prints the progress.
func followDiskRemoval(ctx context.Context, client *admin.Client, d admin.Disk, w io.Writer) (admin.Disk, error) {
	const op = "disk remove"
	began := time.Now()
	lastReport := time.Now()
	movedAtStart := d.MovedBytes
	for d.State == admin.DiskRemoving {
		clock.Sleep(ctx, diskPollInterval)
		doc, err := client.Disks(ctx, true)
		if ctx.Err() != nil {
			return d, cli.Hint(fault.New(op, fault.KindOfContext(ctx), "%s", formatDiskMoved(d)),
				"the removal goes on; dfsctl disk list shows it")
		}
		if err != nil {
			return d, err
		}

		ownDisks := doc.Peers[0].Disks
		i := slices.IndexFunc(ownDisks, func(listed admin.Disk) bool { return listed.ID == d.ID })

		// A disk that is no longer listed has been removed.
		if i < 0 {
			return admin.Disk{
				Schema:     d.Schema,
				ID:         d.ID,
				Path:       d.Path,
				State:      admin.DiskRemoved,
				MovedBytes: d.MovedBytes + d.StoredBytes,
			}, nil
		}
		ownDisks[i].Schema = d.Schema
		d = ownDisks[i]

		if time.Since(lastReport) >= diskProgressInterval {
			lastReport = time.Now()
			var secondsLeft *float64
			if moved := d.MovedBytes - movedAtStart; moved > 0 && d.Problem == "" {
				secondsLeft = new(time.Since(began).Seconds() * float64(d.StoredBytes) / float64(moved))
			}
			fmt.Fprintln(w, formatDiskMoved(d)+formatTimeLeft(secondsLeft))
		}
	}

	switch {
	case d.Out():
		return d, cli.Hint(fault.New(op, fault.Conflict, "disk %s is out of use: %s", d.Path, d.Problem),
			"%s", d.Advice())
	case d.State == admin.DiskOK:
		return d, fault.New(op, fault.Conflict, "disk %s was added again, which has ended its removal", d.Path)
	}
	return d, nil
}
