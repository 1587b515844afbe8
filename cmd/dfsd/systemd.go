package main

import (
	"os"

	"dfs/cmd/internal/systemd"
)

// peerUnit is the peer's service, of the machine or of this user.
type peerUnit struct{ systemd.Service }

func unitOf(user bool) peerUnit {
	return peerUnit{systemd.Service{Unit: unitName, User: user, Program: "dfsd", Foreground: "dfsd up"}}
}

func here() peerUnit { return unitOf(os.Geteuid() != 0) }
