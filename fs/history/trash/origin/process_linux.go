package origin

import (
	"os"
	"strconv"
	"strings"
	"sync"

	"dfs/net/procstat"
)

// procIsOurs reports whether /proc belongs to the process namespace of this process. Otherwise the numbers in the
// kernel's requests name other processes there.
var procIsOurs = sync.OnceValue(func() bool {
	self, _ := os.Readlink("/proc/self")
	return self == strconv.Itoa(os.Getpid())
})

var ownUser = sync.OnceValue(func() string { return strconv.Itoa(os.Getuid()) })

// Describe returns the process of a thread, or the zero Process if it has ended or cannot be seen. It reads
// proc_pid_status(5), because a read of stat blocks during an execve, which may wait for this daemon.
func Describe(thread uint32) Process {
	if !procIsOurs() {
		return Process{}
	}

	status := procstat.ReadStatus(int(thread))
	realUser, _, _ := strings.Cut(status.Field("Uid"), "\t")
	return Process{
		Name:      strings.Clone(status.Field("Name")), // or it would keep the whole text in memory
		ID:        status.ID("Tgid"),
		Parent:    status.ID("PPid"),
		IsTrusted: realUser == "0" || realUser == ownUser(),
	}
}
