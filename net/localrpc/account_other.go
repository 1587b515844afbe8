//go:build !windows

package localrpc

import "net"

func clientSID(net.Conn) string { return "" }
