package jail

import (
	"os"
	"slices"
	"strings"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A bare sandbox has no namespaces (Spec.Bare). Its first process is an ordinary one, which adopts the program's
// orphans, and kills them before it ends. The other layers apply where the machine has them. They guard against
// mistakes, but not against attacks: the program can reach its user's sockets.

// bareScript is like buildScript, for a bare sandbox.
func (s *Spec) bareScript(group *controlGroup, abi int) *syscallScript {
	script := newScript()
	script.programPID = script.newCell(-1)
	script.connectorPID = script.newCell(-1)
	script.groupKillFD = script.newCell(-1)
	script.connectListenerFD = -1

	script.describe("prepare the first process")
	script.call(unix.SYS_SETSID)
	script.call(unix.SYS_RT_SIGPROCMASK, unix.SIG_SETMASK, script.putBytes(bytesOf(^uint64(0))), 0, 8)
	script.call(unix.SYS_PRCTL, unix.PR_SET_CHILD_SUBREAPER, 1)
	script.call(unix.SYS_PRCTL, unix.PR_SET_PDEATHSIG, int(unix.SIGCONT)) // if frozen, it must see the runner's end
	script.sigchldFD = script.watchChildren()

	script.describe("list its processes in /proc")
	script.childListFD = script.openChildList().result()

	var rules landlockRuleset
	var forks []syscallStepHandle
	if s.Direct {
		forks = script.forkIntoGroup(group)
	} else {
		rules = script.newRuleset(abi)
		s.allowBare(rules)
		script.describe("start a process")
		forks = append(forks, script.call(unix.SYS_CLONE, int(unix.SIGCHLD)))
	}

	script.setOOMScore(script.openOOMScore(), taskOOMScore)
	script.prepareProgram(s)
	if s.As != nil {
		script.leaveRoot(*s.As)
	}
	script.call(unix.SYS_PRCTL, unix.PR_SET_PDEATHSIG, int(unix.SIGKILL)) // a change of the user clears it

	script.describe("its working directory", string(s.Dir))
	script.call(unix.SYS_CHDIR, string(s.Dir))
	script.describe("give up new privileges")
	script.call(unix.SYS_PRCTL, unix.PR_SET_NO_NEW_PRIVS, 1)
	if s.Direct {
		script.execute(s, dedupeEnv(s.Env))
	} else {
		rules.enforce()
		if filter, err := bareFilter(); err == nil {
			script.call(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, script.putFilter(filter)).tolerate()
		}
		script.execute(s, s.findAccount().environment(s.Env))
	}

	for _, fork := range forks {
		fork.storeResultIn(script.programPID)
		fork.onSuccessJumpHere()
	}
	script.measureStep = uint32(len(script.stepList))
	script.call(stopStep)
	return script
}

// allowBare adds rules for the files that a whole sandbox would show or replace.
func (s *Spec) allowBare(rules landlockRuleset) {
	allow := func(name string, rights uint64) {
		if info, err := os.Stat(name); err == nil && info.IsDir() {
			rules.allow(name, rights)
		}
	}

	for _, name := range slices.Concat(systemDirs, []string{"etc", "proc", "sys", "run/systemd/resolve"}) {
		allow("/"+name, readRights)
	}
	for _, name := range settingPatterns {
		if !strings.HasPrefix(name, "/etc/") {
			allow(name, readRights)
		}
	}
	for _, name := range s.Further {
		allow(name, readRights)
	}

	if _, err := os.Stat(s.Helper); err == nil {
		rules.allow(s.Helper, readRights&^unix.LANDLOCK_ACCESS_FS_READ_DIR)
	}

	allow("/dev", devRights)
	allow("/tmp", writeRights) // many programs ignore TMPDIR
	allow(s.Bare, writeRights)
	for _, b := range s.binds() {
		if b.Writable {
			allow(b.Inside, writeRights)
		} else {
			allow(b.Inside, readRights)
		}
	}
}

// bareFilter allows all sockets, because nothing tells the program's own from those of the machine.
var bareFilter = sync.OnceValues(func() ([]unix.SockFilter, error) {
	sockets := []uint32{unix.SYS_SOCKET, unix.SYS_SOCKETPAIR, unix.SYS_CONNECT, unix.SYS_BIND}
	return kernelFilter(append(programCalls(), allowAll(sockets)...))
})

// killBare makes the first process kill all others. If it were killed itself, they would go on.
func (b *Sandbox) killBare() {
	if conn, err := b.socket.SyscallConn(); err == nil {
		_ = conn.Control(func(fd uintptr) { unix.Shutdown(int(fd), unix.SHUT_WR) }) // fails after the end
	}
	b.pid1.Signal(unix.SIGCONT)
}

// killChildren runs in the first process, under the rules of first_linux.go. The children of a killed child become its
// own, so it goes on until it has none. No number is reused meanwhile, because only this process reaps them.
//
//go:nosplit
//go:norace
func killChildren(childListFD uintptr) {
	pid1.signal = '1'
	rawSyscall(unix.SYS_WRITE, uintptr(*cellValue(pid1.groupKillFD)), uintptr(unsafe.Pointer(&pid1.signal)), 1, 0)

	for text := &pid1.childPIDText; ; {
		n, errno := rawSyscall(unix.SYS_PREAD64, childListFD, uintptr(unsafe.Pointer(text)), unsafe.Sizeof(*text), 0)
		if errno != 0 {
			return
		}

		pid := uintptr(0)
		for i := uintptr(0); i < n && i < uintptr(len(text)); i++ {
			if text[i] != ' ' {
				pid = 10*pid + uintptr(text[i]-'0')
			} else if pid != 0 {
				rawSyscall(unix.SYS_KILL, -pid, uintptr(unix.SIGKILL), 0, 0) // its group, if it has made one
				rawSyscall(unix.SYS_KILL, pid, uintptr(unix.SIGKILL), 0, 0)
				pid = 0
			}
		}

		if _, errno := rawSyscall(unix.SYS_WAIT4, ^uintptr(0), 0, unix.WALL, 0); errno == unix.ECHILD {
			return
		}
	}
}
