package origin

import (
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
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
func Describe(thread uint32) (p Process) {
	if !procIsOurs() {
		return p
	}

	fd, err := syscall.Open("/proc/"+strconv.FormatUint(uint64(thread), 10)+"/status", syscall.O_CLOEXEC, 0)
	if err != nil {
		return p
	}
	defer syscall.Close(fd)

	var head [384]byte
	n, _ := syscall.Read(fd, head[:])

	number := func(text string) uint32 {
		id, _ := strconv.ParseUint(text, 10, 32)
		return uint32(id)
	}
	for line := range strings.SplitSeq(string(head[:max(n, 0)]), "\n") {
		switch key, value, _ := strings.Cut(line, ":\t"); key {
		case "Name":
			p.Name = strings.Clone(value)
		case "Tgid":
			p.ID = number(value)
		case "PPid":
			p.Parent = number(value)
		case "Uid":
			realUser, _, isWhole := strings.Cut(value, "\t")
			p.IsTrusted = isWhole && (realUser == "0" || realUser == ownUser())
		}
	}
	return p
}
