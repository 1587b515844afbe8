package main

import (
	"errors"
	"os"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/internal/peerconf"
	"dfs/cmd/internal/systemd"
	"dfs/net/fault"
)

// peerUnit is the peer's service, of the machine or of this user.
type peerUnit struct{ systemd.Service }

func unitOf(user bool) peerUnit {
	return peerUnit{systemd.Service{Unit: unitName, User: user, Program: "dfsd", Foreground: "dfsd up"}}
}

func here() peerUnit { return unitOf(os.Geteuid() != 0) }

// unitData returns the data directory of a service. A new peer of the machine has a fixed one.
func unitData(c *cobra.Command, manager peerUnit) (string, error) {
	data, err := peerconf.ResolveData(c.Flags(), os.LookupEnv)
	if err != nil && (manager.User || errors.Is(err, fault.Conflict)) {
		return "", err
	}
	own, _ := peerconf.DataDir()
	if !manager.User && (err != nil || (data == own && !peerconf.KnownPeer(own))) {
		return admin.MachineData, nil
	}
	return data, nil
}

// setupData returns the data directory of the existing peer, or else that of a new service.
func setupData(c *cobra.Command) (string, error) {
	if data, err := peerconf.ExistingData(c.Flags(), os.LookupEnv); err == nil && !peerconf.NoPeer(data) {
		return data, mayControl(c.Name(), data)
	}
	return unitData(c, here())
}
