package jail

import (
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// systemDirs is shown read-only if it exists: programs and their libraries.
var systemDirs = []string{"usr", "bin", "sbin", "lib", "lib32", "lib64", "libx32"}

// devices are the harmless devices.
var devices = []string{"null", "zero", "full", "random", "urandom", "tty"}

// rootOnlyProcFiles are files that tell user 0 about the whole machine, even without capabilities.
var rootOnlyProcFiles = []string{"kcore", "kmsg", "kpagecgroup", "kpagecount", "kpageflags", "slabinfo", "timer_list",
	"vmallocinfo"}

const (
	cwd       = unix.AT_FDCWD
	cloneTree = unix.OPEN_TREE_CLONE | unix.OPEN_TREE_CLOEXEC | unix.AT_RECURSIVE | unix.AT_EMPTY_PATH
)

// noLinks opens a directory only if its path has no symbolic link. The error is unix.ELOOP otherwise.
var noLinks = unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC | unix.O_DIRECTORY, Resolve: unix.RESOLVE_NO_SYMLINKS}

// systemFiles are the parts of the system that differ between sandboxes.
type systemFiles struct {
	hosts  []byte // nil: the machine's file
	passwd []byte
	groups []groupView
}

// buildRoot gives process 1 a root of its own: the system read-only, empty private directories in memory, the
// further paths, the binds, and nothing else of the machine. It adds the rules for these files.
func (s *syscallScript) buildRoot(spec *Spec, mounts hostMounts, files systemFiles, rules landlockRuleset) {
	s.describe("keep mounts private") // mounts that the machine removes are removed here too
	s.call(unix.SYS_CHDIR, "/")
	s.call(unix.SYS_MOUNT, "", "/", "", unix.MS_REC|unix.MS_SLAVE)

	binds := s.openBinds(spec, mounts.bindFDs)
	extraMounts := append(s.openExtraMounts(spec), s.openHelper(spec, mounts.helperFD)...)
	size, inodes := spec.ScratchLimits(spec.RlimitOnly)
	size += int64(len(files.hosts) + len(files.passwd)) // a list that blocks advertisements has megabytes

	// The new root is one small file system. It is built over /tmp, where relative paths lead.
	s.describe("mount a scratch file system")
	s.call(unix.SYS_MOUNT, "tmpfs", "/tmp", "tmpfs", unix.MS_NOSUID|unix.MS_NODEV,
		fmt.Sprintf("mode=755,size=%d,nr_inodes=%d", size, inodes))
	s.call(unix.SYS_CHDIR, "/tmp")

	s.mountSystemFiles(spec.user(), mounts, files)
	s.populateDev()
	s.mountProc(spec.user())
	s.storeProgram(spec)

	s.makeScratchDir("/tmp", 0o1777, rules)
	s.makeScratchDir("/var/tmp", 0o1777, rules)
	s.makeScratchDir(HomeDir, 0o700, rules)
	s.makeScratchDir(WorkDir, 0o700, rules)

	s.describe("restrict files")
	rules.allow(".", readRights)
	rules.allow("dev", devRights)

	for _, f := range extraMounts {
		s.mountExtra(f)
	}
	for _, b := range binds {
		s.mountBind(b, rules)
	}

	s.describe("enter the new root")
	s.setAttributes(cwd, ".", 0, unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY})
	s.call(unix.SYS_PIVOT_ROOT, ".", ".") // mounts the old root over the new one, so that it can be unmounted
	s.describe("let go of the machine's files")
	s.call(unix.SYS_UMOUNT2, ".", unix.MNT_DETACH)
	s.call(unix.SYS_CHDIR, "/")
}

// makeScratchDir makes a directory that stays writable when the new root becomes read-only.
func (s *syscallScript) makeScratchDir(name string, mode int, rules landlockRuleset) {
	relPath := name[1:]
	s.describe("make", name)
	s.call(unix.SYS_MKDIRAT, cwd, relPath, mode).tolerate() // it exists if a setting is mounted below it
	s.call(unix.SYS_MOUNT, relPath, relPath, "", unix.MS_BIND|unix.MS_REC)
	s.call(unix.SYS_FCHMODAT, cwd, relPath, mode)
	rules.allow(relPath, writeRights)
}

func (s *syscallScript) setAttributes(dir any, name string, flags int, a unix.MountAttr) syscallStepHandle {
	return s.call(unix.SYS_MOUNT_SETATTR, dir, name, flags, s.putBytes(bytesOf(a)), unix.MOUNT_ATTR_SIZE_VER0)
}

// mountSystemFiles shows the system, the settings and the devices, all read-only. A device on a read-only mount can
// still be written, but its owner cannot change its mode.
func (s *syscallScript) mountSystemFiles(user Identity, mounts hostMounts, files systemFiles) {
	s.describe("make /etc, /dev and /var")
	for _, dir := range []string{"etc", "dev", "var", emptyDir} {
		s.call(unix.SYS_MKDIRAT, cwd, dir, 0o755)
	}

	for _, name := range systemDirs {
		s.mountHostPath("/" + name)
	}
	for _, name := range devices {
		s.mountHostPath("/dev/" + name)
	}
	s.mountSettings(mounts.settings, mounts.settingFDs)
	s.mountSys(user, files.groups)

	s.describe("add the user's account")
	s.storeFile("etc/passwd", files.passwd, 0o444)
	if files.hosts == nil {
		s.mountHostPath("/etc/hosts")
	} else {
		s.describe("add the host name")
		s.storeFile("etc/hosts", files.hosts, 0o444)
	}

	// One call for all mounts is much cheaper than one for each. The new root itself is not complete yet.
	s.describe("make the system read-only")
	s.setAttributes(cwd, ".", unix.AT_RECURSIVE,
		unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY | unix.MOUNT_ATTR_NOSUID})
	s.setAttributes(cwd, ".", 0, unix.MountAttr{Attr_clr: unix.MOUNT_ATTR_RDONLY})
}

// mountHostPath shows a path of the machine at the same place of the new root. A path that is missing, or that the user
// cannot reach, is left out; a symbolic link becomes the same link. Only root can change these paths, so they need not
// be held open like a bind.
func (s *syscallScript) mountHostPath(name string) {
	s.mountHostPathBy(name, func() { s.call(unix.SYS_MOUNT, name, name[1:], "", unix.MS_BIND|unix.MS_REC) })
}

// mountHostTree is like mountHostPath, for a path that the runner has opened as a detached mount.
func (s *syscallScript) mountHostTree(name string, tree int) {
	s.mountHostPathBy(name, func() {
		s.call(unix.SYS_MOVE_MOUNT, tree, "", cwd, name[1:], unix.MOVE_MOUNT_F_EMPTY_PATH)
	})
	s.call(unix.SYS_CLOSE, tree)
}

func (s *syscallScript) mountHostPathBy(name string, mount func()) {
	var info unix.Stat_t
	if unix.Lstat(name, &info) != nil {
		return
	}

	s.describe("show", name)
	relPath := name[1:]
	if strings.Count(relPath, "/") > 1 { // such as etc/ssl/certs
		defer s.call(unix.SYS_FACCESSAT2, cwd, name, unix.F_OK, unix.AT_SYMLINK_NOFOLLOW).tolerate().onFailureJumpHere()
		s.makeParents(relPath)
	}

	switch info.Mode & unix.S_IFMT {
	case unix.S_IFLNK:
		target, _ := os.Readlink(name) // without a target the step fails
		s.call(unix.SYS_SYMLINKAT, target, cwd, relPath)
		return
	case unix.S_IFDIR:
		s.call(unix.SYS_MKDIRAT, cwd, relPath, 0o755)
	default:
		s.call(unix.SYS_MKNODAT, cwd, relPath, unix.S_IFREG|0o644)
	}
	mount()
}

func (s *syscallScript) makeParents(relPath string) {
	for i, c := range relPath {
		if c == '/' {
			s.call(unix.SYS_MKDIRAT, cwd, relPath[:i], 0o755).tolerate(unix.EEXIST)
		}
	}
}

func (s *syscallScript) populateDev() {
	s.describe("mount terminals")
	for _, link := range [][2]string{
		{"fd", "/proc/self/fd"},
		{"stdin", "/proc/self/fd/0"},
		{"stdout", "/proc/self/fd/1"},
		{"stderr", "/proc/self/fd/2"},
		{"ptmx", "pts/ptmx"},
		{"shm", "/tmp"},
	} {
		s.call(unix.SYS_SYMLINKAT, link[1], cwd, "dev/"+link[0])
	}
	s.call(unix.SYS_MKDIRAT, cwd, "dev/pts", 0o755)
	s.call(unix.SYS_MOUNT, "devpts", "dev/pts", "devpts", unix.MS_NOSUID|unix.MS_NOEXEC,
		"newinstance,ptmxmode=0666,mode=0620")
}

// mountProc shows the processes of the sandbox. It is read-only, because some of its switches only check the user.
func (s *syscallScript) mountProc(user Identity) {
	s.describe("make /proc")
	s.call(unix.SYS_MKDIRAT, cwd, "proc", 0o555)
	mountStep := s.call(unix.SYS_MOUNT, "proc", "proc", "proc",
		unix.MS_RDONLY|unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC).tolerate() // in a container: /proc stays empty
	if user.UID == 0 {
		for _, name := range rootOnlyProcFiles {
			s.hide(privatePath{name: "/proc/" + name}) // read-only, like its cover
		}
	}
	mountStep.onFailureJumpHere()
}

func (s *syscallScript) storeProgram(spec *Spec) {
	s.describe("store the program")
	s.call(unix.SYS_MKDIRAT, cwd, programDir[1:], 0o755)
	if spec.Program != nil {
		s.storeFile(ProgramPath(spec.Name)[1:], spec.Program, 0o555)
	}
	for name, text := range spec.Scripts {
		s.makeParents(name[1:])
		s.storeFile(name[1:], text, 0o555)
		s.call(unix.SYS_MOUNT, name[1:], "usr/bin/"+path.Base(name), "", unix.MS_BIND).tolerate() // usually none
	}
}

// storeFile creates a file in the new root.
func (s *syscallScript) storeFile(name string, content []byte, mode int) {
	file := s.call(unix.SYS_OPENAT, cwd, name, unix.O_WRONLY|unix.O_CREAT|unix.O_CLOEXEC, mode).result()
	if size := len(content); size > 0 {
		s.call(unix.SYS_FALLOCATE, file, 0, 0, size) // fails where the write would be short
		s.call(unix.SYS_WRITE, file, s.putBytes(content), size)
	}
	s.call(unix.SYS_CLOSE, file)
}

// pendingBindMount is a bind whose directory is open, and is mounted nowhere yet.
type pendingBindMount struct {
	Bind
	fd       syscallResultSlot // -1 if an optional one could not be opened
	optional bool
}

// binds returns Binds, and then Drive if there is one.
func (s *Spec) binds() []Bind {
	if s.Drive == nil {
		return s.Binds
	}
	return append(slices.Clip(s.Binds), *s.Drive)
}

// unavailableErrors are the errors after which an optional bind is left out.
var unavailableErrors = []unix.Errno{unix.EACCES, unix.ENOENT, unix.ENOTCONN}

// openBinds opens the directories of the binds, unless the runner has passed their descriptors. It returns them in the
// order in which they are mounted.
func (s *syscallScript) openBinds(spec *Spec, passedFDs []int) (binds []pendingBindMount) {
	for i, b := range spec.binds() {
		bind := pendingBindMount{Bind: b, optional: i == len(spec.Binds)}
		if passedFDs != nil {
			bind.fd = s.newCell(int32(passedFDs[i]))
		} else {
			s.describeBind(b, "show")
			open := s.openDir(cwd, b.Host)
			source := open.result()
			bind.fd = s.call(unix.SYS_OPEN_TREE, source, "", cloneTree).result()
			s.call(unix.SYS_CLOSE, source)
			if bind.optional {
				open.tolerate(unavailableErrors...).onFailureJumpHere()
			}
		}
		binds = append(binds, bind)
	}
	// outer directories first
	slices.SortStableFunc(binds[:len(spec.Binds)], func(a, b pendingBindMount) int {
		return len(a.Inside) - len(b.Inside)
	})
	return binds
}

func (s *syscallScript) openDir(dir any, name string) syscallStepHandle {
	return s.call(unix.SYS_OPENAT2, dir, name, s.putBytes(bytesOf(noLinks)), unix.SizeofOpenHow)
}

// describeBind is like describe, for the steps of a bind.
func (s *syscallScript) describeBind(b Bind, purpose string) {
	s.nextStepError = func(errno unix.Errno) error {
		if errno == unix.ELOOP {
			return fmt.Errorf("show %s: a symbolic link leads to it", b.Inside)
		}
		return fmt.Errorf("%s %s: %w", purpose, b.Inside, errno)
	}
}

// mountBind mounts a directory of the task in the new root. The mount point may lie inside another bind, where a user
// could have put symbolic links. So mountBind follows none, and holds each directory of the path open until the mount.
func (s *syscallScript) mountBind(bind pendingBindMount, rules landlockRuleset) {
	attributes := uint64(unix.MOUNT_ATTR_NOSUID | unix.MOUNT_ATTR_NODEV)
	if !bind.Writable {
		attributes |= unix.MOUNT_ATTR_RDONLY
	}

	s.describeBind(bind.Bind, "show")
	setAttrStep := s.setAttributes(bind.fd, "", unix.AT_RECURSIVE|unix.AT_EMPTY_PATH,
		unix.MountAttr{Attr_set: attributes})
	s.describeBind(bind.Bind, "no place for a directory at")

	var openSteps []syscallStepHandle
	dir := any(cwd)
	openFDs := []syscallResultSlot{bind.fd}
	for name := range strings.SplitSeq(path.Clean("/" + bind.Inside)[1:], "/") {
		if mkdir := s.call(unix.SYS_MKDIRAT, dir, name, 0o755).tolerate(unix.EEXIST); bind.optional {
			mkdir.tolerate(append(unavailableErrors, unix.EEXIST)...)
		}
		open := s.openDir(dir, name)
		fd := open.result()
		dir = fd
		openSteps = append(openSteps, open)
		openFDs = append(openFDs, fd)
	}

	s.describeBind(bind.Bind, "show")
	move := s.call(unix.SYS_MOVE_MOUNT, bind.fd, "", dir, "", unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH)
	if bind.Writable {
		rules.allowOpen(bind.fd, writeRights)
	}

	if bind.optional {
		setAttrStep.tolerate(unix.EBADF).onFailureJumpHere()
		for _, step := range append(openSteps, move) {
			step.tolerate(unavailableErrors...).onFailureJumpHere()
		}
	}

	for _, fd := range openFDs {
		s.call(unix.SYS_CLOSE, fd).tolerate(unix.EBADF)
	}
}
