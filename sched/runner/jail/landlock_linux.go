package jail

import "golang.org/x/sys/unix"

// Rights of Landlock. The rights of each version are the lowest bits.
const (
	readRights  = unix.LANDLOCK_ACCESS_FS_EXECUTE | unix.LANDLOCK_ACCESS_FS_READ_FILE | unix.LANDLOCK_ACCESS_FS_READ_DIR
	v1Rights    = unix.LANDLOCK_ACCESS_FS_REFER - 1 // all of version 1
	writeRights = v1Rights | unix.LANDLOCK_ACCESS_FS_REFER | unix.LANDLOCK_ACCESS_FS_TRUNCATE
	devRights   = v1Rights | unix.LANDLOCK_ACCESS_FS_TRUNCATE | unix.LANDLOCK_ACCESS_FS_IOCTL_DEV
)

// rulesetAttr is struct landlock_ruleset_attr.
type rulesetAttr struct{ files, _, scoped uint64 }

// rulesetAttrFor returns all that a version of Landlock can restrict for a sandbox. The network namespace bounds the
// network.
func rulesetAttrFor(abi int) (r rulesetAttr) {
	for minABI, rights := range []uint64{
		1: v1Rights,
		2: unix.LANDLOCK_ACCESS_FS_REFER,
		3: unix.LANDLOCK_ACCESS_FS_TRUNCATE,
		5: unix.LANDLOCK_ACCESS_FS_IOCTL_DEV,
	} {
		if abi >= minABI {
			r.files |= rights
		}
	}
	if abi >= 6 {
		r.scoped = unix.LANDLOCK_SCOPE_ABSTRACT_UNIX_SOCKET | unix.LANDLOCK_SCOPE_SIGNAL
	}
	return r
}

// landlockRuleset is the program's rules of Landlock, in a script. Without Landlock its methods add no steps.
type landlockRuleset struct {
	script      *syscallScript
	fd          syscallResultSlot
	knownRights uint64 // the rights that the kernel knows
}

func (s *syscallScript) newRuleset(abi int) landlockRuleset {
	if abi == 0 {
		return landlockRuleset{}
	}
	s.describe("restrict files")
	ruleset := rulesetAttrFor(abi)
	attr := bytesOf(ruleset)
	return landlockRuleset{s, s.call(unix.SYS_LANDLOCK_CREATE_RULESET, s.putBytes(attr), len(attr), 0).result(),
		ruleset.files}
}

// allow grants rights below a path.
func (r landlockRuleset) allow(name string, rights uint64) {
	r.add(rights, func() syscallStepHandle {
		return r.script.call(unix.SYS_OPENAT, cwd, name, unix.O_PATH|unix.O_CLOEXEC)
	})
}

// allowOpen grants rights below an open directory.
func (r landlockRuleset) allowOpen(dir syscallResultSlot, rights uint64) {
	r.add(rights, func() syscallStepHandle { return r.script.call(unix.SYS_FCNTL, dir, unix.F_DUPFD_CLOEXEC, 0) })
}

func (r landlockRuleset) add(rights uint64, open func() syscallStepHandle) {
	if r.script == nil {
		return
	}
	rule := r.script.putBytes(bytesOf(unix.LandlockPathBeneathAttr{Allowed_access: rights & r.knownRights}))
	fd := open().storeResultIn(syscallResultSlot(rule + 8)) // Parent_fd
	r.script.call(unix.SYS_LANDLOCK_ADD_RULE, r.fd, unix.LANDLOCK_RULE_PATH_BENEATH, rule, 0)
	r.script.call(unix.SYS_CLOSE, fd)
}

// enforce restricts the process that makes the call.
func (r landlockRuleset) enforce() {
	if r.script != nil {
		r.script.describe("restrict files")
		r.script.call(unix.SYS_LANDLOCK_RESTRICT_SELF, r.fd, 0)
	}
}
