package jail

import (
	"os"

	"golang.org/x/sys/unix"
)

// Deliberately missing are all calls for mounts, namespaces, modules, clocks, keys, tracing, io_uring, bpf, perf,
// userfaultfd and the memory of other processes. Kernels were attacked through them, and programs that compute do not
// need them.

// basicCalls are for memory, threads, time and open files.
var basicCalls = []uint32{
	unix.SYS_READ, unix.SYS_WRITE, unix.SYS_READV, unix.SYS_WRITEV, unix.SYS_PREAD64, unix.SYS_PWRITE64,
	unix.SYS_PREADV,
	unix.SYS_PWRITEV, unix.SYS_PREADV2, unix.SYS_PWRITEV2, unix.SYS_LSEEK, unix.SYS_CLOSE, unix.SYS_CLOSE_RANGE,
	unix.SYS_DUP, unix.SYS_DUP3, unix.SYS_PIPE2, unix.SYS_FCNTL, unix.SYS_PPOLL, unix.SYS_PSELECT6,
	unix.SYS_EPOLL_CREATE1, unix.SYS_EPOLL_CTL, unix.SYS_EPOLL_PWAIT, unix.SYS_EPOLL_PWAIT2, unix.SYS_EVENTFD2,
	unix.SYS_TIMERFD_CREATE, unix.SYS_TIMERFD_SETTIME, unix.SYS_TIMERFD_GETTIME, unix.SYS_SIGNALFD4,
	unix.SYS_MMAP, unix.SYS_MUNMAP, unix.SYS_MPROTECT, unix.SYS_MREMAP, unix.SYS_MADVISE, unix.SYS_BRK, unix.SYS_MSYNC,
	unix.SYS_MINCORE, unix.SYS_MLOCK, unix.SYS_MLOCK2, unix.SYS_MUNLOCK, unix.SYS_MEMBARRIER, unix.SYS_MEMFD_CREATE,
	unix.SYS_PKEY_ALLOC, unix.SYS_PKEY_FREE, unix.SYS_PKEY_MPROTECT,
	unix.SYS_FUTEX, unix.SYS_SET_ROBUST_LIST, unix.SYS_GET_ROBUST_LIST, unix.SYS_RSEQ, unix.SYS_SET_TID_ADDRESS,
	unix.SYS_SCHED_YIELD, unix.SYS_SCHED_GETAFFINITY, unix.SYS_SCHED_SETAFFINITY, unix.SYS_SCHED_GETPARAM,
	unix.SYS_SCHED_GETSCHEDULER,
	unix.SYS_SCHED_GET_PRIORITY_MAX, unix.SYS_SCHED_GET_PRIORITY_MIN, unix.SYS_GETCPU,
	unix.SYS_RT_SIGACTION, unix.SYS_RT_SIGPROCMASK, unix.SYS_RT_SIGRETURN, unix.SYS_RT_SIGPENDING,
	unix.SYS_RT_SIGSUSPEND,
	unix.SYS_RT_SIGTIMEDWAIT, unix.SYS_SIGALTSTACK, unix.SYS_RESTART_SYSCALL,
	unix.SYS_CLOCK_GETTIME, unix.SYS_CLOCK_GETRES, unix.SYS_CLOCK_NANOSLEEP, unix.SYS_NANOSLEEP, unix.SYS_GETTIMEOFDAY,
	unix.SYS_TIMER_CREATE, unix.SYS_TIMER_SETTIME, unix.SYS_TIMER_GETTIME, unix.SYS_TIMER_DELETE,
	unix.SYS_TIMER_GETOVERRUN,
	unix.SYS_SETITIMER, unix.SYS_GETITIMER, unix.SYS_TIMES, unix.SYS_GETRANDOM, unix.SYS_UNAME, unix.SYS_SYSINFO,
	unix.SYS_GETPID, unix.SYS_GETPPID, unix.SYS_GETTID, unix.SYS_GETUID, unix.SYS_GETEUID, unix.SYS_GETGID,
	unix.SYS_GETEGID,
	unix.SYS_GETRESUID, unix.SYS_GETRESGID, unix.SYS_GETGROUPS, unix.SYS_GETPGID, unix.SYS_GETSID, unix.SYS_GETPRIORITY,
	unix.SYS_GETRLIMIT, unix.SYS_GETRUSAGE, unix.SYS_CAPGET, unix.SYS_EXIT, unix.SYS_EXIT_GROUP,
}

// fileCalls have file names. The mounts and Landlock decide which files they can reach.
var fileCalls = []uint32{
	unix.SYS_OPENAT, unix.SYS_OPENAT2, unix.SYS_NEWFSTATAT, unix.SYS_FSTAT, unix.SYS_STATX, unix.SYS_STATFS,
	unix.SYS_FSTATFS,
	unix.SYS_FACCESSAT, unix.SYS_FACCESSAT2, unix.SYS_GETDENTS64, unix.SYS_GETCWD, unix.SYS_CHDIR, unix.SYS_FCHDIR,
	unix.SYS_MKDIRAT, unix.SYS_UNLINKAT, unix.SYS_RENAMEAT, unix.SYS_RENAMEAT2, unix.SYS_LINKAT, unix.SYS_SYMLINKAT,
	unix.SYS_READLINKAT,
	unix.SYS_TRUNCATE, unix.SYS_FTRUNCATE, unix.SYS_FALLOCATE, unix.SYS_FSYNC, unix.SYS_FDATASYNC,
	unix.SYS_SYNC_FILE_RANGE,
	unix.SYS_FCHMOD, unix.SYS_FCHMODAT, unix.SYS_FCHOWN, unix.SYS_FCHOWNAT, unix.SYS_UTIMENSAT, unix.SYS_UMASK,
	unix.SYS_FLOCK,
	unix.SYS_GETXATTR, unix.SYS_LGETXATTR, unix.SYS_FGETXATTR, unix.SYS_LISTXATTR, unix.SYS_LLISTXATTR,
	unix.SYS_FLISTXATTR,
	unix.SYS_SETXATTR, unix.SYS_LSETXATTR, unix.SYS_FSETXATTR, unix.SYS_REMOVEXATTR, unix.SYS_LREMOVEXATTR,
	unix.SYS_FREMOVEXATTR,
	unix.SYS_SENDFILE, unix.SYS_SPLICE, unix.SYS_TEE, unix.SYS_COPY_FILE_RANGE, unix.SYS_FADVISE64, unix.SYS_READAHEAD,
	unix.SYS_INOTIFY_INIT1, unix.SYS_INOTIFY_ADD_WATCH, unix.SYS_INOTIFY_RM_WATCH,
}

// processCalls start and control other processes. A sandbox only contains its own.
var processCalls = []uint32{
	unix.SYS_EXECVE, unix.SYS_EXECVEAT, unix.SYS_WAIT4, unix.SYS_WAITID, unix.SYS_KILL, unix.SYS_TKILL, unix.SYS_TGKILL,
	unix.SYS_RT_SIGQUEUEINFO, unix.SYS_RT_TGSIGQUEUEINFO, unix.SYS_PIDFD_OPEN, unix.SYS_PIDFD_SEND_SIGNAL,
	unix.SYS_SETPGID, unix.SYS_SETSID, unix.SYS_SETPRIORITY, unix.SYS_PRLIMIT64, unix.SYS_SETRLIMIT, unix.SYS_PRCTL,
	unix.SYS_SETUID, unix.SYS_SETGID, unix.SYS_SETREUID, unix.SYS_SETREGID, unix.SYS_SETRESUID, unix.SYS_SETRESGID,
	unix.SYS_SETGROUPS,
	unix.SYS_SCHED_SETPARAM, unix.SYS_SCHED_SETSCHEDULER, unix.SYS_SCHED_GETATTR, unix.SYS_IOPRIO_GET,
	unix.SYS_SHMGET, unix.SYS_SHMAT, unix.SYS_SHMDT, unix.SYS_SHMCTL, unix.SYS_SEMGET, unix.SYS_SEMOP,
	unix.SYS_SEMTIMEDOP, unix.SYS_SEMCTL,
	unix.SYS_MSGGET, unix.SYS_MSGSND, unix.SYS_MSGRCV, unix.SYS_MSGCTL,
}

// socketCalls use existing sockets.
var socketCalls = []uint32{
	unix.SYS_SENDTO, unix.SYS_RECVFROM, unix.SYS_SENDMSG, unix.SYS_RECVMSG, unix.SYS_SENDMMSG, unix.SYS_RECVMMSG,
	unix.SYS_SHUTDOWN,
	unix.SYS_GETSOCKNAME, unix.SYS_GETPEERNAME, unix.SYS_GETSOCKOPT, unix.SYS_SETSOCKOPT,
	unix.SYS_LISTEN, unix.SYS_ACCEPT, unix.SYS_ACCEPT4,
}

const namespaceFlags = unix.CLONE_NEWUSER | unix.CLONE_NEWNS | unix.CLONE_NEWPID | unix.CLONE_NEWNET |
	unix.CLONE_NEWIPC |
	unix.CLONE_NEWUTS | unix.CLONE_NEWCGROUP | unix.CLONE_NEWTIME

// threadsOnlyClone is clone without new namespaces.
var threadsOnlyClone = syscallRule{nr: unix.SYS_CLONE, mask: namespaceFlags, values: []uint32{0}}

// interpreterCalls are those of a worker: for the Go runtime and the files of a task. It can only send signals to
// itself, by which the runtime preempts its threads.
var interpreterCalls = func() []syscallRule {
	calls := allowAll(basicCalls, fileCalls, oldCalls)
	return append(calls, threadsOnlyClone, syscallRule{
		nr:     unix.SYS_TGKILL,
		mask:   ^uint32(0),
		values: []uint32{uint32(os.Getpid())},
	})
}()

// deviceFileTypes are the file types of devices.
var deviceFileTypes = []uint32{unix.S_IFBLK, unix.S_IFCHR}

var (
	networkFamilies = []uint32{unix.AF_INET, unix.AF_INET6, unix.AF_NETLINK}

	// connectedTypes are the types of unix sockets that reach nothing without connect. A datagram socket can send to
	// any name, even if it belongs to a pair.
	connectedTypes = []uint32{unix.SOCK_STREAM, unix.SOCK_SEQPACKET}
)

// sandboxCalls are for any program that computes.
func sandboxCalls(network bool) []syscallRule {
	return append(programCalls(),
		syscallRule{nr: unix.SYS_SOCKET, mask: ^uint32(0), values: networkFamilies, socketTypes: connectedTypes},
		syscallRule{nr: unix.SYS_SOCKETPAIR, mask: ^uint32(0), socketTypes: connectedTypes},
		syscallRule{nr: unix.SYS_CONNECT, viaConnector: true},
		syscallRule{nr: unix.SYS_BIND, viaConnector: network},
	)
}

// connectorlessCalls replace sandboxCalls(true) where the connector cannot work. The only unix sockets are pairs.
func connectorlessCalls() []syscallRule {
	return append(programCalls(),
		syscallRule{nr: unix.SYS_SOCKET, mask: ^uint32(0), values: networkFamilies},
		syscallRule{nr: unix.SYS_SOCKETPAIR, mask: ^uint32(0), socketTypes: connectedTypes},
		syscallRule{nr: unix.SYS_CONNECT},
		syscallRule{nr: unix.SYS_BIND},
	)
}

// programCalls are the calls of a program, except those that make a socket or give it an address.
func programCalls() []syscallRule {
	calls := allowAll(basicCalls, fileCalls, oldCalls, processCalls, oldProcessCalls, socketCalls)
	return append(append(calls, oldNodes...), threadsOnlyClone,
		syscallRule{nr: unix.SYS_MKNODAT, arg: 2, mask: unix.S_IFMT, values: deviceFileTypes, negated: true},
		// These two would type keys into the terminal of the reader.
		syscallRule{
			nr:      unix.SYS_IOCTL,
			arg:     1,
			mask:    ^uint32(0),
			values:  []uint32{unix.TIOCSTI, unix.TIOCLINUX},
			negated: true,
		},
	)
}

func allowAll(lists ...[]uint32) []syscallRule {
	var calls []syscallRule
	for _, list := range lists {
		for _, nr := range list {
			calls = append(calls, syscallRule{nr: nr})
		}
	}
	return calls
}
