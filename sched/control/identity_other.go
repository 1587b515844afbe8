//go:build !linux

package control

import (
	"net"

	"dfs/sched/plane"
)

// callerOf knows no user. Only the peer's user and administrators can connect, so tasks get the rights of the peer.
func callerOf(net.Conn) *plane.Identity { return nil }

// ownerOf returns the user nobody: the owner is unknown, and on Windows has no number that other peers would know.
func ownerOf(string) *plane.Identity { return &plane.Identity{UID: nobody, GID: nobody} }
