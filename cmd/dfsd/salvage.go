package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"dfs/cluster/identity/keylock"
	"dfs/cmd/dfsd/node"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/fs/salvage"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/plural"
)

func salvageCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "salvage DATA... --to DIR",
		Short: "copy files out of the data directories of a cluster that does not start",
		Long: `Copy every recoverable file from the data directories of stopped peers into DIR, without modifying
those directories.

List all the directories that you have, including damaged ones, because each fills gaps in the others. The command
finds a peer's additional disks itself, so list a disk only if its mount point has changed. If a data directory is
lost, list its additional disks and any other member's data directory. A single-peer cluster needs a saved copy of
identity/ instead, since each disk holds a recent checkpoint.

A partly lost file is saved as NAME.partial, with zeros for the missing data. If anything is missing, the command lists
it, saves the list in DIR, and exits with code 6.`,
		Example: "  dfsd salvage /mnt/disk-a/dfs /mnt/disk-b/dfs --to ~/saved\n" +
			"  dfsd salvage /mnt/disk-b /mnt/disk-c /media/stick/identity --to ~/saved\n" +
			"  dfsd salvage /mnt/disk-a/dfs --unlock --only /photos --to ~/photos",
		Args: cobra.MinimumNArgs(1),
	}

	flags := c.Flags()
	to := peerconf.PathFlag(flags, "to", "", "a new or empty directory for the files")
	only := flags.String("only", "", "copy only this directory of the drive, such as /photos")
	metadataFrom := peerconf.PathFlag(flags, "metadata-from", "",
		"use only the metadata of this DATA, or of a directory in its aside/")
	mayPrompt := flags.Bool("unlock", false, "prompt for each locked identity's passphrase; an empty one skips it")
	keyFiles := flags.StringArray("unlock-file", nil, "key file for locked identities; repeatable")
	trash := flags.Bool("trash", false, "also copy the files of the trash, into dfs-salvage.trash")
	asJSON := flags.Bool("json", false, "print JSON")

	c.RunE = func(c *cobra.Command, args []string) error {
		if *to == "" {
			return fault.New("salvage", fault.Invalid, "--to is missing")
		}

		unlocker := &identityUnlocker{cmd: c, mayPrompt: *mayPrompt}
		for _, file := range *keyFiles {
			s, err := readKeyFile(file, "name the key file that the peer was locked with")
			if err != nil {
				return err
			}
			unlocker.secrets = append(unlocker.secrets, s)
		}

		progress := &salvageProgress{out: c.ErrOrStderr()}
		if f, ok := progress.out.(*os.File); ok {
			progress.isTerminal = cli.IsTerminal(f)
		}

		localDataDir, _ := peerconf.ExistingData(flags, os.LookupEnv) // salvage needs no peer here
		report, err := salvage.Run(c.Context(),
			salvage.Options{
				Data:         args,
				To:           *to,
				Only:         *only,
				MetadataFrom: *metadataFrom,
				Parts:        node.StateParts(),
				Unlock:       unlocker.unlock,
				Progress:     progress.show,
				Trash:        *trash,
				LocalPeer:    localDataDir,
			})
		progress.end()
		if err != nil {
			return err
		}

		if *asJSON {
			err = json.NewEncoder(c.OutOrStdout()).Encode(report)
		} else {
			printSalvageReport(c.OutOrStdout(), report, *to)
		}
		if err == nil && !report.IsComplete() {
			err = cli.SilentExitCode(cli.Degraded)
		}
		return err
	}
	return c
}

func printSalvageReport(w io.Writer, report salvage.Report, to string) {
	const lossesShown, rangesShown = 100, 3
	result := "nothing is missing"
	switch n := len(report.Missing); {
	case len(report.OtherHistories) > 0:
		result = "the drive has another history, whose files are missing"
	case n == 1:
		result = "1 file is missing or partial"
	case n > 1:
		result = plural.Count(n, "file is", "files are") + " missing or partial"
	case !report.IsComplete():
		result = "later changes may be missing"
	}

	fmt.Fprintf(w, "copied %s and %s (%s) to %s; %s\n", plural.Count(report.Files, "file", "files"),
		plural.Count(report.Directories, "directory", "directories"), cluster.FormatBytes(report.Bytes),
		cli.Printable(to), result)
	if !report.Changed.IsZero() {
		fmt.Fprintf(w, "the last change in them is from %s\n", report.Changed.Local().Format(time.DateTime))
	}

	more := len(report.Missing) - lossesShown
	report.Missing = report.Missing[:min(len(report.Missing), lossesShown)]
	report.WriteList(w, rangesShown)
	if more > 0 {
		fmt.Fprintf(w, "and %d more files\n", more)
	}

	for _, note := range report.Notes {
		fmt.Fprintln(w, "note:", cli.PrintableText(note))
	}
	for _, s := range report.FarStates {
		fmt.Fprintf(w, "the off-site snapshot also has the files as they were at %s: run again with another --to, and "+
			"--only %s\n", s.Time.Local().Format(time.DateTime), s.Path)
	}
	if report.List != "" {
		fmt.Fprintf(w, "next: keep the data directories, and run again if you find others; the list is in %s\n",
			cli.Printable(report.List))
	}
}

// identityUnlocker opens the locked identities of several peers, which often have the same secret.
type identityUnlocker struct {
	cmd       *cobra.Command
	mayPrompt bool
	secrets   []unlockSecret
}

func (u *identityUnlocker) unlock(dataDir string, slots keylock.Slots) (keylock.Key, error) {
	cfg, _, _ := peerconf.Resolve(dataDir, pflag.NewFlagSet("", pflag.ContinueOnError), os.LookupEnv) // may be damaged
	if s, err := configuredSecret(cfg.UnlockFile, "", os.LookupEnv); err == nil && s.kind != "" {
		u.secrets = append(u.secrets, s)
	}

	for _, s := range u.secrets {
		if k, err := s.open(slots); err == nil {
			return k, nil
		}
	}

	if !u.mayPrompt {
		return keylock.Key{}, fault.Locked
	}
	prompter := newPassphrasePrompter(u.cmd)
	defer prompter.restore()
	s, err := prompter.ask("passphrase of " + dataDir + ": ")
	if fault.KindOf(err) == fault.Invalid { // none was typed
		return keylock.Key{}, fault.Locked
	} else if err != nil {
		return keylock.Key{}, err
	}

	k, err := s.open(slots)
	if err != nil {
		return k, cli.Hint(fault.New("unlock", fault.Refused, "this passphrase does not open the private key in %s",
			dataDir), "try again; an empty passphrase leaves that key out")
	}
	u.secrets = append(u.secrets, s)
	return k, nil
}

// salvageProgress shows progress: a bar on a terminal, and otherwise a line for each step and every few seconds.
type salvageProgress struct {
	out                  io.Writer
	isTerminal           bool
	step                 salvage.ProgressPhase
	stepStart, lastShown time.Time
}

func (s *salvageProgress) show(p salvage.Progress) {
	now := time.Now()
	interval := 10 * time.Second
	if s.isTerminal {
		interval = cli.ProgressInterval
	}
	if p.Step != s.step {
		s.step = p.Step
		s.stepStart = now
	} else if now.Sub(s.lastShown) < interval {
		return
	}

	s.lastShown = now
	line := string(p.Step)
	if p.Step == salvage.Files {
		line += fmt.Sprintf(": %s of %s", cluster.FormatBytes(p.Done), cluster.FormatBytes(p.Total))
	}
	if p.Total > 0 {
		line += "  " + cli.ProgressLine(p.Total, p.Total-p.Done, now.Sub(s.stepStart))
	}

	if s.isTerminal {
		fmt.Fprintf(s.out, "\r%s\x1b[K", line)
	} else {
		fmt.Fprintln(s.out, line)
	}
}

func (s *salvageProgress) end() {
	if s.isTerminal && s.step != "" {
		fmt.Fprint(s.out, "\r\x1b[K")
	}
}
