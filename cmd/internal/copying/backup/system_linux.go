package backup

import (
	"io/fs"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

// checkOwner refuses the peer of another user, also for root. That peer supplies the program and the variables of a
// schedule, and its owner could lay links for the files that a run writes.
func checkOwner(data string) error {
	var st unix.Stat_t
	if unix.Stat(data, &st) != nil || int(st.Uid) == os.Geteuid() { // a request to the peer explains errors
		return nil
	}
	next := "the same command as that user"
	if st.Uid == 0 {
		next = "the same command with sudo"
	}
	return cli.Hint(fault.New("backup", fault.Permission, "the peer belongs to %s", admin.UserName(int(st.Uid))),
		"%s", next)
}

func onSameDisk(a, b string) bool {
	var x, y unix.Stat_t
	return unix.Stat(a, &x) == nil && unix.Stat(b, &y) == nil && x.Dev == y.Dev
}

// endWithParent interrupts restic if this process is killed. One that may be paused would not notice that.
func endWithParent(pausable bool) *syscall.SysProcAttr {
	if pausable {
		return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	}
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGINT}
}

// pauseProcess stops a process, unless it has ended.
func pauseProcess(p *os.Process) (resume func()) {
	_ = p.Signal(syscall.SIGSTOP)
	return func() { _ = p.Signal(syscall.SIGCONT) }
}

func isClosedToOthers(dir fs.FileInfo) bool {
	return int(dir.Sys().(*syscall.Stat_t).Uid) == os.Geteuid() && dir.Mode()&0o077 == 0
}

func changeTime(info fs.FileInfo) time.Time {
	return time.Unix(info.Sys().(*syscall.Stat_t).Ctim.Unix())
}

// linkedInode returns the number of a file with several names, or 0.
func linkedInode(info fs.FileInfo) uint64 {
	if st := info.Sys().(*syscall.Stat_t); !info.IsDir() && st.Nlink > 1 {
		return st.Ino
	}
	return 0
}
