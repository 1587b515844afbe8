package jail

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os/signal"
	"path"
	"slices"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"dfs/net/procstat"
)

// A program may use sockets among its own processes. But the name of a unix socket is a file, so a service outside the
// sandbox could listen in a directory that the program sees. The kernel has no rule that forbids connecting to such a
// socket. So a process in the sandbox, the connector, carries out every connect call for the program. It gets the call
// from the seccomp filter, takes the socket and a copy of the address, and connects only to sockets that were made
// inside the sandbox. In the machine's network, it also carries out every bind call. Like process 1, it keeps its
// capabilities and is outside the program's Landlock domain, so the program can neither trace it nor open its files.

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

const (
	pendingCallsMax  = 4096 // calls that the connector has taken; the others wait
	connectorThreads = 8    // calls that use a thread at once; one that waits for the network needs none
)

// socketProxy carries out the connect and bind calls of a sandbox.
type socketProxy struct {
	listener      int
	sharedNetwork bool          // the machine's network, whose abstract names and sock_diag are not the sandbox's own
	scratchDev    uint64        // device of the scratch file system: every socket there was made inside
	threads       chan struct{} // semaphore for connectorThreads
}

// serveConnects is the main function of the connector. It answers the filter until the sandbox ends.
func serveConnects(sharedNetwork bool) int {
	unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0)
	signal.Ignore(unix.SIGINT, unix.SIGQUIT, unix.SIGHUP, unix.SIGTERM) // they are meant for the program
	calls := mapPendingCalls()
	listener, err := awaitListener()
	var info unix.Stat_t
	if err != nil || unix.Stat("/", &info) != nil { // no bind can cover the root
		return 1
	}

	proxy := &socketProxy{
		listener:      listener,
		sharedNetwork: sharedNetwork,
		scratchDev:    info.Dev,
		threads:       make(chan struct{}, connectorThreads),
	}
	freeSlots := make(chan *seccompNotif, len(calls))
	answer := func(notif *seccompNotif) {
		proxy.answer(notif)
		freeSlots <- notif
	}
	for i := range calls {
		freeSlots <- &calls[i]
	}
	if first := readFirstCall(); first.pid != 0 {
		notif := <-freeSlots
		*notif = first
		go answer(notif)
	}

	for {
		notif := <-freeSlots
		*notif = seccompNotif{}
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_RECV,
			uintptr(unsafe.Pointer(notif)))
		switch errno {
		case 0:
			go answer(notif)
		case unix.EINTR, unix.ENOENT: // the caller was killed before the call was read
			freeSlots <- notif
		default:
			return 1
		}
	}
}

// answer carries out a call, and sends its result to the caller.
func (p *socketProxy) answer(notif *seccompNotif) {
	p.threads <- struct{}{}
	defer func() { <-p.threads }()

	response := seccompResponse{id: notif.id}
	if err := p.serve(notif); err != nil {
		errno := unix.EACCES
		errors.As(err, &errno)
		response.errno = -int32(errno)
	}
	unix.Syscall(unix.SYS_IOCTL, uintptr(p.listener), unix.SECCOMP_IOCTL_NOTIF_SEND,
		uintptr(unsafe.Pointer(&response))) // an error: the caller has gone
}

const (
	addressMax  = 128 // bytes of the longest address
	familyBytes = 2   // bytes of an address before the name
)

// serve does what the caller asked for.
func (p *socketProxy) serve(notif *seccompNotif) error {
	size := uint32(notif.arguments[2])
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

	switch {
	case domain == unix.AF_UNIX:
		return p.serveUnix(notif, socket, address)
	case notif.nr == unix.SYS_BIND:
		return callWithAddress(unix.SYS_BIND, socket, address)
	}
	return p.connectNetwork(notif, socket, address)
}

// serveUnix is serve for a unix socket.
func (p *socketProxy) serveUnix(notif *seccompNotif, socket int, address []byte) error {
	if len(address) < familyBytes || binary.NativeEndian.Uint16(address) != unix.AF_UNIX {
		return unix.EINVAL
	}

	name, _, _ := strings.Cut(string(address[familyBytes:]), "\x00")
	switch isAbstract := name == ""; {
	case isAbstract && p.sharedNetwork:
		return unix.EACCES
	case isAbstract:
		return callWithAddress(uintptr(notif.nr), socket, address)
	case notif.nr == unix.SYS_BIND:
		return p.bindInScratch(notif.pid, socket, name, address)
	}

	file, err := p.openOwnSocket(notif.pid, name)
	if err != nil {
		return err
	}
	defer unix.Close(file)
	address = fmt.Appendf(slices.Clip(address[:familyBytes]), "/proc/self/fd/%d\x00", file)
	return callWithAddress(unix.SYS_CONNECT, socket, address)
}

// callWithAddress makes a connect or bind call.
func callWithAddress(nr uintptr, socket int, address []byte) error {
	_, _, errno := unix.Syscall(nr, uintptr(socket), uintptr(unsafe.Pointer(unsafe.SliceData(address))),
		uintptr(len(address)))
	if errno != 0 {
		return errno
	}
	return nil
}

// pathOfThread returns the connector's path for the file that a thread of the program calls name.
func pathOfThread(thread uint32, name string) string {
	if path.IsAbs(name) {
		return name
	}
	return procstat.Path(thread, "cwd") + "/" + name
}

// openOwnSocket opens the socket that a thread calls name. The error is unix.EACCES if it may have been made outside.
func (p *socketProxy) openOwnSocket(thread uint32, name string) (int, error) {
	file, err := unix.Open(pathOfThread(thread, name), unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}

	var info unix.Stat_t
	err = unix.Fstat(file, &info)
	if err == nil && info.Dev != p.scratchDev && (p.sharedNetwork || !isOwnSocket(info.Dev, info.Ino)) {
		err = unix.EACCES
	}
	if err != nil {
		unix.Close(file)
	}
	return file, err
}

// readMemory reads memory of a thread of the program. Unlike /proc/PID/mem, that also works if it is not dumpable.
func readMemory(thread uint32, address uint64, b []byte) error {
	local := unix.Iovec{Base: unsafe.SliceData(b)}
	local.SetLen(len(b))
	remote := unix.RemoteIovec{Base: uintptr(address), Len: len(b)}

	n, err := unix.ProcessVMReadv(int(thread), []unix.Iovec{local}, []unix.RemoteIovec{remote}, 0)
	if err == nil && n < len(b) {
		return unix.EFAULT
	}
	return err
}

// dupSocket returns a descriptor of our own for one of a thread of the program.
func dupSocket(thread uint32, fd int) (int, error) {
	const pidfdThread = unix.O_EXCL // PIDFD_THREAD, since Linux 6.9
	pidFD, err := unix.PidfdOpen(int(thread), pidfdThread)
	if err == unix.EINVAL {
		pidFD, err = unix.PidfdOpen(int(procstat.ReadStatus(int(thread)).ID("Tgid")), 0)
	}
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
