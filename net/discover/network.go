package discover

import (
	"context"
	"net"
	"net/netip"
	"strconv"
	"syscall"
)

// LocalSubnet is a network that this machine belongs to: an IPv4 network, or with Zone the link of an interface with
// IPv6.
type LocalSubnet struct {
	Addr      netip.Addr // this machine's address in it
	Broadcast netip.Addr // its last address; not valid if it has no broadcast
	Zone      string     // the interface's name
	index     int        // the interface's number
}

// Interfaces returns the networks of all interfaces that are up, without loopback. Peers of one machine hear each other
// on any of them.
func Interfaces() []LocalSubnet {
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil
	}

	var networks []LocalSubnet
	for _, i := range interfaces {
		if i.Flags&net.FlagUp == 0 || i.Flags&net.FlagLoopback != 0 {
			continue
		}

		addrs, _ := i.Addrs()
		for _, a := range addrs {
			ipnet, ok := a.(*net.IPNet)
			if !ok {
				continue
			}
			if n, ok := networkOf(ipnet); ok {
				networks = append(networks, n)
			} else if ipnet.IP.IsLinkLocalUnicast() && ipnet.IP.To4() == nil && i.Flags&net.FlagMulticast != 0 {
				networks = append(networks, LocalSubnet{Zone: i.Name, index: i.Index})
			}
		}
	}
	return networks
}

// networkOf returns the network of an interface's address, or false if that is not IPv4. It uses the network's own
// broadcast address, because the limited broadcast 255.255.255.255 needs a default route.
func networkOf(n *net.IPNet) (LocalSubnet, bool) {
	addr, ok := netip.AddrFromSlice(n.IP)
	if addr = addr.Unmap(); !ok || !addr.Is4() {
		return LocalSubnet{}, false
	}

	network := LocalSubnet{Addr: addr}
	ones, bits := n.Mask.Size()
	if bits != 32 || ones > 30 { // a network of one or two addresses has no broadcast
		return network, true
	}

	last := addr.As4()
	for i := range last {
		last[i] |= ^n.Mask[i]
	}
	network.Broadcast = netip.AddrFrom4(last)
	return network, true
}

// listen opens the port for beacons and shares it with other listeners of the machine.
func listen(ctx context.Context, network string, port uint16) (*net.UDPConn, error) {
	conn, err := listenConfig(shared).ListenPacket(ctx, network, ":"+strconv.Itoa(int(port)))
	if err != nil {
		return nil, err
	}
	return conn.(*net.UDPConn), nil
}

// joinNetwork subscribes to the group in a network. Errors are ignored: broadcast still works. conn6 may be nil.
func joinNetwork(conn, conn6 *net.UDPConn, n LocalSubnet) {
	if n.Zone == "" {
		withSocket(conn, func(fd uintptr) { joinGroup(fd, group.As4(), n.Addr.As4()) })
	} else if conn6 != nil {
		withSocket(conn6, func(fd uintptr) { joinGroup6(fd, group6.As16(), n.index) })
	}
}

func withSocket(conn *net.UDPConn, set func(fd uintptr)) {
	if raw, err := conn.SyscallConn(); err == nil {
		raw.Control(set)
	}
}

// openSender opens a socket that sends, multicast included, through the interface with address addr.
func openSender(ctx context.Context, addr netip.Addr) (net.PacketConn, error) {
	via := func(fd uintptr) error { return multicastVia(fd, addr.As4()) }
	return listenConfig(via).ListenPacket(ctx, "udp4", netip.AddrPortFrom(addr, 0).String())
}

// listenConfig returns a ListenConfig that calls set on each socket before it is bound.
func listenConfig(set func(fd uintptr) error) *net.ListenConfig {
	return &net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		var setErr error
		if err := c.Control(func(fd uintptr) { setErr = set(fd) }); err != nil {
			return err
		}
		return setErr
	}}
}
