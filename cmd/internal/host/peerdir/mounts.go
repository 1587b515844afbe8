package peerdir

import (
	"fmt"
	"log/slog"
	"os"

	"github.com/spf13/pflag"

	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
)

// DefaultMountPoint returns where a start without flags mounts the drive of the peer in data; "": nowhere, or unknown.
func DefaultMountPoint(data string) string {
	cfg, _, err := peerconf.Resolve(data, pflag.NewFlagSet("", pflag.ContinueOnError), os.LookupEnv)
	if err != nil {
		return ""
	}
	return cfg.Mount
}

// CountOwnMounts counts the mounts that daemons of data have made at point. Before Linux 6.5 each crash adds one.
func CountOwnMounts(data, point string) (n int) {
	mounts, _ := mounttab.Mounts()
	for _, m := range mounts {
		if m.Data == data && m.Point == point && m.Root == "" {
			n++
		}
	}
	return n
}

// DetachOwnMounts removes the mounts that daemons of data have left at point.
func DetachOwnMounts(data, point string, log *slog.Logger) {
	for range CountOwnMounts(data, point) {
		if err := mounttab.Detach(point); err != nil {
			log.Warn("a dead mount may be left; the next start replaces it", "mount", point, "err", err)
		}
	}
}

// RemountHint is the next step if a peer runs, and somebody has unmounted its drive.
func RemountHint(data string) string {
	return fmt.Sprintf("dfsd stop --data %s, then %s", data, peerconf.StartCommand(data))
}
