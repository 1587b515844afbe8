package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/spf13/cobra"

	"dfs/blockstore/disk"
	"dfs/blockstore/segment"
	"dfs/cluster/admin"
	"dfs/cluster/identity"
	"dfs/cluster/recovery"
	"dfs/cmd/dfsd/supervisor"
	"dfs/cmd/dfsd/upsocket"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/child"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/cmd/internal/host/pidlock"
	"dfs/fs/mount/holder"
	"dfs/net/clock"
	"dfs/net/fault"
)

const (
	daemonStopTimeout = 8500 * time.Millisecond // time limit for the daemon's end
	serveLockTimeout  = 5 * time.Second         // time in which a killed predecessor releases its lock
)

// serveCommand is the daemon itself. `dfsd up` starts it with --supervised and passes its configuration as one line of
// JSON on standard input. Standard input stays open, and its end means that the supervisor has ended.
func serveCommand() *cobra.Command {
	c := &cobra.Command{Use: "serve", Short: "the daemon itself; `dfsd up` starts it", Hidden: true, Args: cobra.NoArgs}
	peerconf.AddFlags(c.Flags())
	supervised := c.Flags().Bool("supervised", false, "read the configuration from standard input")

	c.RunE = func(c *cobra.Command, _ []string) error {
		ctx, stop := context.WithCancel(c.Context())
		defer stop()
		holderLink := holder.Dial()
		cfg, err := readServeConfig(c, *supervised, stop)
		if err != nil {
			return err
		}

		disk.TrustPin(cfg.Pin)
		limitHeap(ctx, os.LookupEnv)
		cfg.Version = cli.Version
		cfg.KeepMount = *supervised
		cfg.Holder = holderLink
		cfg.OldKernel = os.Getenv("DFS_FORCE_OLD_KERNEL") == "1"
		cfg.OldFiles = os.Getenv("DFS_FORCE_OLD_FILES") == "1"
		if err := readTuning(&cfg, os.LookupEnv); err != nil {
			return err
		}

		log := cli.NewLog(cfg.LogLevel)
		if clock.CountResumes() {
			log.Info("the hypervisor reports restored snapshots and migrations of this machine")
		}
		if err = serve(ctx, stop, cfg, log); errors.Is(err, recovery.ErrRestart) {
			return cli.SilentExitCode(child.RestartExitCode)
		} else if err != nil && cfg.Existing {
			upsocket.ReportFailure(cfg.Data, err)
		}
		return err
	}
	return c
}

func readServeConfig(
	c *cobra.Command, supervised bool, onSupervisorExit func(),
) (cfg supervisor.DaemonConfig, err error) {
	if !supervised {
		dataDir, err := peerconf.ResolveData(c.Flags(), os.LookupEnv)
		if err == nil {
			cfg.Config, _, err = peerconf.Resolve(dataDir, c.Flags(), os.LookupEnv)
		}
		return cfg, err
	}

	in := bufio.NewReaderSize(c.InOrStdin(), 64<<10)
	line, err := in.ReadSlice('\n')
	if err != nil {
		return cfg, fault.New("serve", fault.Invalid, "no configuration on standard input: %v", err)
	}
	if err := json.Unmarshal(line, &cfg); err != nil {
		return cfg, fault.WrapKind("serve", fault.Invalid, err)
	}
	// Owned by the process: it ends with standard input, and so with the supervisor.
	go func() {
		child.AwaitEnd(in)
		onSupervisorExit()
	}()
	return cfg, nil
}

// serve runs the peer and its admin server until ctx ends or one of them fails.
func serve(ctx context.Context, stop func(), cfg supervisor.DaemonConfig, log *slog.Logger) error {
	lockCtx, cancel := context.WithTimeout(ctx, serveLockTimeout)
	lock, err := pidlock.TakeWithin(lockCtx, filepath.Join(cfg.Data, peerdir.ServeLock))
	cancel()
	if err != nil {
		return cli.Hint(err, "dfsctl status --data %s", cfg.Data)
	}
	defer lock.Release()

	if err := prepareMountPoint(cfg.Config, cfg.Holder.HoldsMount(), log); err != nil {
		return err
	}
	key, err := httpKey(cfg.Config)
	if err != nil {
		return err
	}

	options := admin.Options{Data: cfg.Data, HTTP: cfg.HTTP, Key: key, Stop: stop, Log: log}
	if os.Geteuid() == 0 && runtime.GOOS == "linux" { // other users see the mount, so they may ask as well
		options.Public = admin.PublicSocket(cfg.Data)
	}
	server, err := admin.NewServer(options)
	if err != nil {
		return err
	}

	cfg.Opening = server.SetOpening
	daemon, err := newDaemon(ctx, cfg, log)
	if err != nil {
		server.Close()
		if ctx.Err() != nil && errors.Is(err, segment.ErrStopped) {
			log.Info("the next start continues to rebuild the block index")
			return nil
		}
		return err
	}

	ctx, cancelPeer := context.WithCancelCause(ctx)
	defer cancelPeer(nil)
	// The socket answers until the peer has ended, so that programs can watch its end.
	serverCtx, endServer := context.WithCancel(context.WithoutCancel(ctx))
	serverEnded := make(chan error, 1)
	go func() {
		err := server.Run(serverCtx, daemon)
		serverEnded <- err
		cancelPeer(err) // a failure is no request to unmount
	}()

	peerEnded := make(chan error, 1)
	go func() { peerEnded <- daemon.Run(ctx) }()

	finishReports := startStopReports(ctx, daemon, cfg.Data, log)
	err = awaitPeerEnd(ctx, peerEnded, cfg, log)
	// A supervisor reads the report, and restarts after errors.
	if lossErr := finishReports(); err == nil && !cfg.KeepMount {
		err = lossErr
	}
	endServer()
	if serverErr := <-serverEnded; err == nil {
		err = serverErr
	}
	return err
}

// awaitPeerEnd returns the peer's result. If a peer does not end in time, awaitPeerEnd abandons it.
func awaitPeerEnd(ctx context.Context, ended <-chan error, cfg supervisor.DaemonConfig, log *slog.Logger) error {
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
	}
	timeout := time.NewTimer(daemonStopTimeout)
	defer timeout.Stop()
	select {
	case err := <-ended:
		return err
	case <-timeout.C:
		log.Warn("the peer did not end in time", "after", daemonStopTimeout)
		if !cfg.KeepMount {
			peerdir.DetachOwnMounts(cfg.Data, cfg.Mount, log)
		}
		return nil
	}
}

// httpKey returns the status page's password for other machines, and creates it when first needed. It returns "" if
// only this machine can connect.
func httpKey(cfg peerconf.Config) (string, error) {
	host, _, err := net.SplitHostPort(cfg.HTTP)
	if ip := net.ParseIP(host); err != nil || host == "localhost" || (ip != nil && ip.IsLoopback()) {
		return "", nil
	}
	return identity.Password(cfg.Data, "http.key")
}
