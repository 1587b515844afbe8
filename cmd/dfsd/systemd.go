package main

import (
	"errors"
	"os"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/systemd"
	"dfs/net/fault"
)

// peerSystemdUnit is the peer's service, of the machine or of this user.
type peerSystemdUnit struct{ systemd.Service }

func newPeerSystemdUnit(user bool) peerSystemdUnit {
	return peerSystemdUnit{systemd.Service{Unit: unitName, User: user, Program: "dfsd", Foreground: "dfsd up"}}
}

func ownUnit() peerSystemdUnit { return newPeerSystemdUnit(os.Geteuid() != 0) }

// unitDataDir returns the data directory of a service. A new peer of the machine has a fixed one.
func unitDataDir(c *cobra.Command, manager peerSystemdUnit) (string, error) {
	dataDir, err := peerconf.ResolveData(c.Flags(), os.LookupEnv)
	if err != nil && (manager.User || errors.Is(err, fault.Conflict)) {
		return "", err
	}
	userDataDir, _ := peerconf.DataDir()
	if !manager.User && (err != nil || (dataDir == userDataDir && !peerconf.IsKnownPeer(userDataDir))) {
		return admin.MachineData, nil
	}
	return dataDir, nil
}

// setupDataDir returns the data directory of the existing peer, or else that of a new service.
func setupDataDir(c *cobra.Command) (string, error) {
	if dataDir, err := peerconf.ExistingData(c.Flags(), os.LookupEnv); err == nil && !peerconf.HasNoPeer(dataDir) {
		return dataDir, checkCanControl(c.Name(), dataDir)
	}
	return unitDataDir(c, ownUnit())
}
