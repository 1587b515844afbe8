//go:build !linux

package admin

import "net"

// UserOf returns the user id and the groups of the process at the other end of a unix socket, or -1.
func UserOf(net.Conn) (user int, groups []uint32) { return -1, nil }

// ProcessOf returns the process that has connected the other end of a unix socket, or 0 if it cannot be seen.
func ProcessOf(net.Conn) uint32 { return 0 }
