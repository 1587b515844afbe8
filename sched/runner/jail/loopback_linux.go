package jail

import (
	"encoding/binary"

	"golang.org/x/sys/unix"
)

// loopbackUp turns on the loopback interface of a new network namespace.
//
// Its only IPv4 address is hostAddress, although all of 127.0.0.0/8 stays local. With AI_ADDRCONFIG, the C library
// resolves a name for IPv4 only if there is another address than 127.0.0.1. And Open MPI ignores loopback addresses if
// it finds several.
func (s *syscallScript) loopbackUp() {
	s.describe("turn on the loopback interface")
	socket := s.call(unix.SYS_SOCKET, unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC).result()
	var request [40]byte // struct ifreq
	copy(request[:], "lo")
	binary.NativeEndian.PutUint16(request[unix.IFNAMSIZ:], unix.IFF_UP)
	s.call(unix.SYS_IOCTL, socket, unix.SIOCSIFFLAGS, s.putBytes(request[:]))

	copy(request[unix.IFNAMSIZ:], bytesOf(unix.RawSockaddrInet4{Family: unix.AF_INET, Addr: hostAddress.As4()}))
	s.call(unix.SYS_IOCTL, socket, unix.SIOCSIFADDR, s.putBytes(request[:])).tolerate()
	s.call(unix.SYS_CLOSE, socket)
	s.routeLocalhost()
}

// routeLocalhost lets connections to 127.0.0.1 also come from that address, because databases admit only such clients.
// A local route without a preferred source does that.
func (s *syscallScript) routeLocalhost() {
	const loopbackIndex = 1
	type routeRequest struct {
		header     unix.NlMsghdr
		route      unix.RtMsg
		targetAttr unix.RtAttr
		target     [4]byte
		deviceAttr unix.RtAttr
		device     uint32
	}
	const size = unix.SizeofNlMsghdr + unix.SizeofRtMsg + 2*(unix.SizeofRtAttr+4)
	request := routeRequest{
		header: unix.NlMsghdr{Len: size, Type: unix.RTM_NEWROUTE, Flags: unix.NLM_F_REQUEST | unix.NLM_F_CREATE},
		route: unix.RtMsg{
			Family:   unix.AF_INET,
			Dst_len:  32,
			Table:    unix.RT_TABLE_LOCAL,
			Protocol: unix.RTPROT_BOOT,
			Scope:    unix.RT_SCOPE_HOST,
			Type:     unix.RTN_LOCAL,
		},
		targetAttr: unix.RtAttr{Len: unix.SizeofRtAttr + 4, Type: unix.RTA_DST},
		target:     [4]byte{127, 0, 0, 1},
		deviceAttr: unix.RtAttr{Len: unix.SizeofRtAttr + 4, Type: unix.RTA_OIF},
		device:     loopbackIndex,
	}

	socket := s.call(unix.SYS_SOCKET, unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE).
		tolerate().result()
	s.call(unix.SYS_WRITE, socket, s.putBytes(bytesOf(request)), size).tolerate()
	s.call(unix.SYS_CLOSE, socket).tolerate()
}
