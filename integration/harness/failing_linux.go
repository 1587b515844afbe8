package harness

import (
	"bytes"
	"fmt"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// failingCalls lists the system calls that can meet an error. All but openat name their file by a descriptor.
var failingCalls = map[syscall.Errno][]uint32{
	syscall.EACCES: {unix.SYS_OPENAT},
	syscall.EMFILE: {unix.SYS_OPENAT},
	syscall.ENOSPC: {unix.SYS_PWRITE64, unix.SYS_PWRITEV, unix.SYS_FALLOCATE, unix.SYS_FTRUNCATE, unix.SYS_FSYNC,
		unix.SYS_FDATASYNC},
	syscall.ENOMEM: {unix.SYS_MMAP, unix.SYS_OPENAT},
	syscall.EIO:    {unix.SYS_READ, unix.SYS_PREAD64},
}

// SyscallFaults makes system calls of a peer's processes fail for some files.
type SyscallFaults struct {
	errno syscall.Errno
	match func(path string) bool
	delay time.Duration // not 0: the calls do not fail, but begin after this delay
	skip  atomic.Int64
	hits  atomic.Int64
}

// Hits returns how many calls have failed.
func (f *SyscallFaults) Hits() int { return int(f.hits.Load()) }

// UpFailing is Up on a machine where the calls that can meet errno do so for every path that matches, except for the
// first skip of these calls. That lasts as long as the processes of this start. A seccomp filter passes their calls to
// the test, which answers them.
func (p *Peer) UpFailing(errno syscall.Errno, skip int, match func(path string) bool) *SyscallFaults {
	p.cluster.t.Helper()
	f := &SyscallFaults{errno: errno, match: match}
	f.skip.Store(int64(skip))
	p.upWith(f, failingCalls[errno])
	return f
}

// UpDelaying is Up on a machine where each write or sync of a path that matches begins only after a delay. A kill
// meanwhile loses that write.
func (p *Peer) UpDelaying(delay time.Duration, match func(path string) bool) {
	p.cluster.t.Helper()
	p.upWith(&SyscallFaults{match: match, delay: delay}, failingCalls[syscall.ENOSPC])
}

// UpDelayingSyncs is Up on a machine where each sync begins only after a delay.
func (p *Peer) UpDelayingSyncs(delay time.Duration) {
	p.cluster.t.Helper()
	everyPath := func(string) bool { return true }
	p.upWith(&SyscallFaults{match: everyPath, delay: delay}, []uint32{unix.SYS_FSYNC, unix.SYS_FDATASYNC})
}

func (p *Peer) upWith(f *SyscallFaults, calls []uint32) {
	p.cluster.t.Helper()
	done := make(chan error, 1)
	go func() {
		defer close(done)
		runtime.LockOSThread() // never unlocked, so the thread and its filter end with the goroutine
		listener, err := installNotifyFilter(calls)
		if err != nil {
			done <- err
			return
		}
		go f.answerCalls(listener)
		p.Up()
	}()
	if err := <-done; err != nil {
		SkipOrFail(p.cluster.t, "seccomp cannot pass system calls to the test: "+err.Error())
	}
}

// installNotifyFilter installs a filter on this thread, and returns the descriptor that receives the given calls.
func installNotifyFilter(calls []uint32) (int, error) {
	const load, equal, ret = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ, unix.BPF_RET
	const fourthArgument = 16 + 3*8
	allow := unix.SockFilter{Code: ret, K: unix.SECCOMP_RET_ALLOW}
	notify := unix.SockFilter{Code: ret, K: unix.SECCOMP_RET_USER_NOTIF}

	filter := []unix.SockFilter{{Code: load}}
	for _, call := range calls {
		action := []unix.SockFilter{notify}
		if call == unix.SYS_MMAP { // only for files: Go's runtime maps memory while the test cannot answer
			action = []unix.SockFilter{
				{Code: load, K: fourthArgument},
				{Code: unix.BPF_JMP | unix.BPF_JSET, K: unix.MAP_SHARED, Jf: 1},
				notify,
				allow,
			}
		}
		filter = append(append(filter, unix.SockFilter{Code: equal, K: call, Jf: uint8(len(action))}), action...)
	}
	filter = append(filter, allow)

	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_NEW_LISTENER,
		uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return -1, errno
	}
	return int(fd), nil
}

// seccompNotif is the kernel's struct seccomp_notif.
type seccompNotif struct {
	id         uint64
	pid, flags uint32
	call, arch uint32
	_          uint64
	args       [6]uint64
}

// seccompResponse is the kernel's struct seccomp_notif_resp.
type seccompResponse struct {
	id    uint64
	_     int64
	errno int32
	flags uint32
}

// answerCalls answers calls until no process has the filter any more.
func (f *SyscallFaults) answerCalls(listener int) {
	defer unix.Close(listener)
	var delayed sync.WaitGroup
	defer delayed.Wait()

	for {
		ready := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		if _, err := unix.Poll(ready, -1); err != nil {
			continue // a signal
		}
		if ready[0].Revents&unix.POLLIN == 0 {
			if ready[0].Revents&unix.POLLHUP != 0 {
				return
			}
			continue
		}

		var request seccompNotif
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_RECV,
			uintptr(unsafe.Pointer(&request)))
		if errno != 0 {
			continue // a signal has interrupted the call
		}

		response := seccompResponse{id: request.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
		send := func() {
			unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_SEND,
				uintptr(unsafe.Pointer(&response)))
		}

		if f.match(request.path()) && f.skip.Add(-1) < 0 {
			if f.delay > 0 {
				delayed.Go(func() {
					<-time.After(f.delay)
					send()
				})
				continue
			}
			response.errno = -int32(f.errno)
			response.flags = 0
			f.hits.Add(1)
		}
		send()
	}
}

// path returns the file of a call, or "" if its process is gone.
func (n *seccompNotif) path() string {
	fd := n.args[0]
	switch n.call {
	case unix.SYS_MMAP:
		fd = n.args[4]
	case unix.SYS_OPENAT:
		memory, err := os.Open(fmt.Sprintf("/proc/%d/mem", n.pid))
		if err != nil {
			return ""
		}
		defer memory.Close()
		b := make([]byte, 512)
		memory.ReadAt(b, int64(n.args[1])) // may end early, with the mapping
		name, _, _ := bytes.Cut(b, []byte{0})
		return string(name)
	}
	path, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", n.pid, int32(fd)))
	return path
}

// IsRunning reports whether the peer's `dfsd up` has not ended.
func (p *Peer) IsRunning() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-p.ended:
		return false
	default:
		return true
	}
}
