package jail

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"dfs/net/bytetext"
	"dfs/net/fspath"
)

// Entry is the first argument of a binary that starts sandboxes. Every binary with this package can do that.
const Entry = "@sandbox"

// Path is the search path for programs inside.
const Path = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Identity is a user with the user's groups.
type Identity struct {
	UID    uint32   `json:"uid"`
	GID    uint32   `json:"gid"`
	Groups []uint32 `json:"groups,omitempty"`
}

func (i *Identity) String() string {
	if i == nil {
		return ""
	}
	return fmt.Sprint(i.UID, i.GID, i.Groups)
}

// ProgramEnvironment is the part of the machine that a program sees, and the user as whom it runs.
type ProgramEnvironment struct {
	Env   bytetext.BinarySafeStrings // NAME=value
	Dir   bytetext.Text              // working directory, as the program sees it
	Binds []Bind                     // the directories that the program sees
	Drive *Bind                      // one more directory, which is left out if the user may not look at it
	As    *Identity                  // nil: the user of this process. Only root can run programs as another user
	Umask *uint32                    // nil: that of this process

	OpenFiles FileLimit // only on Linux, and at most the hard limit of this process; zero: 1,024 and 4,096

	Hostname string // of a sandbox, in which it resolves; "": "task", which does not
	PeerName string // resolves in a sandbox with a Hostname, too
	Serial   uint64 // sandboxes whose serial numbers are close get process numbers that are far apart
}

// FileLimit is a program's limit on open files, and the value to which it may raise that limit.
type FileLimit struct{ Soft, Hard uint64 }

// Spec describes a sandbox.
type Spec struct {
	Argv bytetext.BinarySafeStrings
	ProgramEnvironment
	Program   []byte // content of a file Name in a directory of its own, see ProgramPath; may be nil
	Name      string
	Network   bool  // the network of the machine
	Terminal  bool  // standard input is a terminal, which the program controls
	Talk      bool  // the program has Pipes.Talk as descriptors 3 and 4
	Memory    int64 // bytes, for all processes together
	Scratch   int64 // bytes of /tmp, Home and WorkDir together, a part of Memory; 0: see ScratchLimits
	Processes int   // processes and threads
	CPUs      int   // size of the program's affinity on Linux; 0: that of this process
	Weaker    bool  // allow the machine to lack control groups or Landlock

	// Further maps paths that the program may read to their places on the machine, which must have no symbolic links.
	// Those that its user cannot reach or that contain a bind are left out, and all for user 0.
	Further map[string]string

	// Bare is the program's own directory, if it runs without namespaces; only on Linux. It then sees the machine's
	// paths, so the caller stores Program, and makes Home, WorkDir and TempDir. As must be nil without Direct.
	Bare string

	// Direct, with Bare, runs the program as an ordinary process of its user. Env must name its account.
	Direct bool

	GroupName string // of its control group, from NewGroupName; "": a new one

	// OnLinger is called if the program has ended, but its process group is not empty. The sandbox then lasts until
	// the group is empty, or until Kill. If OnLinger is nil, and on Windows, all processes end with the program.
	OnLinger func()

	// Scripts maps absolute paths to further files that the program may read and execute. Each also hides a program of
	// its name in /usr/bin. With Bare, the caller stores them, and they hide nothing.
	Scripts map[string][]byte

	// Helper is the path on the machine of one more file that the program may execute, at HelperPath; only on Linux.
	// Unlike Scripts, it is not copied into the task's memory. It is left out if it cannot be opened.
	Helper string

	// OnAbort is called, maybe twice, if a process has written a line to AbortFile; only on Linux. It may be nil.
	OnAbort func(line string)

	RlimitOnly bool // set by Start: without control groups, each process has the limit of memory for itself

	affinity []int // set by Start
}

// The private directories of a sandbox with namespaces. No usual mount point of a drive lies above them.
const (
	HomeDir = "/task-home"
	WorkDir = "/task-work" // for a program that works in no directory of the drive
)

// Home returns the program's private home, which begins empty.
func (s *Spec) Home() string {
	if s.Bare != "" {
		return filepath.Join(s.Bare, "home")
	}
	return HomeDir
}

// WorkDir returns the program's temporary working directory, which begins empty.
func (s *Spec) WorkDir() string {
	if s.Bare != "" {
		return filepath.Join(s.Bare, "work")
	}
	return WorkDir
}

// TempDir returns the program's private directory for temporary files.
func (s *Spec) TempDir() string {
	if s.Bare != "" {
		return filepath.Join(s.Bare, "tmp")
	}
	return "/tmp"
}

// HelperPath returns the path of Spec.Helper as the program sees it.
func (s *Spec) HelperPath() string {
	if s.Bare != "" {
		return s.Helper
	}
	return "/task-bin/.dfs"
}

// AbortFile is a file in Spec.Home; see Spec.OnAbort.
const AbortFile = ".dfs-abort"

// LostFilesMax is the most names in a list of lost files.
const LostFilesMax = 6

// Pipes are the program's ends. The caller closes them after Start has returned.
type Pipes struct {
	Stdin, Stdout, Stderr *os.File
	TalkIn, TalkOut       *os.File // nil without Spec.Talk
}

// ScratchLimits returns the bytes and the inodes of the scratch space. By default, they are so high under a control
// group that the limit of memory is reached first. The kernel records that, but not an ENOSPC that a script ignores.
func (s *Spec) ScratchLimits(rlimitOnly bool) (size, inodes int64) {
	const inodeBytesMin = 512 // less than the kernel charges for an empty file
	if s.Scratch == 0 && !rlimitOnly {
		return s.Memory, max(1024, s.Memory/inodeBytesMin)
	}

	size = s.Scratch
	if size == 0 {
		size = s.Memory / 2
	}
	return size, max(1024, size>>12)
}

// ExitInfo is the end of a sandbox.
type ExitInfo struct {
	Refused     string // why no program has run in it
	Code        int    // of the program, or 128 + its signal; -1: the sandbox was killed; with Refused as in a shell
	Signal      string // that has killed the program, such as SIGSEGV; "": none, or the whole sandbox was killed
	OutOfMemory bool   // the kernel killed a process for lack of memory
	Evicted     bool   // and the sandbox was below its own limit
	Peak        int64  // bytes of memory

	// The files in Spec.Home and in Spec.WorkDir, by relative paths. Hidden files and caches are left out.
	LostInHome, LostInDir []string

	Killed        []string // names of the processes that were killed after the program had ended
	GroupRemained bool     // its process group was not empty by then

	HadScratch     bool // its /tmp had the Spec.ScratchLimits
	ScratchFull    bool // and was full at the end
	Processes      int  // its limit: Spec.Processes, or less on a small machine
	OutOfProcesses bool // the kernel refused a process or a thread at that limit
	RlimitOnly     bool // see Spec

	OpenFiles FileLimit // that the program got; zero on Windows
}

// programDir has Spec.Program, read-only.
const programDir = "/run"

// ProgramPath returns the path of Spec.Program as the program sees it.
func ProgramPath(name string) string { return path.Join(programDir, name) }

// hostPath returns the path on this machine for a path of the program. The error is fs.ErrNotExist if it is in no bind.
func hostPath(binds []Bind, name string) (string, error) {
	best := -1
	for i, b := range binds {
		if fspath.IsWithin(name, b.Inside) && (best < 0 || len(b.Inside) > len(binds[best].Inside)) {
			best = i
		}
	}

	if best < 0 {
		return "", &fs.PathError{Op: "find", Path: name, Err: fs.ErrNotExist}
	}
	rest := strings.TrimPrefix(name, strings.TrimSuffix(binds[best].Inside, "/"))
	return filepath.Join(binds[best].Host, filepath.FromSlash(rest)), nil
}
