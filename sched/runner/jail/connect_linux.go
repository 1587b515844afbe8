package jail

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path"
	"strings"
	"unsafe"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// A program without access to the network may still use sockets among its own processes. But the name of a unix socket
// is a file, so a service outside the sandbox could listen in a directory that the program sees. The kernel has no rule
// that forbids connecting to such a socket. So a process in the sandbox, the connector, carries out every connect call
// for the program. It gets the call from the seccomp filter, takes the socket and a copy of the address, and connects
// only to sockets that were made inside the sandbox. Like process 1, it keeps its capabilities and is outside the
// program's Landlock domain, so the program can neither trace it nor open its files.

// seccompNotif is struct seccomp_notif.
type seccompNotif struct {
	id                 uint64
	pid                uint32 // a thread
	flags              uint32
	nr                 int32
	arch               uint32
	instructionPointer uint64
	arguments          [6]uint64
}

// seccompResponse is struct seccomp_notif_resp.
type seccompResponse struct {
	id    uint64
	value int64
	errno int32
	flags uint32
}

const connectsMax = 8 // at once; each needs a thread, and the others wait

// connectSyscallProxy carries out the connects of a sandbox.
type connectSyscallProxy struct {
	scratchDev uint64 // device of the scratch file system: every socket there was made inside
}

// serveConnects is the main function of the connector. It answers the filter until the sandbox ends.
func serveConnects() int {
	unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0)
	signal.Ignore(unix.SIGINT, unix.SIGQUIT, unix.SIGHUP, unix.SIGTERM) // they are meant for the program
	calls := mapPendingCalls()
	listener, err := awaitListener()
	var info unix.Stat_t
	if err != nil || unix.Stat("/tmp", &info) != nil {
		return 1
	}

	proxy := &connectSyscallProxy{scratchDev: info.Dev}
	freeSlots := make(chan *seccompNotif, connectsMax)
	for i := range calls {
		freeSlots <- &calls[i]
	}

	for {
		notif := <-freeSlots
		*notif = seccompNotif{}
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_RECV,
			uintptr(unsafe.Pointer(notif)))
		if errno != 0 { // the caller was killed before the call was read
			freeSlots <- notif
			if errno == unix.EINTR || errno == unix.ENOENT {
				continue
			}
			return 1
		}

		go func() {
			defer func() { freeSlots <- notif }()
			response := seccompResponse{id: notif.id}
			if err := proxy.connect(notif); err != nil {
				errno := unix.EACCES
				errors.As(err, &errno)
				response.errno = -int32(errno)
			}
			unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_SEND,
				uintptr(unsafe.Pointer(&response))) // an error: the caller has gone
		}()
	}
}

const addressMax = 128 // bytes of the longest address

// connect does what the caller asked for.
func (c *connectSyscallProxy) connect(notif *seccompNotif) error {
	size := notif.arguments[2]
	if size > addressMax {
		return unix.EINVAL
	}

	address := make([]byte, size)
	if err := readMemory(notif.pid, notif.arguments[1], address); err != nil {
		return unix.EFAULT
	}

	socket, err := dupSocket(notif.pid, int(int32(notif.arguments[0])))
	if err != nil {
		return err
	}
	defer unix.Close(socket)
	domain, err := unix.GetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_DOMAIN)
	if err != nil {
		return err
	}

	const familyBytes = 2 // bytes before the name
	if domain == unix.AF_UNIX && size > familyBytes && address[familyBytes] != 0 &&
		binary.NativeEndian.Uint16(address) == unix.AF_UNIX {
		name, _, _ := strings.Cut(string(address[familyBytes:]), "\x00")
		file, err := c.openOwnSocket(notif.pid, name)
		if err != nil {
			return err
		}
		defer unix.Close(file)
		address = append(append(address[:familyBytes:familyBytes], fmt.Sprintf("/proc/self/fd/%d", file)...), 0)
	}

	_, _, errno := unix.Syscall(unix.SYS_CONNECT, uintptr(socket), uintptr(unsafe.Pointer(unsafe.SliceData(address))),
		uintptr(len(address)))
	if errno != 0 {
		return errno
	}
	return nil
}

// openOwnSocket opens the socket that a process calls name. The error is unix.EACCES if it was made outside.
func (c *connectSyscallProxy) openOwnSocket(pid uint32, name string) (int, error) {
	if !path.IsAbs(name) {
		name = fmt.Sprintf("/proc/%d/cwd/%s", pid, name)
	}

	file, err := unix.Open(name, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}

	var info unix.Stat_t
	if err = unix.Fstat(file, &info); err == nil && info.Dev != c.scratchDev && !isOwnSocket(info.Dev, info.Ino) {
		err = unix.EACCES
	}
	if err != nil {
		unix.Close(file)
	}
	return file, err
}

// readMemory reads memory of a thread of the program.
func readMemory(pid uint32, address uint64, b []byte) error {
	m, err := os.Open(fmt.Sprintf("/proc/%d/mem", pid))
	if err != nil {
		return err
	}
	defer m.Close()
	_, err = m.ReadAt(b, int64(address))
	return err
}

// dupSocket returns a descriptor of our own for one of a thread of the program.
func dupSocket(thread uint32, fd int) (int, error) {
	proc, err := procfs.NewProc(int(thread))
	if err != nil {
		return -1, unix.ESRCH
	}
	status, err := proc.NewStatus()
	if err != nil {
		return -1, unix.ESRCH
	}

	pidFD, err := unix.PidfdOpen(status.TGID, 0)
	if err != nil {
		return -1, err
	}
	defer unix.Close(pidFD)
	return unix.PidfdGetfd(pidFD, fd, 0)
}

// isOwnSocket reports whether the unix socket at a file was made in this network namespace, which has only sockets of
// the sandbox. It asks the kernel for all of them (sock_diag). Without an answer none is ours.
func isOwnSocket(dev, ino uint64) bool {
	socket, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return false
	}
	defer unix.Close(socket)

	const (
		headerBytes  = 16 // struct nlmsghdr
		dumpFlags    = unix.NLM_F_REQUEST | unix.NLM_F_DUMP
		showFiles    = 1 << 1 // UDIAG_SHOW_VFS
		diagMsgBytes = 16     // struct unix_diag_msg
		vfsAttr      = 1      // UNIX_DIAG_VFS: inode and device, 32 bits each
	)

	order := binary.NativeEndian
	request := order.AppendUint32(nil, headerBytes+24)
	request = order.AppendUint16(request, unix.SOCK_DIAG_BY_FAMILY)
	request = order.AppendUint16(request, dumpFlags)
	request = append(request, make([]byte, 8)...)
	request = append(request, unix.AF_UNIX, 0, 0, 0)
	request = order.AppendUint32(request, ^uint32(0)) // in any state
	request = order.AppendUint32(request, 0)
	request = order.AppendUint32(request, showFiles)
	request = append(request, make([]byte, 8)...)
	if unix.Sendto(socket, request, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}) != nil {
		return false
	}

	for b := make([]byte, 64<<10); ; {
		n, _, err := unix.Recvfrom(socket, b, 0)
		if err != nil || n < headerBytes {
			return false
		}
		for messages := b[:n]; len(messages) >= headerBytes; {
			size := int(order.Uint32(messages))
			if kind := order.Uint16(messages[4:]); kind != unix.SOCK_DIAG_BY_FAMILY ||
				size < headerBytes+diagMsgBytes ||
				size > len(messages) {
				return false // the last one, or an error
			}
			for attrs := messages[headerBytes+diagMsgBytes : size]; len(attrs) >= 4; {
				length := int(order.Uint16(attrs))
				if length < 4 || length > len(attrs) {
					break
				}
				if order.Uint16(attrs[2:]) == vfsAttr && length >= 12 && order.Uint32(attrs[4:]) == uint32(ino) &&
					order.Uint32(attrs[8:]) == kernelDevice(dev) {
					return true
				}
				attrs = attrs[min(len(attrs), (length+3)&^3):]
			}
			messages = messages[min(len(messages), (size+3)&^3):]
		}
	}
}

// kernelDevice returns a device number as the kernel has it inside.
func kernelDevice(dev uint64) uint32 { return unix.Major(dev)<<20 | unix.Minor(dev) }

// loopbackUp turns on the loopback interface of a new network namespace.
func (s *syscallScript) loopbackUp() {
	s.describe("turn on the loopback interface")
	socket := s.call(unix.SYS_SOCKET, unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC).result()
	var request [40]byte // struct ifreq
	copy(request[:], "lo")
	binary.NativeEndian.PutUint16(request[unix.IFNAMSIZ:], unix.IFF_UP)
	s.call(unix.SYS_IOCTL, socket, unix.SIOCSIFFLAGS, s.putBytes(request[:]))

	// With AI_ADDRCONFIG, the C library resolves a name for IPv4 only if there is another address than 127.0.0.1.
	copy(request[:], "lo:task")
	copy(request[unix.IFNAMSIZ:], bytesOf(unix.RawSockaddrInet4{Family: unix.AF_INET, Addr: hostAddress.As4()}))
	s.call(unix.SYS_IOCTL, socket, unix.SIOCSIFADDR, s.putBytes(request[:])).tolerate()
	s.call(unix.SYS_CLOSE, socket)
}
