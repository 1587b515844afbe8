package peerdir

import (
	"fmt"
	"log/slog"
	"os"

	"github.com/spf13/pflag"

	"dfs/cmd/internal/mounttab"
	"dfs/cmd/internal/peerconf"
)

// UsualPoint returns where a start without flags mounts the drive of the peer in data; "": nowhere, or unknown.
func UsualPoint(data string) string {
	cfg, _, err := peerconf.Resolve(data, pflag.NewFlagSet("", pflag.ContinueOnError), os.LookupEnv)
	if err != nil {
		return ""
	}
	return cfg.Mount
}

// OwnMounts counts the mounts that daemons of data have made at point. Before Linux 6.5 each crash adds one.
func OwnMounts(data, point string) (n int) {
	mounts, _ := mounttab.Mounts()
	for _, m := range mounts {
		if m.Data == data && m.Point == point && m.Root == "" {
			n++
		}
	}
	return n
}

// DetachOwn removes the mounts that daemons of data have left at point.
func DetachOwn(data, point string, log *slog.Logger) {
	for range OwnMounts(data, point) {
		if err := mounttab.Detach(point); err != nil {
			log.Warn("a dead mount may be left; the next start replaces it", "mount", point, "err", err)
		}
	}
}

// MountAgain is the next step if a peer runs, and somebody has unmounted its drive.
func MountAgain(data string) string {
	return fmt.Sprintf("dfsd stop --data %s, then %s", data, peerconf.StartCommand(data))
}
