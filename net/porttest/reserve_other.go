//go:build !linux

package porttest

import (
	"net"
	"net/netip"
)

// reserve holds the port on 127.0.0.1, because other systems let no listener join a bound socket. That keeps it from
// every other reservation, and all sockets on host have one.
func reserve() (addr netip.AddrPort, release func(), err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return addr, nil, err
	}
	return netip.AddrPortFrom(host, uint16(l.Addr().(*net.TCPAddr).Port)), func() { l.Close() }, nil
}
