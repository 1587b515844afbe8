//go:build !linux

package admin

import "net"

// userOf returns the user id and the groups of the process at the other end of a unix socket, or -1.
func userOf(net.Conn) (user int, groups []uint32) { return -1, nil }
