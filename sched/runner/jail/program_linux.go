package jail

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"path/filepath"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// buildScript returns all steps of process 1: it sets up the isolation and starts the program. mounts has its
// descriptors. abi is the version of Landlock.
func (s *Spec) buildScript(
	mounts hostMounts, groups []groupView, connector connectProxyLauncher, abi int,
) *syscallScript {
	script := newScript()
	script.programPID = script.newCell(-1)
	script.connectorPID = script.newCell(-1)
	script.connectListenerFD = listenerFD
	oomScore := script.openOOMScore()
	script.childListFD = script.openChildList().tolerate().result()
	script.becomeUser(s.user())

	script.describe("prepare process 1")
	script.call(unix.SYS_SETPGID, 0, 0)
	hostname := cmp.Or(s.Hostname, "task")
	script.call(unix.SYS_SETHOSTNAME, hostname, len(hostname)).tolerate()
	script.sigchldFD = script.watchChildren()

	if abi == 0 && !s.Weaker {
		script.nextStepError = func(unix.Errno) error { return errors.New("there is no Landlock in this kernel") }
		script.fail(unix.ENOSYS)
	}

	if !s.Network {
		script.loopbackUp()
	}
	connector.addSetupSteps(script)

	script.setNextPID(s.Serial)
	rules := script.newRuleset(abi)
	account := s.findAccount()
	files := systemFiles{hosts: s.hostsFile(), passwd: account.passwd, groups: groups}
	script.buildRoot(s, mounts, files, rules)
	script.describe("its working directory", string(s.Dir))
	script.call(unix.SYS_CHDIR, string(s.Dir))
	script.sendScratchDirs()

	// The child shares the descriptors until it executes the program. So its listener gets the number that is freed
	// here, and stays with process 1.
	script.describe("start a process")
	script.call(unix.SYS_CLOSE, listenerFD)
	script.setOOMScore(oomScore, taskOOMScore)
	fork := script.call(unix.SYS_CLONE, unix.CLONE_FILES|unix.CLONE_VFORK|int(unix.SIGCHLD))
	fork.storeResultIn(script.programPID)

	script.prepareProgram(s)
	script.describe("give up new privileges")
	script.call(unix.SYS_PRCTL, unix.PR_SET_NO_NEW_PRIVS, 1)
	rules.enforce()
	script.dropCapabilities()
	script.filterSyscalls(&connector)
	script.execute(s, account.environment(s.Env))
	fork.onSuccessJumpHere()
	script.setOOMScore(oomScore, ownOOMScore())
	connector.addServingSteps(script)

	script.call(stopStep)
	script.measureStep = uint32(len(script.stepList))
	script.freeBlocks = script.measureFreeBlocks()
	script.call(stopStep)
	return script
}

// watchChildren returns a descriptor that reports SIGCHLD.
func (s *syscallScript) watchChildren() syscallResultSlot {
	return s.call(unix.SYS_SIGNALFD4, -1, s.putBytes(bytesOf(uint64(1)<<(unix.SIGCHLD-1))), 8,
		unix.SFD_CLOEXEC|unix.SFD_NONBLOCK).result()
}

// openChildList opens the list of the children of process 1.
func (s *syscallScript) openChildList() syscallStepHandle {
	return s.call(unix.SYS_OPENAT, cwd, "/proc/thread-self/children", unix.O_CLOEXEC)
}

// measureFreeBlocks returns a cell for the number of free blocks in /tmp.
func (s *syscallScript) measureFreeBlocks() syscallResultSlot {
	info := unix.Statfs_t{Bfree: 1}
	offset := s.putBytes(bytesOf(info))
	s.call(unix.SYS_STATFS, "/", offset).tolerate() // the same file system, and no bind can cover it
	return syscallResultSlot(offset) + syscallResultSlot(unsafe.Offsetof(info.Bfree))
}

// prepareProgram gives the program its limits, its descriptors and its session.
func (s *syscallScript) prepareProgram(spec *Spec) {
	setRlimit := func(resource int, soft, hard uint64) {
		s.call(unix.SYS_PRLIMIT64, 0, resource, s.putBytes(bytesOf(soft, hard))).tolerate() // ours may be lower
	}
	if spec.RlimitOnly {
		setRlimit(unix.RLIMIT_DATA, uint64(spec.Memory), uint64(spec.Memory))
	}
	if spec.RlimitOnly && spec.Bare == "" {
		// This limit counts processes of this namespace only, and does not apply to user 0.
		setRlimit(unix.RLIMIT_NPROC, uint64(spec.Processes+helperThreads), uint64(spec.Processes+helperThreads))
	}

	s.call(unix.SYS_SETPRIORITY, unix.PRIO_PROCESS, 0, taskNice).tolerate() // ours may be lower
	s.setAffinity(spec.affinity)
	if !spec.Direct {
		setRlimit(unix.RLIMIT_CORE, 0, 0)
	}
	setRlimit(unix.RLIMIT_NOFILE, spec.OpenFiles.Soft, spec.OpenFiles.Hard)
	for fd := 0; fd < talkInFD || (spec.Talk && fd <= talkOutFD); fd++ {
		s.call(unix.SYS_FCNTL, fd, unix.F_SETFD, 0)
	}

	if spec.Umask != nil {
		s.call(unix.SYS_UMASK, int(*spec.Umask))
	}

	s.call(unix.SYS_SETSID)
	if spec.Terminal {
		s.call(unix.SYS_IOCTL, 0, unix.TIOCSCTTY, 1)
	}
	s.call(unix.SYS_RT_SIGPROCMASK, unix.SIG_SETMASK, s.putBytes(bytesOf(uint64(0))), 0, 8)
}

// dedupeEnv returns the valid variables of env, each with its last value.
func dedupeEnv(env []string) (vars []string) {
	indexOf := map[string]int{}
	for _, e := range env {
		name, value, _ := strings.Cut(e, "=")
		if name == "" || strings.Contains(e, "\x00") {
			continue
		}
		if _, known := indexOf[name]; !known {
			indexOf[name] = len(vars)
			vars = append(vars, "")
		}
		vars[indexOf[name]] = name + "=" + value
	}
	return vars
}

// execute finds the program as exec.LookPath does, and executes it.
func (s *syscallScript) execute(spec *Spec, env []string) {
	name := spec.Argv[0]
	isDirect := spec.Direct
	args := s.putStrings(spec.Argv...)
	vars := s.putStrings(env...)
	explainAs := func(cause error) {
		s.nextStepError = func(unix.Errno) error { return &startError{program: name, cause: cause, isDirect: isDirect} }
	}
	withErrno := func(errno unix.Errno) error { return &startError{program: name, cause: errno, isDirect: isDirect} }
	s.nextStepError = withErrno

	if strings.Contains(name, "/") {
		isDir := s.call(unix.SYS_FACCESSAT, unix.AT_FDCWD, name+"/", unix.F_OK).tolerate()
		s.call(unix.SYS_EXECVE, name, args, vars)
		isDir.onSuccessJumpHere()
		s.fail(unix.EISDIR)
		return
	}

	var dirs []string
	for _, e := range env {
		if list, ok := strings.CutPrefix(e, "PATH="); ok {
			dirs = filepath.SplitList(list)
		}
	}

	for _, dir := range dirs {
		file := filepath.Join(dir, name)
		accessCheck := s.call(unix.SYS_FACCESSAT, unix.AT_FDCWD, file, unix.X_OK).tolerate()
		isDir := s.call(unix.SYS_FACCESSAT, unix.AT_FDCWD, file+"/", unix.F_OK).tolerate()
		s.nextStepError = withErrno
		if filepath.IsAbs(file) {
			s.call(unix.SYS_EXECVE, file, args, vars)
		} else {
			explainAs(exec.ErrDot)
			s.fail(unix.EACCES)
		}
		accessCheck.onFailureJumpHere()
		isDir.onSuccessJumpHere()
	}

	explainAs(exec.ErrNotFound)
	s.fail(unix.ENOENT)
}

// signalName returns a name such as SIGSEGV, or "" for 0.
func signalName(signal unix.Signal) string {
	if name := unix.SignalName(signal); name != "" || signal == 0 {
		return name
	}
	return fmt.Sprintf("signal %d", int(signal))
}

// toExitInfo explains a report of process 1. stepErrors are those of its script.
func (r *exitReport) toExitInfo(stepErrors []func(unix.Errno) error) ExitInfo {
	if r.errno == 0 {
		return ExitInfo{
			Code:          int(r.code),
			Signal:        signalName(unix.Signal(r.signal)),
			HadScratch:    true,
			ScratchFull:   r.scratchFull,
			GroupRemained: r.remaining == groupRemains,
		}
	}
	err := stepErrors[r.step](unix.Errno(r.errno))
	if e := (*startError)(nil); errors.As(err, &e) {
		e.interpreter = interpreterOf(unix.ByteSliceToString(r.fileHead[:]))
	}
	return ExitInfo{Refused: err.Error(), Code: shellExitCode(err)}
}

// shellExitCode returns the exit code of a shell for a program that could not be started: 127 if there is none, else
// 126, also if the sandbox failed.
func shellExitCode(err error) int {
	e := (*startError)(nil)
	if errors.As(err, &e) && (errors.Is(e.cause, fs.ErrNotExist) || errors.Is(e.cause, exec.ErrNotFound)) {
		return 127
	}
	return 126
}

// startError is the error of a program that cannot be started.
type startError struct {
	program     string
	interpreter string // the script's interpreter, if there is one; "": the program itself is meant
	cause       error
	isDirect    bool
}

func (e *startError) Error() string {
	if shellExitCode(e) == 127 && e.isDirect && e.interpreter != "" {
		return fmt.Sprintf("%s needs the interpreter %q, which this machine lacks", e.program, e.interpreter)
	}
	if shellExitCode(e) == 127 && e.isDirect {
		return fmt.Sprintf("there is no program %s on this machine: give its path, or pass yours with --env PATH",
			e.program)
	}
	if shellExitCode(e) == 127 && e.interpreter != "" {
		return fmt.Sprintf("%s needs the interpreter %q, and there is none that tasks can see: "+
			"correct its first line, or install the interpreter below /usr", e.program, e.interpreter)
	}
	if shellExitCode(e) == 127 {
		return fmt.Sprintf("there is no program %s that tasks can see: install it below /usr, or put it on the drive",
			e.program)
	}

	cause := e.cause
	for errors.Unwrap(cause) != nil {
		cause = errors.Unwrap(cause)
	}
	return fmt.Sprintf("cannot start %s: %v (chmod +x makes a program of a file that begins with #!)", e.program, cause)
}

// interpreterOf returns the interpreter that the start of a script names, "" if it names none.
func interpreterOf(fileHead string) string {
	line, _, _ := strings.Cut(fileHead, "\n")
	line, isScript := strings.CutPrefix(line, "#!")
	name, _, _ := strings.Cut(strings.Trim(line, " \t"), " ")
	if !isScript {
		return ""
	}
	return name
}
