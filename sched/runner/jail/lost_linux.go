package jail

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// The private home and /tmp end with their sandbox. The runner holds them open, and looks for files in them when no
// process is left that could change them.

// scratchDirs are the private home and /tmp of a sandbox. They are nil if it has not started.
type scratchDirs struct{ home, tmp *os.File }

// sendScratchDirs adds a first report, which carries the descriptors of scratchDirs.
func (s *syscallScript) sendScratchDirs() {
	rights := unix.UnixRights(-1, -1)
	control := s.putBytes(rights)
	var fds []syscallResultSlot
	for i, dir := range []string{HomeDir, "/tmp"} {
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
		d.tmp = os.NewFile(uintptr(fds[1]), "/tmp")
	}
}

// openBare opens the directories of a bare sandbox. A missing one has no files.
func (d *scratchDirs) openBare(spec *Spec) {
	d.home, _ = os.Open(spec.Home())
	d.tmp, _ = os.Open(spec.TempDir())
}

func (d *scratchDirs) close() {
	d.home.Close()
	d.tmp.Close()
}

// lostFiles returns ExitInfo.LostInHome and ExitInfo.LostInDir.
func (d *scratchDirs) lostFiles(spec *Spec) (inHome, inDir []string) {
	inHome = appendVisibleFiles(nil, d.home, "")
	if string(spec.Dir) == spec.TempDir() {
		inDir = appendVisibleFiles(nil, d.tmp, "")
	}
	return inHome, inDir
}

// lostDepthMax bounds the descriptors of a search. A deeper directory is named in place of its files.
const lostDepthMax = 16

// appendVisibleFiles appends the files and links below dir that are not hidden, up to LostFilesMax. It leaves out
// directories that cannot be read.
func appendVisibleFiles(names []string, dir *os.File, prefix string) []string {
	entries, _ := dir.ReadDir(-1)
	slices.SortFunc(entries, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })

	for _, entry := range entries {
		name := path.Join(prefix, entry.Name())
		switch {
		case len(names) >= LostFilesMax:
			return names
		case strings.HasPrefix(entry.Name(), "."):
		case entry.IsDir() && strings.Count(name, "/") < lostDepthMax:
			child := openOwnSubdir(dir, entry.Name())
			names = appendVisibleFiles(names, child, name)
			child.Close()
		case entry.Type()&(fs.ModeSocket|fs.ModeNamedPipe) == 0:
			names = append(names, name)
		}
	}
	return names
}

// openOwnSubdir follows no link, and enters no mount: the drive may be mounted below /tmp. It returns nil after an
// error.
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
