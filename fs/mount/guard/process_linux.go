package guard

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/coherence"
	"dfs/fs/mount"
	"dfs/net/fault"
	"dfs/net/procstat"
)

// Descriptors of the guard process, after the usual three. The process uses these numbers and never makes an os.File of
// them, because the garbage collector closes the descriptor of an unreachable os.File.
const (
	pageFD   = 3 // the shared page
	lifeFD   = 4 // a socket; the daemon has the other end
	deviceFD = 5 // the mount's FUSE device
)

const (
	daemonOffset        = 8    // offset of the guardedDaemon in the page: JSON, followed by zeros
	cachedDirsOffset    = 8192 // offset of the mount.KernelCachedDirSet; the mount's path has at most 4096 bytes
	longNameFilesOffset = cachedDirsOffset + 8*mount.ListedDirsMax
	pageBytes           = longNameFilesOffset + 8*mount.LongNameFilesMax
	detachedArg         = "--detached"           // argument of the second of the two processes that a start needs
	processName         = "dfs-guard"            // shown by ps
	checkInterval       = 500 * time.Millisecond // longest time between two checks of the daemon
	// before an expiry, the first search for mounts inside the drive begins
	searchLead        = 200 * time.Millisecond
	idleCheckInterval = 2 * time.Second // checkInterval while the mount has no lease
	stuckTimeout      = 2 * time.Second // a killed daemon that still exists then cannot end by itself
)

// guardedDaemon is the description of the daemon and its mount, which the process reads from the page.
type guardedDaemon struct {
	PID int // of the daemon
	GuardedMount
}

// fuseConn is the mount's FUSE connection.
type fuseConn interface {
	ExpireNames() error // mount.ErrEnded if the connection has ended
	ExpireLongNames()
	Abort() error
	HasNestedMounts(within time.Duration) bool // another file system builds on the drive
}

// kernelFUSEConn is the connection of a real mount.
type kernelFUSEConn struct {
	mount.Device
	GuardedMount
	cachedDirs    *mount.KernelCachedDirSet
	longNameFiles *mount.LongNameFileSet
}

// ExpireNames also expires the names in the cached listings of open directories.
func (f kernelFUSEConn) ExpireNames() error {
	if err := f.Device.ExpireNames(); err != nil {
		return err
	}
	return f.Device.ExpireListings(f.cachedDirs)
}

// ExpireLongNames drops the attributes of the files with long names. That fails only if the connection has ended.
func (f kernelFUSEConn) ExpireLongNames() { _ = f.Device.ExpireLongNameFiles(f.longNameFiles) }

func (f kernelFUSEConn) Abort() error { return mount.Abort(f.Point, f.Number) }

// HasNestedMounts answers false if the search outlasts timeout, because the names would then expire too late.
func (f kernelFUSEConn) HasNestedMounts(timeout time.Duration) bool {
	found := make(chan bool, 1)
	go func() { found <- mount.NewNestedMountFinder(f.Point, f.Number).SearchThrottled().Any }() // ends with the search
	select {
	case nested := <-found:
		return nested
	case <-time.After(timeout):
		return false
	}
}

// Main runs the guard process. args are the arguments after the program's name. It returns when the daemon or the
// mount's connection has ended.
func Main(args []string) error {
	if len(args) == 0 || args[len(args)-1] != detachedArg {
		return fault.Wrap("guard", detach(args))
	}
	err := runGuard()
	if err != nil {
		_, _ = unix.Write(lifeFD, []byte(err.Error())) // the daemon logs it
	}
	return fault.Wrap("guard", err)
}

// detach starts the second process and does not wait for it. After the first one has ended, the second has no parent
// here.
func detach(args []string) error {
	files := []*os.File{os.NewFile(pageFD, "page"), os.NewFile(lifeFD, "life"), os.NewFile(deviceFD, "device")}
	program := append(append([]string{"/proc/self/exe"}, args...), detachedArg)
	return newCommand(context.Background(), program, files...).Start()
}

func runGuard() error {
	page, err := unix.Mmap(pageFD, 0, pageBytes, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return fmt.Errorf("map the shared page: %w", err)
	}

	var daemon guardedDaemon
	if err := json.Unmarshal(bytes.TrimRight(page[daemonOffset:cachedDirsOffset], "\x00"), &daemon); err != nil {
		return fmt.Errorf("read the shared page: %w", err)
	}

	_ = os.WriteFile("/proc/self/comm", []byte(processName), 0) // only for people who read ps
	// Stopping a service sends a signal to all its processes. The guard must end last.
	signal.Ignore(unix.SIGTERM, unix.SIGINT, unix.SIGHUP)
	if _, err := unix.Write(lifeFD, binary.NativeEndian.AppendUint32(nil, uint32(os.Getpid()))); err != nil {
		return fmt.Errorf("report to the daemon: %w", err)
	}

	return watchLease(leaseEndInPage(page), daemon, lifeFD,
		kernelFUSEConn{deviceFD, daemon.GuardedMount, cachedDirsInPage(page), longNameFilesInPage(page)})
}

// watchLease expires the mount's names whenever a lease is about to end, until the daemon or the connection has ended.
// It also expires them before it ends a connection, and after the daemon has ended. The kernel would go on answering
// names from its cache, and may refuse to expire them later.
func watchLease(leaseEnd *atomic.Int64, daemon guardedDaemon, lifeSocket int, conn fuseConn) error {
	// The daemon may not have noticed a new mount inside the drive. The last moment is too short for a search on a busy
	// machine, so a first one begins when a renewal is overdue.
	// The leases for which the two searches ran, and for which one found a mount.
	var earlySearchLease, lastSearchLease, nestedMountLease time.Duration
	var killedAt time.Duration          // when the daemon was first seen dying
	var filesExpiredLease time.Duration // the last lease after which ExpireLongNames ran
	for idle := false; ; {
		now, err := boottime()
		if err != nil {
			return err
		}

		expire := false
		wait := checkInterval
		if daemon.Names {
			end := time.Duration(leaseEnd.Load())
			expire, wait = coherence.NextGuardStep(now, end)
			if !expire && now < end && earlySearchLease != end {
				if wait <= searchLead {
					earlySearchLease = end
					if conn.HasNestedMounts(wait) {
						nestedMountLease = end
					}
					continue
				}
				wait -= searchLead
			}

			wait = min(wait, checkInterval)
			if !expire && now > end { // the daemon wakes this process for the next lease
				wait = checkInterval
				if idle {
					wait = idleCheckInterval
				}
			}

			if expire && nestedMountLease != end && lastSearchLease != end {
				lastSearchLease = end
				if conn.HasNestedMounts(coherence.GuardMargin / 3) {
					nestedMountLease = end
				}
			}
			expire = expire && nestedMountLease != end
		}

		// A killed daemon may be unable to end until its connection is aborted.
		if killedAt == 0 && isDying(daemon.PID) {
			killedAt = now
		}

		// A held mount must survive for the next daemon, so a dying daemon first gets time to end by itself.
		stuck := killedAt != 0 && (!daemon.Held || now-killedAt >= stuckTimeout)
		if daemon.Names && (expire || stuck) {
			if err := conn.ExpireNames(); errors.Is(err, mount.ErrEnded) {
				return nil
			} else if err != nil {
				return fmt.Errorf("expire names: %w", err)
			}
		}

		if end := time.Duration(leaseEnd.Load()); filesExpiredLease != end &&
			(stuck || coherence.MustDropMarks(now, end)) {
			filesExpiredLease = end
			conn.ExpireLongNames()
		}
		if stuck {
			_ = conn.Abort() // if this is not permitted, the users of the mount must end the connection
		}

		woken, ended, err := awaitSocket(lifeSocket, wait)
		if err != nil {
			return err
		}
		idle = !woken
		if ended {
			// A held mount lives on, and so must the mounts inside it. Without a lease no name is cached for long.
			if daemon.Names &&
				(!daemon.Held || (leaseEnd.Load() != 0 && !conn.HasNestedMounts(coherence.GuardMargin))) {
				_ = conn.ExpireNames() // nobody is left to get an error
			}
			conn.ExpireLongNames()
			return nil
		}
	}
}

// isDying reports whether a process was killed or has ended, but still exists. One of its threads waits in the kernel
// for a lock, and the holder of that lock may wait for the process. Until then its files stay open, and no other
// process notices its end.
func isDying(pid int) bool {
	stat, err := procstat.Read(pid)
	if err != nil {
		return false
	}
	return stat.State == procstat.Zombie || stat.Pending&(1<<(unix.SIGKILL-1)) != 0
}

func boottime() (time.Duration, error) {
	var ts unix.Timespec
	err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts)
	return time.Duration(ts.Nano()), err
}

// awaitSocket waits for at most d, until the other end of a socket sends a byte or is closed. Every other result of
// poll(2) is an error, because it says nothing about the other end.
func awaitSocket(socket int, d time.Duration) (woken, ended bool, err error) {
	ts := unix.NsecToTimespec(int64(d))
	fds := []unix.PollFd{{Fd: int32(socket), Events: unix.POLLIN}}
	_, err = unix.Ppoll(fds, &ts, nil)
	switch events := fds[0].Revents; {
	case err == unix.EINTR:
		return false, false, nil
	case err != nil:
		return false, false, fmt.Errorf("wait for the end of the daemon: %w", err)
	case events == unix.POLLIN:
		_, _, _ = unix.Recvfrom(socket, make([]byte, 256), unix.MSG_DONTWAIT) // the next poll reports any trouble
		return true, false, nil
	case events == 0 || events&unix.POLLHUP != 0:
		return false, events != 0, nil
	default:
		return false, false, fmt.Errorf("the socket to the daemon is broken: poll reports %#x", events)
	}
}
