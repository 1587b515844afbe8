package backup

import (
	"os"
	"syscall"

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

func sameDisk(a, b string) bool {
	var x, y unix.Stat_t
	return unix.Stat(a, &x) == nil && unix.Stat(b, &y) == nil && x.Dev == y.Dev
}

// endWithParent interrupts restic if this process is killed.
func endWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGINT} }
