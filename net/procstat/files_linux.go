package procstat

import (
	"io"
	"iter"
	"math"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"dfs/net/mountinfo"
)

// PIDs returns the processes that /proc shows.
func PIDs() (pids []uint32, err error) {
	entries, err := os.ReadDir("/proc")
	for _, e := range entries {
		if name := e.Name(); '0' <= name[0] && name[0] <= '9' {
			pid, _ := strconv.ParseUint(name, 10, 32)
			pids = append(pids, uint32(pid))
		}
	}
	return pids, err
}

// Cwd returns the working directory of a thread, or "" if it is hidden. It sends no request to a mount.
func Cwd(thread uint32) string {
	dir, _ := os.Readlink(Path(thread, "cwd"))
	return dir
}

// Descriptors yields the number of each descriptor of a process, and the target of its link in /proc. It follows no
// link, so it sends no request to a mount.
func Descriptors(pid uint32) iter.Seq2[string, string] {
	return func(yield func(fd, target string) bool) {
		dir, err := os.Open(Path(pid, "fd"))
		if err != nil {
			return
		}
		defer dir.Close()

		fds, _ := dir.Readdirnames(-1) // the process may have ended
		target := make([]byte, unix.PathMax)
		for _, fd := range fds {
			n, err := unix.Readlinkat(int(dir.Fd()), fd, target)
			if err == nil && !yield(fd, string(target[:n])) {
				return
			}
		}
	}
}

// ReadFDInfo returns the proc_pid_fdinfo(5) of a descriptor, whose fields look like those of a Status.
func ReadFDInfo(pid uint32, fd string) (Status, error) {
	text, err := os.ReadFile(Path(pid, "fdinfo/"+fd))
	return Status(text), err
}

// MountTables yields each distinct table of mounts among those of some processes, with the first process that has it.
func MountTables(pids []uint32) iter.Seq2[uint32, []mountinfo.Mount] {
	return func(yield func(uint32, []mountinfo.Mount) bool) {
		seen := map[string]bool{}
		for _, pid := range pids {
			if table := readTableIfNew(pid, seen); table != nil && !yield(pid, table) {
				return
			}
		}
	}
}

// readTableIfNew returns the mounts of a process, unless it has ended or an earlier process had the same ones. The ID
// of the first mount tells tables apart, because only root may ask for the namespaces of other users' processes.
func readTableIfNew(pid uint32, seen map[string]bool) []mountinfo.Mount {
	f, err := os.Open(Path(pid, "mountinfo"))
	if err != nil {
		return nil
	}
	defer f.Close()
	start := make([]byte, 32) // the kernel formats only the lines that are read
	if _, err := io.ReadFull(f, start); err != nil || seen[string(start)] {
		return nil
	}
	rest, err := io.ReadAll(f)
	seen[string(start)] = err == nil
	table, _ := mountinfo.Parse(string(start) + string(rest))
	return table
}

// SystemCall returns the number of the system call in which a thread waits. That is not known if this process may not
// inspect the thread, and for threads of the kernel and of 32-bit programs.
func SystemCall(thread uint32) (number int, known bool) {
	for range 100 {
		text, err := os.ReadFile(Path(thread, "syscall"))
		if err != nil {
			return 0, false
		}
		if !strings.HasPrefix(string(text), "running") {
			return parseSystemCall(string(text))
		}
		time.Sleep(20 * time.Microsecond) // it has sent a request to a mount, and is about to wait for the reply
	}
	return 0, false
}

// parseSystemCall reads a proc_pid_syscall(5): the call's number, its arguments, the stack pointer and the program
// counter.
func parseSystemCall(line string) (number int, known bool) {
	fields := strings.Fields(line)
	if len(fields) < 3 {
		return 0, false
	}
	number, numberErr := strconv.Atoi(fields[0])
	stack, stackErr := strconv.ParseUint(fields[len(fields)-2], 0, 64)

	// Threads of the kernel, such as io_uring's, have no stack pointer. 32-bit programs use other call numbers.
	isForeign := stack == 0 || (strconv.IntSize == 64 && stack <= math.MaxUint32)
	return number, numberErr == nil && stackErr == nil && !isForeign
}
