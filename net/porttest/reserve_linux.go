package porttest

import (
	"net/netip"

	"golang.org/x/sys/unix"
)

// reserve binds a socket with SO_REUSEADDR and never listens on it. Linux passes over such a port when it chooses one,
// but lets a listener with SO_REUSEADDR, as all of Go's are, ask for it by number.
func reserve() (addr netip.AddrPort, release func(), err error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return addr, nil, err
	}
	release = func() { unix.Close(fd) }
	if err = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err == nil {
		err = unix.Bind(fd, &unix.SockaddrInet4{Addr: host.As4()})
	}

	var bound unix.Sockaddr
	if err == nil {
		bound, err = unix.Getsockname(fd)
	}
	if err != nil {
		release()
		return addr, nil, err
	}
	return netip.AddrPortFrom(host, uint16(bound.(*unix.SockaddrInet4).Port)), release, nil
}
