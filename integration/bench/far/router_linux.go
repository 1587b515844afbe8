package main

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	machinesMax = 64
	packetMax   = 65000 // bytes of the largest packet: few large ones cost little processor time
	queueMax    = 1 << 14
)

// router passes packets between the machines. Packets to one machine arrive in the order in which they were sent.
type router struct {
	delay time.Duration // for each packet

	mu    sync.Mutex
	ports map[byte]chan packet // by the last byte of the machine's address
}

type packet struct {
	due   time.Duration // on the monotonic clock
	bytes []byte
}

func newRouter(delay time.Duration) *router {
	return &router{delay: delay, ports: map[byte]chan packet{}}
}

// address returns the address of machine i.
func address(i int) string { return fmt.Sprintf("10.9.0.%d", i) }

// attachMachine moves the current thread to a new network namespace, which becomes machine i of the router's network.
// Processes that the thread starts are on that machine. The router serves it until this process ends.
func (r *router) attachMachine(i int) error {
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("create a network namespace: %w", err)
	}

	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open /dev/net/tun: %w", err)
	}
	device, err := unix.NewIfreq("eth0")
	if err != nil {
		return err
	}
	device.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, device); err != nil {
		return fmt.Errorf("create a tun device: %w", err)
	}

	for _, args := range [][]string{
		{"link", "set", "lo", "up"},
		{"addr", "add", address(i) + "/24", "dev", "eth0"},
		{"link", "set", "eth0", "mtu", fmt.Sprint(packetMax), "txqueuelen", "10000", "up"},
	} {
		if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
			return fmt.Errorf("ip %v: %w: %s", args, err, out)
		}
	}

	port := make(chan packet, queueMax)
	r.mu.Lock()
	r.ports[byte(i)] = port
	r.mu.Unlock()
	go r.receive(fd)
	go deliver(fd, port)
	return nil
}

// receive takes packets from a machine and queues them for their destinations. A full queue drops them, as a switch
// does.
func (r *router) receive(fd int) {
	usePreciseTimers()
	buf := make([]byte, packetMax)
	for {
		n, err := unix.Read(fd, buf)
		if err == unix.EINTR {
			continue
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, "far: a machine has lost its network:", err)
			return
		}

		const version4, destination = 4, 16 // offset of the address in the header
		if n < destination+4 || buf[0]>>4 != version4 {
			continue
		}

		r.mu.Lock()
		port := r.ports[buf[destination+3]]
		r.mu.Unlock()
		select {
		case port <- packet{monotonic() + r.delay, append([]byte(nil), buf[:n]...)}:
		default: // no such machine, or a full queue
		}
	}
}

// deliver writes packets to a machine when they are due.
func deliver(fd int, port <-chan packet) {
	usePreciseTimers()
	for p := range port {
		for wait := p.due - monotonic(); wait > 0; wait = p.due - monotonic() { // signals interrupt the sleep
			ts := unix.NsecToTimespec(int64(wait))
			_ = unix.Nanosleep(&ts, nil)
		}
		_, _ = unix.Write(fd, p.bytes) // the machine may be gone
	}
}

// usePreciseTimers gives the goroutine a thread of its own that the kernel wakes at the right time, also on a busy
// machine. Go's timers may be a millisecond late.
func usePreciseTimers() {
	runtime.LockOSThread()
	_ = unix.Setpriority(unix.PRIO_PROCESS, 0, -20) // of this thread only
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0)
}

func monotonic() time.Duration {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts) // cannot fail
	return time.Duration(ts.Nano())
}
