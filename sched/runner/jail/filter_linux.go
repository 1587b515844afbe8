package jail

import (
	"cmp"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"unsafe"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"dfs/net/fault"
)

// syscallRule is an allowed system call. With a mask, the masked argument must be one of values, or if negated, none of
// them.
type syscallRule struct {
	nr           uint32
	arg          uint32
	mask         uint32
	values       []uint32
	negated      bool
	socketTypes  []uint32 // for AF_UNIX, the next argument must be one of them
	viaConnector bool     // the connector decides: see serveConnects
}

// isUnconditional reports whether the call is allowed with any arguments.
func (r syscallRule) isUnconditional() bool { return r.mask == 0 && !r.viaConnector }

// syscallRange is a half-open range of numbers of calls.
type syscallRange struct{ from, to uint32 }

// joinRanges joins the unconditional calls that have consecutive numbers. The kernel compiles the filter anew for each
// sandbox and tries it with every number, so a shorter filter saves time for each command.
func joinRanges(calls []syscallRule) (ranges []syscallRange) {
	var numbers []uint32
	for _, c := range calls {
		if c.isUnconditional() {
			numbers = append(numbers, c.nr)
		}
	}
	slices.Sort(numbers)
	for _, nr := range numbers {
		if last := len(ranges) - 1; last >= 0 && nr <= ranges[last].to {
			ranges[last].to = nr + 1
		} else {
			ranges = append(ranges, syscallRange{nr, nr + 1})
		}
	}
	return ranges
}

const socketTypeMask = 0xf // of their types, without flags

// Offsets in struct seccomp_data.
const (
	offsetNr   = 0
	offsetArch = 4
	offsetArgs = 16
)

// firstUnknownCall is the first call that is newer than the lists. Programs take ENOSYS as "use the older one".
const firstUnknownCall = 440

// assembleFilter returns the filter for the kernel. Allowed calls pass, and others fail with EPERM. A call of a foreign
// architecture ends the process, because its number has another meaning.
func assembleFilter(arch uint32, calls []syscallRule) ([]bpf.RawInstruction, error) {
	returnErrno := func(errno unix.Errno) bpf.Instruction {
		return bpf.RetConstant{Val: unix.SECCOMP_RET_ERRNO | uint32(errno)}
	}

	allow := bpf.RetConstant{Val: unix.SECCOMP_RET_ALLOW}
	program := []bpf.Instruction{
		bpf.LoadAbsolute{Off: offsetArch, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: arch, SkipTrue: 1},
		bpf.RetConstant{Val: unix.SECCOMP_RET_KILL_PROCESS},
		bpf.LoadAbsolute{Off: offsetNr, Size: 4},
	}

	for _, r := range joinRanges(calls) {
		program = append(program, bpf.JumpIf{Cond: bpf.JumpLessThan, Val: r.from, SkipTrue: 2},
			bpf.JumpIf{Cond: bpf.JumpGreaterOrEqual, Val: r.to, SkipTrue: 1}, allow)
	}

	for _, c := range calls {
		if c.isUnconditional() {
			continue
		}
		if c.viaConnector {
			program = append(program, bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: c.nr, SkipTrue: 1},
				bpf.RetConstant{Val: unix.SECCOMP_RET_USER_NOTIF})
			continue
		}

		onMatch := bpf.Instruction(allow)
		onMismatch := returnErrno(unix.EPERM)
		if c.negated {
			onMatch, onMismatch = onMismatch, onMatch
		}

		check := []bpf.Instruction{
			bpf.LoadAbsolute{Off: offsetArgs + 8*c.arg, Size: 4}, // the lower half, on little-endian machines
			bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: c.mask},
		}
		for _, v := range c.values {
			check = append(check, bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: v, SkipTrue: 1}, onMatch)
		}

		if len(c.socketTypes) > 0 {
			unixSocket := []bpf.Instruction{
				bpf.LoadAbsolute{Off: offsetArgs + 8*(c.arg+1), Size: 4},
				bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: socketTypeMask},
			}
			for _, v := range c.socketTypes {
				unixSocket = append(unixSocket, bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: v, SkipTrue: 1}, onMatch)
			}
			check = append(check, bpf.JumpIf{
				Cond:     bpf.JumpNotEqual,
				Val:      unix.AF_UNIX,
				SkipTrue: uint8(len(unixSocket)),
			})
			check = append(check, unixSocket...)
		}

		check = append(check, onMismatch)
		program = append(program, bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: c.nr, SkipTrue: uint8(len(check))})
		program = append(program, check...)
	}

	program = append(program,
		// the filter cannot read its flags, which are in memory; clone does the same
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.SYS_CLONE3, SkipFalse: 1},
		returnErrno(unix.ENOSYS),
		bpf.JumpIf{Cond: bpf.JumpGreaterOrEqual, Val: firstUnknownCall, SkipFalse: 1},
		returnErrno(unix.ENOSYS),
		returnErrno(unix.EPERM),
	)
	return bpf.Assemble(program)
}

// kernelFilter calls assembleFilter for this machine, and returns the result in the kernel's form.
func kernelFilter(calls []syscallRule) ([]unix.SockFilter, error) {
	arch, ok := map[string]uint32{"amd64": unix.AUDIT_ARCH_X86_64, "arm64": unix.AUDIT_ARCH_AARCH64}[runtime.GOARCH]
	if !ok {
		return nil, fault.New("jail seccomp", fault.Unsupported, "no list of system calls for %s", runtime.GOARCH)
	}

	raw, err := assembleFilter(arch, calls)
	filter := make([]unix.SockFilter, len(raw))
	for i, in := range raw {
		filter[i] = unix.SockFilter{Code: in.Op, Jt: in.Jt, Jf: in.Jf, K: in.K}
	}
	return filter, err
}

// installFilter allows only these calls to this process and its children, for good.
func installFilter(calls []syscallRule) error {
	filter, err := kernelFilter(calls)
	if err != nil {
		return err
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}

	fprog := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	thread, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_TSYNC,
		uintptr(unsafe.Pointer(&fprog)))
	switch {
	case errno != 0:
		return errno
	case thread != 0:
		return fault.New("jail seccomp", fault.Busy, "thread %d has a filter of its own", thread)
	}
	return nil
}

// sandboxFilters has the filters of programs, by Spec.Network.
var sandboxFilters = map[bool]func() ([]unix.SockFilter, error){
	false: sync.OnceValues(func() ([]unix.SockFilter, error) { return kernelFilter(sandboxCalls(false)) }),
	true:  sync.OnceValues(func() ([]unix.SockFilter, error) { return kernelFilter(sandboxCalls(true)) }),
}

var connectorlessFilter = sync.OnceValues(func() ([]unix.SockFilter, error) {
	return kernelFilter(connectorlessCalls())
})

// filterSyscalls restricts the calls of the program, and opens the descriptor that gets the calls for the connector.
func (s *syscallScript) filterSyscalls(connector *connectProxyLauncher) {
	filter, err := sandboxFilters[connector.sharedNetwork]()
	fallback, fallbackErr := connectorlessFilter()
	if err := cmp.Or(err, fallbackErr); err != nil {
		s.nextStepError = func(unix.Errno) error { return fmt.Errorf("filter system calls: %w", err) }
		s.fail(unix.ENOSYS)
		return
	}

	s.describe("filter system calls")
	var probes []syscallStepHandle
	if connector.sharedNetwork {
		probes = connector.addProbeSteps(s)
	}

	install := func(fprog syscallDataOffset, flags int) syscallStepHandle {
		return s.call(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, fprog)
	}
	fprog := s.putFilter(filter)
	killableInstall := install(fprog, unix.SECCOMP_FILTER_FLAG_NEW_LISTENER|unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV)
	// Before Linux 5.19, a signal to the caller can repeat the call.
	plainInstall := install(fprog, unix.SECCOMP_FILTER_FLAG_NEW_LISTENER)

	if connector.sharedNetwork { // the network must work also without a connector
		for _, probe := range probes {
			probe.onFailureJumpHere()
		}
		install(s.putFilter(fallback), 0)
	}
	killableInstall.tolerate(unix.EINVAL).onSuccessJumpHere()
	plainInstall.onSuccessJumpHere()
}

// putFilter adds a filter to the data.
func (s *syscallScript) putFilter(filter []unix.SockFilter) syscallDataOffset {
	fprog := s.putBytes(bytesOf(uint64(len(filter)), 0)) // struct sock_fprog, on little-endian machines
	s.setPointer(fprog+8, uintptr(s.putBytes(bytesOf(filter...))))
	return fprog
}
