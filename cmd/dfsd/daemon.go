package main

import (
	"context"
	"log/slog"
	"strconv"
	"strings"

	"dfs/cluster/absence"
	"dfs/cluster/admin"
	"dfs/cluster/people"
	"dfs/cmd/dfsd/hook"
	"dfs/cmd/dfsd/node"
	"dfs/cmd/dfsd/supervisor"
	"dfs/cmd/internal/cli/human"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/fs/drive"
	"dfs/net/fault"
)

// Daemon is one peer. It answers requests as soon as it is created, and does its work while Run runs.
type Daemon interface {
	admin.ManagedPeer

	// Run returns when the peer has ended. It returns nil if ctx has ended: then dirty bytes are flushed, the drive is
	// unmounted, and lease and leadership are given up. It returns an error if the peer cannot continue.
	Run(ctx context.Context) error
	// UnsentAtStop describes the changes that the stop has not sent so far.
	UnsentAtStop() drive.UnsentAtStop
}

// readTuning reads the variables without a flag.
func readTuning(c *supervisor.DaemonConfig, env peerconf.EnvLookup) (err error) {
	if text, ok := env("DFS_VOTER_GRACE"); ok {
		c.VoterGrace, err = human.ParseDuration(text)
		if err != nil {
			return fault.Wrap("DFS_VOTER_GRACE", err)
		}
	}

	if text, ok := env("DFS_DEFRAG_AFTER"); ok {
		c.Calm, err = human.ParseDuration(text)
		if err != nil {
			return fault.Wrap("DFS_DEFRAG_AFTER", err)
		}
	}

	if text, ok := env("DFS_STRIPE_AFTER"); ok {
		c.StripeAfter, err = human.ParseDuration(text)
		if err != nil {
			return fault.Wrap("DFS_STRIPE_AFTER", err)
		}
	}

	if text, ok := env("DFS_SURPLUS_AFTER"); ok {
		c.SurplusAfter, err = human.ParseDuration(text)
		if err != nil {
			return fault.Wrap("DFS_SURPLUS_AFTER", err)
		}
	}

	if text, ok := env("DFS_SESSION_EXPIRY"); ok {
		c.SessionExpiry, err = human.ParseDuration(text)
		if err != nil {
			return fault.Wrap("DFS_SESSION_EXPIRY", err)
		}
	}

	if text, ok := env("DFS_REST_AFTER"); ok {
		c.RestAfter, err = human.ParseDuration(text)
		if err != nil {
			return fault.Wrap("DFS_REST_AFTER", err)
		}
	}

	if text, ok := env("DFS_LOG_KEEP"); ok {
		c.LogKeep, err = strconv.ParseUint(text, 10, 64)
		if err != nil {
			return fault.New("DFS_LOG_KEEP", fault.Invalid, "%q: write a number of log entries", text)
		}
	}

	return nil
}

// newDaemon opens the peer. With a token, it first joins the cluster. It is a variable for tests.
var newDaemon = func(ctx context.Context, cfg supervisor.DaemonConfig, log *slog.Logger) (Daemon, error) {
	ids, err := people.ParseIDs(cfg.MapUser, cfg.MapGroup)
	if err != nil {
		return nil, err
	}

	checkAccounts, err := swapCheck(cfg)
	if err != nil {
		return nil, err
	}

	n, err := node.Open(ctx, node.Config{
		Data:          cfg.Data,
		Lock:          cfg.Lock,
		Mount:         cfg.Mount,
		Name:          cfg.Name,
		Listen:        cfg.Listen,
		Advertise:     cfg.Advertise,
		Trackers:      strings.FieldsFunc(cfg.Trackers, func(r rune) bool { return r == ',' }),
		NoBeacon:      cfg.NoBeacon,
		Capacity:      cfg.Capacity,
		NoStore:       cfg.NoStore,
		NoSidecar:     cfg.Plane == "off",
		CopyLater:     cfg.CopyLater,
		Vote:          cfg.Vote,
		Disks:         peerdir.DiskSettings(cfg.Config),
		SSD:           cfg.SSDSetting(),
		Cache:         cfg.Cache,
		Zone:          cfg.Zone,
		Copies:        cfg.Copies,
		Trash:         cfg.Trash,
		Token:         cfg.Token,
		AllowOther:    cfg.AllowOther,
		ReadOnly:      cfg.ReadOnly,
		MountUser:     cfg.MountUser,
		MountAs:       cfg.MountAs,
		IDs:           ids,
		CheckAccounts: checkAccounts,
		SaveSettings:  func() error { return peerconf.RememberFlags(cfg.Data, cfg.JoinFlags) },
		WhenCutOff:    cfg.WhenCutOff,
		CutOff:        cfg.CutOffAfter,
		KeepMount:     cfg.KeepMount,
		Holder:        cfg.Holder,
		OldKernel:     cfg.OldKernel,
		OldFiles:      cfg.OldFiles,
		Guard:         companionArgs(guardName),
		Echo:          companionArgs(echoName),
		Inotify:       cfg.Inotify,
		Existing:      cfg.Existing,
		Grace:         absence.GraceTimes{Vanished: cfg.RepairAfter, Planned: cfg.StoppedFor},
		RepairRate:    cfg.RepairRate,
		BalanceAfter:  cfg.BalanceIn,
		UpkeepHours:   cfg.UpkeepHours,
		SurplusAfter:  cfg.SurplusAfter,
		VoterGrace:    cfg.VoterGrace,
		LogKeep:       cfg.LogKeep,
		SessionExpiry: cfg.SessionExpiry,
		RestAfter:     cfg.RestAfter,
		Calm:          cfg.Calm,
		StripeAfter:   cfg.StripeAfter,
		Version:       cfg.Version,
		Opening:       cfg.Opening,
		Log:           log,
		Receipts:      hook.Receipts,
	})
	if err != nil {
		return nil, err // a typed nil is no Daemon
	}
	return n, nil
}
