//go:build !linux

package peer

import (
	"net"
	"syscall"
)

const canWriteNow = false

func writeNow(syscall.RawConn, []byte) (int, error) { return 0, nil }

func readRaw(c net.Conn, _ syscall.RawConn, p []byte) (int, error) { return c.Read(p) }
