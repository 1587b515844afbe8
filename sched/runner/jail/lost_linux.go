package jail

import (
	"os"

	"golang.org/x/sys/unix"
)

// The private home and the temporary working directory end with their sandbox. The runner holds them open, and looks
// for files in them when no process is left that could change them.

// scratchDirs are these two directories of a sandbox. They are nil if it has not started.
type scratchDirs struct {
	home, work *os.File
	user       *Identity           // with whose rights they are read; nil: those of the runner
	onAbort    func(reason string) // see Spec.OnAbort
}

// sendScratchDirs adds a first report, which carries the descriptors of scratchDirs.
func (s *syscallScript) sendScratchDirs() {
	rights := unix.UnixRights(-1, -1)
	control := s.putBytes(rights)
	var fds []syscallResultSlot
	for i, dir := range []string{HomeDir, WorkDir} {
		open := s.call(unix.SYS_OPENAT, cwd, dir, unix.O_DIRECTORY|unix.O_CLOEXEC).tolerate()
		fds = append(fds, open.storeResultIn(syscallResultSlot(int(control)+unix.CmsgLen(4*i))))
	}

	s.sendMessage(runnerFD, bytesOf(exitReport{remaining: programRemains}), control, len(rights)).tolerate()
	for _, fd := range fds {
		s.call(unix.SYS_CLOSE, fd).tolerate()
	}
}

// receive takes the descriptors from the control messages of a report, if it has any.
func (d *scratchDirs) receive(control []byte) {
	messages, _ := unix.ParseSocketControlMessage(control)
	for _, message := range messages {
		fds, _ := unix.ParseUnixRights(&message)
		if len(fds) != 2 { // the runner may be at its limit of open files
			closeAll(fds)
			continue
		}
		d.home = os.NewFile(uintptr(fds[0]), HomeDir)
		d.work = os.NewFile(uintptr(fds[1]), WorkDir)
		d.watchAbort()
	}
}

// openBare opens the directories of a bare sandbox. A missing one has no files.
func (d *scratchDirs) openBare(spec *Spec) {
	d.user = spec.As
	d.home, _ = os.Open(spec.Home())
	d.work, _ = os.Open(spec.WorkDir())
	d.watchAbort()
}

func (d *scratchDirs) close() {
	d.home.Close()
	d.work.Close()
}

// lostFiles returns ExitInfo.LostInHome and ExitInfo.LostInDir.
func (d *scratchDirs) lostFiles() (inHome, inDir []string) {
	if d.home == nil && d.work == nil {
		return nil, nil
	}
	_ = WithFileRights(d.user, func() { // it fails only if the program could not start either
		inHome = appendVisibleFiles(nil, d.home, "", goModuleCache)
		inDir = appendVisibleFiles(nil, d.work, "", "")
	})
	return inHome, inDir
}

// goModuleCache is the only cache of a common tool that lies in the home, and is not hidden.
const goModuleCache = "go/pkg"

// openOwnSubdir follows no link, and enters no mount. It returns nil after an error.
func openOwnSubdir(dir *os.File, name string) *os.File {
	const flags = unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC
	fd, err := unix.Openat2(int(dir.Fd()), name, &unix.OpenHow{Flags: flags, Resolve: unix.RESOLVE_NO_XDEV})
	if err == unix.ENOSYS { // such a kernel has only bare sandboxes, which mount nothing
		fd, err = unix.Openat(int(dir.Fd()), name, flags, 0)
	}
	if err != nil {
		return nil
	}
	return os.NewFile(uintptr(fd), name)
}
