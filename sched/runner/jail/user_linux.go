package jail

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// canSetGroups reports whether this process can drop the groups with which it was started. Root can, unless it is only
// root of a user namespace.
var canSetGroups = sync.OnceValue(func() bool {
	rule, _ := os.ReadFile("/proc/self/setgroups")
	return os.Getuid() == 0 && strings.TrimSpace(string(rule)) != "deny"
})

// user returns the user as whom the program runs.
func (s *Spec) user() Identity {
	if s.As != nil {
		return *s.As
	}
	return Identity{UID: uint32(os.Getuid()), GID: uint32(os.Getgid())}
}

// mapUser gives a new user namespace its only user and that user's groups, with the same numbers as outside.
func mapUser(pid int, user Identity) error {
	line := func(id uint32) string { return fmt.Sprintf("%d %d 1\n", id, id) }
	groups := line(user.GID)
	for i, g := range user.Groups {
		if g != user.GID && !slices.Contains(user.Groups[:i], g) {
			groups += line(g)
		}
	}

	dir := fmt.Sprintf("/proc/%d/", pid)
	if !canSetGroups() {
		if err := writeSetting(dir+"setgroups", "deny"); err != nil {
			return err
		}
	}
	if err := writeSetting(dir+"uid_map", line(user.UID)); err != nil {
		return err
	}
	return writeSetting(dir+"gid_map", groups)
}

// neededCapabilities are the capabilities in the sandbox that process 1 and the connector need.
var neededCapabilities = []int{
	unix.CAP_SYS_ADMIN, unix.CAP_SETPCAP, unix.CAP_NET_ADMIN, unix.CAP_SYS_PTRACE, unix.CAP_SYS_CHROOT,
}

// becomeUser makes process 1 a process of the user.
func (s *syscallScript) becomeUser(user Identity) {
	s.describe("become the task's user")
	if canSetGroups() {
		s.setUser(user)
	}

	if user.UID != 0 {
		var set uint32
		for _, c := range neededCapabilities {
			set |= 1 << c
		}
		s.setCapabilities(set)
		for _, c := range neededCapabilities { // otherwise the connector would lose them when it starts the binary
			s.call(unix.SYS_PRCTL, unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_RAISE, c)
		}
	}

	// A change of the user clears these two. If the runner has died before, process 1 sees the end of its socket.
	s.call(unix.SYS_PRCTL, unix.PR_SET_DUMPABLE, 0)
	s.call(unix.SYS_PRCTL, unix.PR_SET_PDEATHSIG, int(unix.SIGKILL))
}

func (s *syscallScript) setUser(user Identity) {
	uid, gid := int(user.UID), int(user.GID)
	s.call(unix.SYS_SETGROUPS, len(user.Groups), s.putBytes(bytesOf(user.Groups...)))
	s.call(unix.SYS_SETRESGID, gid, gid, gid)
	s.call(unix.SYS_SETRESUID, uid, uid, uid)
}

func (s *syscallScript) setCapabilities(set uint32) {
	s.call(unix.SYS_CAPSET, s.putBytes(bytesOf(unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3})),
		s.putBytes(bytesOf(unix.CapUserData{Effective: set, Permitted: set, Inheritable: set}, unix.CapUserData{})))
}

// dropCapabilities also keeps user 0 from getting capabilities back by starting a program.
func (s *syscallScript) dropCapabilities() {
	s.describe("give up capabilities")
	for c := range unix.CAP_LAST_CAP + 1 {
		s.call(unix.SYS_PRCTL, unix.PR_CAPBSET_DROP, c).tolerate(unix.EINVAL) // older kernels have fewer
	}
	const noRoot, noFixup, locked, noRaise = 1 << 0, 1 << 2, 1<<1 | 1<<3 | 1<<5 | 1<<7, 1 << 6
	s.call(unix.SYS_PRCTL, unix.PR_SET_SECUREBITS, noRoot|noFixup|noRaise|locked)
	s.setCapabilities(0)
}
