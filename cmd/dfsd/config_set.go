package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/dfsd/upsocket"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/cmd/internal/host/pidlock"
	"dfs/fs/mount"
	"dfs/net/fault"
)

func configSetCommand() *cobra.Command {
	return withTaskFlags(&cobra.Command{
		Use:   "set NAME VALUE [NAME VALUE]...",
		Short: "validate and store settings, and reload the peer",
		Long: `Store settings and reload the peer, without interrupting programs that use the drive. If the peer
rejects one value, all old values stay.

A stopped peer applies the values at its next start. mount, no-mount, read-only and allow-other need a restart, as do
all settings on Windows. task-cpus and task-memory need neither a restart nor a reload.

Tasks keep running unless you change name, map-user, map-group or another control plane setting. In that case set lets
this machine's tasks finish first; without a terminal or --wait, it stores nothing and exits with code 7.

NAME=VALUE works too. Repeat disk, map-user or map-group to give several values. "on-event -" reads the value from
standard input.`,
		Example: "  dfsd config set cache 20G when-cut-off read",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			change, err := peerconf.ParseChange(args)
			if err != nil {
				return err
			}
			if change.Set[peerconf.SecretSetting] == "-" {
				text, err := io.ReadAll(io.LimitReader(c.InOrStdin(), hookBytesMax+1))
				if err != nil || len(text) == 0 || len(text) > hookBytesMax {
					return fault.New(peerconf.SecretSetting, fault.Invalid, "standard input needs 1 to %d bytes",
						hookBytesMax)
				}
				change.Set[peerconf.SecretSetting] = strings.TrimSpace(string(text))
			}
			return changeConfig(c, change)
		},
	})
}

const hookBytesMax = 4096 // bytes of a hook on standard input

func configUnsetCommand() *cobra.Command {
	return withTaskFlags(&cobra.Command{
		Use:   "unset NAME...",
		Short: "reset settings to their defaults, and reload the peer",
		Args:  cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, names []string) error {
			return changeConfig(c, peerconf.SettingsChange{Unset: names})
		},
	})
}

func changeConfig(c *cobra.Command, change peerconf.SettingsChange) error {
	tasks, err := taskPolicy(c)
	if err != nil {
		return err
	}
	dataDir, isAnswering, err := findPeerToConfigure(c)
	if err != nil {
		return err
	}

	resume := func() {}
	if isAnswering {
		if resume, err = tasks.Apply(c.Context(), dataDir, change); err != nil {
			return err
		}
	}

	ctx, cancel := context.WithTimeout(c.Context(), upsocket.ReloadTimeout)
	defer cancel()
	req := upsocket.SettingsChangeRequest{Reload: upsocket.ReloadRequest{ID: time.Now().UnixNano()}, Change: change}
	var outcome upsocket.SettingsChangeOutcome

	// A running peer stores the change itself, because only it knows its flags and variables.
	if isAnswering {
		finishWatch := upsocket.WatchRestartedJobs(ctx, c.OutOrStdout(), dataDir, req.Reload)
		err = peerconf.UpClient(dataDir).PostJSON(ctx, "set", req, &outcome)
		resume()
		finishWatch(outcome.Jobs)
	} else {
		outcome, err = changeStoppedPeer(ctx, dataDir, change)
	}

	var effect strings.Builder
	switch {
	case err != nil:
	case !isAnswering:
		fmt.Fprintf(&effect, "this applies from the peer's next start\nnext: %s\n", peerconf.StartCommand(dataDir))
	case outcome.Restart != "":
		fmt.Fprintf(&effect, "a restart is needed, because %s\nnext: %s\n", outcome.Restart,
			peerdir.RemountHint(dataDir))
	case outcome.Reloads:
		err = upsocket.AwaitReload(ctx, &effect, dataDir, req.Reload)
	default:
		effect.WriteString("this is in effect already\n")
	}
	if err != nil {
		return err
	}

	for _, warning := range outcome.Warnings {
		fmt.Fprintf(c.ErrOrStderr(), "warning: %s\n", cli.PrintableText(warning))
	}
	for _, name := range change.Names() {
		v := outcome.Values[name]
		if name == peerconf.SecretSetting {
			hideSecret(&v)
		}
		v.Text = peerconf.SettingInWords(name, v.Text)
		fmt.Fprintf(c.OutOrStdout(), "%s = %s; source: %s\n", name, valueText(v), sourceText(v))
	}

	_, err = io.WriteString(c.OutOrStdout(), cli.PrintableText(effect.String()))
	return err
}

// changeStoppedPeer changes the settings of a peer that does not run.
func changeStoppedPeer(
	ctx context.Context, dataDir string, change peerconf.SettingsChange,
) (outcome upsocket.SettingsChangeOutcome, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	lock, err := pidlock.TakeWithin(ctx, filepath.Join(dataDir, peerconf.UpLock))
	if errors.Is(err, fault.Busy) {
		err = cli.Hint(fault.New("config", fault.Busy, "the peer is starting or stopping"),
			"try again, if need be after dfsd stop --data %s", dataDir)
	}
	if err != nil {
		return outcome, err
	}
	defer lock.Release()

	sources, err := storedSources(dataDir)
	if err == nil {
		outcome, _, err = storeChange(sources, change)
	}
	return outcome, err
}

// storeChange checks a change as far as that is possible without a daemon, and writes it.
func storeChange(
	sources *peerconf.SettingSources, change peerconf.SettingsChange,
) (outcome upsocket.SettingsChangeOutcome, edits peerconf.FileEdits, err error) {
	if edits, err = sources.Apply(change); err != nil {
		return outcome, nil, err
	}
	cfg, err := sources.Config()
	if err != nil {
		return outcome, nil, err
	}

	outcome = upsocket.SettingsChangeOutcome{Values: sources.Values(), Warnings: cfg.Warnings(false)}
	for _, name := range change.Names() {
		switch name {
		case "mount", "no-mount":
			err = checkNewMount(cfg, change)
		case "allow-other":
			err = checkAllowOther(cfg)
		case "mount-user":
			_, err = mount.Account(cfg.MountUser)
		case "unlock-file":
			err = checkNewKeyFile(cfg)
		case "task-paths":
			_, err = cfg.AllowedTaskPaths()
		case "disk":
			err = peerdir.CheckNewDisks(cfg)
			outcome.Warnings = append(outcome.Warnings,
				"this setting only adds disks; dfsctl disk remove removes one")
		}
		if err != nil {
			return outcome, nil, err
		}
	}

	return outcome, edits, edits.Write()
}

func checkNewMount(cfg peerconf.Config, change peerconf.SettingsChange) error {
	switch {
	case cfg.Mount == "" && !cfg.NoMount:
		return cli.Hint(fault.New("mount", fault.Invalid, "the peer would have no mount point"),
			"dfsd config set mount DIR, or dfsd config set no-mount true")
	case cfg.NoMount && change.Set["mount"] != "":
		return cli.Hint(fault.New("mount", fault.Refused, "the setting no-mount overrides it"),
			"dfsd config set mount DIR no-mount false")
	case mountPointOf(cfg.Data) == cfg.Mount:
		return nil
	}

	mounts, _ := mounttab.Mounts() // without the list, the next start finds out
	if m, _, ok := mounttab.Containing(mounts, cfg.Mount); ok && m.Data == cfg.Data {
		return cli.Hint(fault.New("mount", fault.Invalid, "%s lies in the drive", cfg.Mount), "choose another one")
	}
	return peerconf.CheckMount(cfg.Data, cfg.Mount, false)
}

// checkAllowOther refuses a setting with which fusermount3 would fail the next start.
func checkAllowOther(cfg peerconf.Config) error {
	if runtime.GOOS != "linux" || !cfg.AllowOther || cfg.NoMount || os.Geteuid() == 0 {
		return nil
	}
	text, err := os.ReadFile("/etc/fuse.conf") // after an error, the next start finds out
	if err != nil || regexp.MustCompile(`(?m)^\s*user_allow_other\b`).Match(text) {
		return nil
	}
	return cli.Hint(fault.New("allow-other", fault.Refused, "this machine permits it only for root"),
		"add the line user_allow_other to /etc/fuse.conf, and try again")
}

// checkNewKeyFile tries the key file. A reload does not read it, so a wrong one would fail only the next start.
func checkNewKeyFile(cfg peerconf.Config) error {
	if cfg.UnlockFile == "" {
		return nil
	}
	identityDir := peerdir.Identity(cfg.Data)
	if locked, err := identityDir.Locked(); err != nil {
		return err
	} else if !locked {
		return cli.Hint(fault.New("unlock-file", fault.Refused, "the private key is not locked"), "dfsd lock --help")
	}

	if err := checkKeyLocation(cfg, cfg.UnlockFile, false); err != nil {
		return err
	}

	key, err := readKeyFile(cfg.UnlockFile, "")
	if err == nil {
		_, err = openIdentity(identityDir, key)
	}
	return cli.Hint(err, "name a copy of the key file; dfsd lock changes the key")
}
