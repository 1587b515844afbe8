package addr

import (
	"context"
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"dfs/net/clock"
)

// watchChanges sends an event when the kernel reports a change of interfaces, addresses or routes, until ctx ends.
func watchChanges(ctx context.Context, events chan<- struct{}) {
	socket, err := openNetlink()
	if err != nil {
		pollChanges(ctx, events)
		return
	}
	defer context.AfterFunc(ctx, func() { socket.Close() })()
	defer socket.Close()

	clock.Wake(events) // for a change before the socket was open
	b := make([]byte, 64<<10)
	for {
		_, err := socket.Read(b)
		if err != nil && !errors.Is(err, unix.ENOBUFS) { // ENOBUFS: some reports are lost
			pollChanges(ctx, events) // returns at once if ctx has ended
			return
		}
		clock.Wake(events)
	}
}

func openNetlink() (*os.File, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	err = unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: unix.RTMGRP_LINK |
		unix.RTMGRP_IPV4_IFADDR | unix.RTMGRP_IPV6_IFADDR | unix.RTMGRP_IPV4_ROUTE | unix.RTMGRP_IPV6_ROUTE})
	if err != nil {
		unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), "netlink"), nil
}
