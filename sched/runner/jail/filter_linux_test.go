package jail

import (
	"encoding/binary"
	"testing"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// The test runs the filter in a virtual machine that reads big-endian words, so runFilter passes them in that form.
func TestSeccompFilterBlocksDangerousCalls(t *testing.T) {
	const arch = unix.AUDIT_ARCH_X86_64
	for _, tc := range []struct {
		network bool
		arch    uint32
		nr      int
		args    [3]uint64
		want    uint32
	}{
		{false, arch, unix.SYS_READ, [3]uint64{}, verdictAllow},
		{false, arch + 1, unix.SYS_READ, [3]uint64{}, unix.SECCOMP_RET_KILL_PROCESS},
		{false, arch, unix.SYS_MOUNT, [3]uint64{}, verdictEPERM},
		{false, arch, unix.SYS_PTRACE, [3]uint64{}, verdictEPERM},
		{false, arch, unix.SYS_UNSHARE, [3]uint64{}, verdictEPERM},
		{false, arch, unix.SYS_BPF, [3]uint64{}, verdictEPERM},
		{false, arch, unix.SYS_IO_URING_SETUP, [3]uint64{}, verdictEPERM},
		{false, arch, unix.SYS_CLONE, [3]uint64{unix.CLONE_VM | unix.CLONE_THREAD}, verdictAllow},
		{false, arch, unix.SYS_CLONE, [3]uint64{unix.CLONE_VM | unix.CLONE_NEWUSER}, verdictEPERM},
		{false, arch, unix.SYS_CLONE3, [3]uint64{}, verdictENOSYS},
		{false, arch, 1000, [3]uint64{}, verdictENOSYS},
		{false, arch, unix.SYS_SOCKET, [3]uint64{unix.AF_INET}, verdictAllow}, // in a network of its own
		{false, arch, unix.SYS_SOCKET, [3]uint64{unix.AF_UNIX, unix.SOCK_STREAM | unix.SOCK_CLOEXEC}, verdictAllow},
		{false, arch, unix.SYS_SOCKET, [3]uint64{unix.AF_UNIX, unix.SOCK_DGRAM}, verdictEPERM},
		{false, arch, unix.SYS_SOCKET, [3]uint64{unix.AF_PACKET}, verdictEPERM},
		{false, arch, unix.SYS_CONNECT, [3]uint64{}, unix.SECCOMP_RET_USER_NOTIF},
		{true, arch, unix.SYS_CONNECT, [3]uint64{}, unix.SECCOMP_RET_USER_NOTIF},
		{true, arch, unix.SYS_BIND, [3]uint64{}, unix.SECCOMP_RET_USER_NOTIF},
		{true, arch, unix.SYS_SOCKET, [3]uint64{unix.AF_INET}, verdictAllow},
		{true, arch, unix.SYS_SOCKET, [3]uint64{unix.AF_UNIX, unix.SOCK_STREAM}, verdictAllow},
		{true, arch, unix.SYS_SOCKET, [3]uint64{unix.AF_UNIX, unix.SOCK_DGRAM}, verdictEPERM},
		{true, arch, unix.SYS_SOCKET, [3]uint64{unix.AF_PACKET}, verdictEPERM},
		{false, arch, unix.SYS_SOCKETPAIR, [3]uint64{unix.AF_UNIX, unix.SOCK_STREAM}, verdictAllow},
		{false, arch, unix.SYS_SOCKETPAIR, [3]uint64{unix.AF_UNIX, unix.SOCK_DGRAM}, verdictEPERM},
		{true, arch, unix.SYS_SOCKETPAIR, [3]uint64{unix.AF_UNIX, unix.SOCK_RAW}, verdictEPERM},
		{false, arch, unix.SYS_IOCTL, [3]uint64{0, unix.TIOCGWINSZ}, verdictAllow},
		{false, arch, unix.SYS_IOCTL, [3]uint64{0, unix.TIOCSTI}, verdictEPERM},
		{false, arch, unix.SYS_IOCTL, [3]uint64{0, 1<<32 | unix.TIOCSTI}, verdictEPERM},
	} {
		raw, err := assembleFilter(arch, sandboxCalls(tc.network))
		if err != nil {
			t.Fatal(err)
		}
		if got := runFilter(t, raw, tc.arch, tc.nr, tc.args); got != tc.want {
			t.Errorf("call %d%v, network %v: %#x, want %#x", tc.nr, tc.args, tc.network, got, tc.want)
		}
	}
}

// Joining calls into ranges allows no call that is not listed, and none without the check of its arguments.
func TestSeccompFilterMatchesRulesForEverySyscall(t *testing.T) {
	const arch = unix.AUDIT_ARCH_X86_64
	for _, calls := range [][]syscallRule{sandboxCalls(false), sandboxCalls(true), connectorlessCalls(),
		interpreterCalls} {
		raw, err := assembleFilter(arch, calls)
		if err != nil {
			t.Fatal(err)
		}

		want := map[int]uint32{unix.SYS_CLONE3: verdictENOSYS}
		args := map[int][3]uint64{}
		for _, rule := range calls {
			nr := int(rule.nr)
			if _, seen := want[nr]; seen && !rule.isUnconditional() {
				t.Errorf("call %d is listed twice", nr)
			}
			var forbidden [3]uint64
			forbidden[rule.arg] = uint64(rule.mask)
			switch {
			case rule.viaConnector:
				want[nr] = unix.SECCOMP_RET_USER_NOTIF
			case rule.mask == 0:
				want[nr] = verdictAllow
			case rule.negated:
				forbidden[rule.arg] = uint64(rule.values[0])
				fallthrough
			default:
				want[nr] = verdictEPERM
				args[nr] = forbidden
			}
		}

		for nr := range 2 * firstUnknownCall {
			verdict, listed := want[nr]
			if !listed {
				verdict = verdictEPERM
				if nr >= firstUnknownCall {
					verdict = verdictENOSYS
				}
			}
			if got := runFilter(t, raw, arch, nr, args[nr]); got != verdict {
				t.Errorf("call %d: %#x, want %#x", nr, got, verdict)
			}
		}
	}
}

const (
	verdictAllow  = unix.SECCOMP_RET_ALLOW
	verdictEPERM  = unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)
	verdictENOSYS = unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)
)

func runFilter(t *testing.T, raw []bpf.RawInstruction, arch uint32, nr int, args [3]uint64) uint32 {
	t.Helper()
	program, ok := bpf.Disassemble(raw)
	if !ok {
		t.Fatal("not all instructions are known")
	}
	vm, err := bpf.NewVM(program)
	if err != nil {
		t.Fatal(err)
	}

	data := make([]byte, 64)
	binary.BigEndian.PutUint32(data[offsetNr:], uint32(nr))
	binary.BigEndian.PutUint32(data[offsetArch:], arch)
	for i, a := range args {
		binary.BigEndian.PutUint32(data[offsetArgs+8*i:], uint32(a))
	}
	verdict, err := vm.Run(data)
	if err != nil {
		t.Fatal(err)
	}
	return uint32(verdict)
}
