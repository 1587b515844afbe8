package addr

import (
	"net"
	"net/netip"
)

// listInterfaces returns the interfaces that are up, except loopback.
func listInterfaces() []Interface {
	all, err := net.Interfaces()
	if err != nil {
		return nil
	}

	details := readDetails()
	var found []Interface
	for _, i := range all {
		if i.Flags&net.FlagUp == 0 || i.Flags&net.FlagLoopback != 0 {
			continue
		}
		addrs, err := i.Addrs()
		if err != nil {
			continue
		}

		iface := Interface{
			Name:    i.Name,
			Default: details.isDefault(i.Name),
			Bridge:  details.isBridge(i.Name),
			Tunnel:  i.Flags&net.FlagPointToPoint != 0,
		}
		for _, a := range addrs {
			if n, ok := a.(*net.IPNet); ok {
				if ip, ok := netip.AddrFromSlice(n.IP); ok && !details.isUnstable(ip.Unmap()) {
					iface.Addrs = append(iface.Addrs, ip.Unmap())
				}
			}
		}
		found = append(found, iface)
	}
	return found
}
