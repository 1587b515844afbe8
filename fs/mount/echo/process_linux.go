package echo

import (
	"cmp"
	"encoding/gob"
	"errors"
	"os"
	"runtime"
	"strconv"

	"golang.org/x/sys/unix"

	"dfs/net/fault"
	"dfs/net/procstat"
)

const processName = "dfs-echo" // shown by ps

// stepRequest is the daemon's message to the process. The answer is an error number.
type stepRequest struct {
	Step
	Point string // of the mount
	Token uint64 // see ActiveStep
}

// Main is dfs-echo. It carries out requests until its daemon has ended.
func Main() error {
	runtime.LockOSThread() // the daemon recognises the calls by their thread
	_ = os.WriteFile("/proc/self/comm", []byte(processName), 0)
	if err := CheckSupport(); err != nil {
		return err
	}

	requests, answers := gob.NewDecoder(os.Stdin), gob.NewEncoder(os.Stdout)
	for err := answers.Encode(uint32(unix.Gettid())); err == nil; {
		var request stepRequest
		if err = requests.Decode(&request); err == nil {
			errno, _ := errors.AsType[unix.Errno](request.run())
			err = answers.Encode(uint32(errno))
		}
	}
	return nil
}

// run opens the places of a step, and makes its call if the daemon agrees. It leaves no descriptor open.
func (r *stepRequest) run() error {
	root, err := unix.Open(r.Point, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(root)

	paths := []string{cmp.Or(r.From.Path, r.To.Path)}
	switch r.Call {
	case Move:
		paths = append(paths, r.To.Path)
	case Touch, Close:
		paths[0] += "/" + r.To.Name
	}

	fds := make([]int, len(paths))
	for i, path := range paths {
		fds[i], err = openBelow(root, path)
		if err != nil {
			return err
		}
		defer unix.Close(fds[i])
	}

	var proof unix.Statfs_t
	if err := unix.Fstatfs(fds[0], &proof); err != nil {
		return err
	}
	if proof.Type != unix.FUSE_SUPER_MAGIC || proof.Files != r.Token { // an overlay passes the token on
		return unix.EXDEV
	}

	if err = r.makeCall(fds); err == nil && r.Dir && (r.Call == Create || r.Call == Move) {
		// A look-up restores the kernel's entry. The daemon refuses it if there was none.
		if fd, err := openBelow(fds[len(fds)-1], r.To.Name); err == nil {
			unix.Close(fd)
		}
	}
	return err
}

func openBelow(dir int, path string) (int, error) {
	return unix.Openat2(dir, path, &unix.OpenHow{
		Flags:   unix.O_PATH | unix.O_NOFOLLOW | unix.O_CLOEXEC,
		Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_XDEV | unix.RESOLVE_NO_SYMLINKS,
	})
}

func (r *stepRequest) makeCall(fds []int) error {
	switch fd := fds[0]; {
	case r.Call == Create && r.Dir:
		return unix.Mkdirat(fd, r.To.Name, 0)
	case r.Call == Create:
		return unix.Mknodat(fd, r.To.Name, unix.S_IFREG, 0)
	case r.Call == Remove && r.Dir:
		return unix.Unlinkat(fd, r.From.Name, unix.AT_REMOVEDIR)
	case r.Call == Remove:
		return unix.Unlinkat(fd, r.From.Name, 0)
	case r.Call == Move:
		return unix.Renameat2(fd, r.From.Name, fds[1], r.To.Name, unix.RENAME_NOREPLACE)
	}

	file := "/proc/self/fd/" + strconv.Itoa(fds[0])
	if r.Call == Touch {
		return unix.Removexattr(file, Attribute)
	}

	fd, err := unix.Open(file, unix.O_WRONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0) // it must not wait for a lease
	if err != nil {
		return err
	}
	// CLOSE_WRITE follows in any case, so their errors must not cause another try.
	_ = unix.Fremovexattr(fd, Attribute)
	_ = unix.Fallocate(fd, unix.FALLOC_FL_KEEP_SIZE, 0, 1)
	return unix.Close(fd)
}

// CheckSupport returns an error if this machine cannot have events.
func CheckSupport() error {
	if !procstat.IsOurs() {
		return fault.New("echo", fault.Unsupported, "/proc belongs to another namespace")
	}
	fd, err := unix.Openat2(unix.AT_FDCWD, "/", &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC})
	if err != nil {
		return fault.New("echo", fault.Unsupported, "events need openat2 of Linux 5.6: %v", err)
	}
	return unix.Close(fd)
}
