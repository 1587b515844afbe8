package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"

	"github.com/spf13/pflag"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/pidlock"
	"dfs/cmd/internal/web/dashboard"
)

// devPeers returns the other peers of the `dfsd dev` that runs the peer in data, or nil if none does. Their commands
// work in any directory.
func devPeers(data string) map[string]dashboard.DevPeerCommands {
	data, err := filepath.Abs(data)
	dir := filepath.Dir(filepath.Dir(data))
	if err != nil || pidlock.Holder(filepath.Join(dir, peerconf.DevLock)) == 0 {
		return nil
	}

	peers := map[string]dashboard.DevPeerCommands{}
	dfsd := dfsdCommand()
	noEnv := func(string) (string, bool) { return "", false }
	entries, _ := os.ReadDir(dir) // the page then shows no commands
	for _, e := range entries {
		if _, err := strconv.Atoi(e.Name()); err != nil {
			continue // no peer, and perhaps a trial mount that hangs
		}
		otherDataDir := filepath.Join(dir, e.Name(), "data")
		if otherDataDir == data || !peerconf.SameCluster(data, otherDataDir) {
			continue
		}
		if cfg, _, err := peerconf.Resolve(otherDataDir, pflag.NewFlagSet("", pflag.ContinueOnError),
			noEnv); err == nil {
			flag := " --data " + cli.ShellQuote(otherDataDir)
			peers[cfg.Name] = dashboard.DevPeerCommands{
				Stop:  dfsd + " stop" + flag,
				Start: dfsd + " up" + flag,
			}
		}
	}
	return peers
}

// devSample returns the path of the sample of `dfsd dev`, or "" if the drive has none.
func devSample(ctx context.Context, client *admin.Client) string {
	if _, err := client.Stat(ctx, peerconf.DevSample); err != nil {
		return ""
	}
	return peerconf.DevSample
}

// dfsdCommand returns how to call the dfsd that lies beside this program.
func dfsdCommand() string {
	self, err := os.Executable()
	siblingPath := filepath.Join(filepath.Dir(self), "dfsd"+filepath.Ext(self))
	if found, _ := exec.LookPath("dfsd"); err != nil || peerconf.ResolveParent(found) == siblingPath {
		return "dfsd"
	}
	return cli.ShellQuote(siblingPath)
}
