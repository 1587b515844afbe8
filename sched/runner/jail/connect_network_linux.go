package jail

import (
	"errors"
	"os"
	"strconv"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"dfs/net/procstat"
)

// callerCheckInterval is how often the connector looks at a caller that waits for the network.
const callerCheckInterval = 100 * time.Millisecond

// errRestart is the kernel's ERESTARTSYS: after the signal, the call is repeated or fails with EINTR, as the handler
// has asked. A thread without a pending signal would see the number itself.
const errRestart = unix.Errno(512)

// connectNetwork connects a socket that is no unix socket. If the socket is blocking, it waits in Go's poller, so that
// a slow connection takes no thread from other calls.
func (p *socketProxy) connectNetwork(notif *seccompNotif, socket int, address []byte) error {
	flags, err := unix.FcntlInt(uintptr(socket), unix.F_GETFL, 0)
	if err != nil {
		return err
	}

	// The program shares the flags of the socket, so they change only for a moment.
	withoutBlocking := func(fn func()) {
		unix.FcntlInt(uintptr(socket), unix.F_SETFL, flags|unix.O_NONBLOCK)
		fn()
		unix.FcntlInt(uintptr(socket), unix.F_SETFL, flags)
	}
	var result error
	tryConnect := func(uintptr) (isDone bool) { // a repeated call returns the outcome of the first
		withoutBlocking(func() { result = callWithAddress(unix.SYS_CONNECT, socket, address) })
		return result != unix.EINPROGRESS && result != unix.EALREADY
	}
	if tryConnect(0) || flags&unix.O_NONBLOCK != 0 {
		return result
	}

	fd, err := unix.FcntlInt(uintptr(socket), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return err
	}
	var file *os.File
	withoutBlocking(func() { file = os.NewFile(uintptr(fd), "socket") }) // the poller takes no blocking file
	defer file.Close()
	conn, err := file.SyscallConn()
	if err != nil {
		return err
	}

	<-p.threads
	defer func() { p.threads <- struct{}{} }()
	for start, timeout := time.Now(), sendTimeout(socket); timeout == 0 || time.Since(start) < timeout; {
		_ = file.SetWriteDeadline(time.Now().Add(callerCheckInterval)) // after an error, Write fails too
		if err := conn.Write(tryConnect); !errors.Is(err, os.ErrDeadlineExceeded) {
			return errors.Join(err, result)
		}
		if err := p.checkCaller(notif); err != nil {
			return err
		}
	}
	return unix.EINPROGRESS
}

// sendTimeout returns SO_SNDTIMEO, which also limits connect. The result is 0 if there is none.
func sendTimeout(socket int) time.Duration {
	timeout, err := unix.GetsockoptTimeval(socket, unix.SOL_SOCKET, unix.SO_SNDTIMEO)
	if err != nil {
		return 0
	}
	return time.Duration(timeout.Nano())
}

// checkCaller returns an error if the caller has gone or has a signal to handle. The kernel wakes it only for a fatal
// signal, but programs also end a slow connect by an alarm or by a handler for Ctrl-C.
func (p *socketProxy) checkCaller(notif *seccompNotif) error {
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(p.listener), unix.SECCOMP_IOCTL_NOTIF_ID_VALID,
		uintptr(unsafe.Pointer(&notif.id)))
	if errno == unix.ENOENT {
		return errno
	}

	status := procstat.ReadStatus(int(notif.pid))
	signals := func(field string) uint64 {
		set, _ := strconv.ParseUint(status.Field(field), 16, 64) // a thread that has ended has none
		return set
	}
	forThread := signals("SigPnd") &^ signals("SigBlk")
	forProcess := signals("ShdPnd") &^ signals("SigBlk")

	switch {
	case forThread != 0, forProcess != 0 && status.ID("Threads") == 1:
		return errRestart
	case forProcess != 0 && status.ID("Tgid") == notif.pid: // the kernel prefers the main thread, but not always
		return unix.EINTR
	}
	return nil
}
