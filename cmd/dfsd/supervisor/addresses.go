package supervisor

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"time"

	"dfs/cmd/internal/host/peerconf"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/peer"
)

const (
	addressTimeout      = 3 * time.Minute // longer than systemd waits for a network
	addressPollInterval = 250 * time.Millisecond
)

// AwaitAddresses lets a service wait until the machine has the addresses that its settings name, because it starts
// before the network is online. After addressTimeout the start goes on, and reports the error. It returns false if ctx
// has ended. Call it before New.
func AwaitAddresses(ctx context.Context, cfg peerconf.Config, log *slog.Logger) bool {
	socket := notifySocket(os.Getenv("NOTIFY_SOCKET"))
	if socket == "" {
		return true
	}
	waitCtx, cancel := context.WithTimeout(ctx, addressTimeout)
	defer cancel()
	if err := CheckAddresses(waitCtx, cfg); err != nil {
		log.Warn("waiting for the network", "err", err)
		socket.notify("STATUS=waiting for the network: " + fault.Text(err))
		for err != nil && clock.Sleep(waitCtx, addressPollInterval) {
			err = CheckAddresses(waitCtx, cfg)
		}
	}
	return ctx.Err() == nil
}

// CheckAddresses returns an error if the daemon must listen at an address that this machine lacks now.
func CheckAddresses(ctx context.Context, cfg peerconf.Config) error {
	for _, setting := range []struct{ flag, addr string }{{"--listen", cfg.Listen}, {"--http", cfg.HTTP}} {
		host, _, err := net.SplitHostPort(setting.addr)
		if err != nil || host == "" { // off, or all addresses
			continue
		}
		l, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(host, "0"))
		if err == nil {
			l.Close()
		} else if err = peer.ListenError(setting.flag, setting.addr, err); errors.Is(err, fault.Invalid) {
			return err
		}
	}
	return nil
}
