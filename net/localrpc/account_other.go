//go:build !windows

package localrpc

import "net"

func clientOf(net.Conn) string { return "" }
