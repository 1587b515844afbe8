package procstat

import (
	"os"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The functions here identify a file by the low 32 bits of its inode number alone, because overlayfs shows its own
// device, and may change the high bits. So they can take another file for the given one, but never miss it.

// mapsTimeout limits the wait for a process whose mappings are locked. A page fault or an execve locks them, and may
// itself be waiting for the caller.
const mapsTimeout = time.Second

// MayMap returns false if a process or thread has certainly not mapped the file with the inode number ino. It waits as
// long as the mappings are locked.
func MayMap(pid uint32, ino uint64) bool { return searchMaps(pid, ino, false) }

// MayMapForWriting returns false if a process or thread certainly has no shared, writable mapping of the file with the
// inode number ino. It returns true if the process is hidden, has ended, or keeps its mappings locked for a second.
func MayMapForWriting(pid uint32, ino uint64) bool {
	answer := make(chan bool, 1)
	go func() {
		mapped, supported := queryWritableMaps(pid, ino)
		answer <- mapped || (!supported && searchMaps(pid, ino, true))
	}()

	timeout := time.NewTimer(mapsTimeout)
	defer timeout.Stop()
	select {
	case mapped := <-answer:
		return mapped
	case <-timeout.C:
		return true
	}
}

// searchMaps looks for a file in the text of proc_pid_maps(5). It returns true if that is unreadable or empty.
func searchMaps(pid uint32, ino uint64, onlySharedWritable bool) bool {
	text, err := os.ReadFile(Path(pid, "maps"))
	for line := range strings.Lines(string(text)) {
		_, rest, _ := strings.Cut(line, " ")
		permissions, rest, _ := strings.Cut(rest, " ")
		if onlySharedWritable && !(strings.Contains(permissions, "w") && strings.Contains(permissions, "s")) {
			continue
		}
		if fields := strings.Fields(rest); len(fields) > 2 { // offset, device, inode
			if n, _ := strconv.ParseUint(fields[2], 10, 64); uint32(n) == uint32(ino) {
				return true
			}
		}
	}
	return err != nil || len(text) == 0
}

// mapQuery is the kernel's struct procmap_query.
type mapQuery struct {
	size, flags, address uint64
	start, end           uint64
	_                    [3]uint64
	ino                  uint64
	_                    [4]uint64
}

const (
	ioctlMapQuery = 0xc0686611 // PROCMAP_QUERY

	queryWritable       = 0x02
	queryShared         = 0x08
	queryCoveringOrNext = 0x10
	queryFileBacked     = 0x20
)

// queryWritableMaps is searchMaps for shared, writable mappings, but lets the kernel skip all others. That is much
// faster, and needs Linux 6.11.
func queryWritableMaps(pid uint32, ino uint64) (mayMap, supported bool) {
	fd, err := unix.Open(Path(pid, "maps"), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return true, true
	}
	defer unix.Close(fd)

	for address := uint64(0); ; {
		q := mapQuery{flags: queryWritable | queryShared | queryCoveringOrNext | queryFileBacked, address: address}
		q.size = uint64(unsafe.Sizeof(q))
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), ioctlMapQuery, uintptr(unsafe.Pointer(&q)))
		switch {
		case errno == unix.ENOENT: // no further mapping
			return false, true
		case errno != 0:
			return false, false
		case uint32(q.ino) == uint32(ino):
			return true, true
		}
		address = q.end
	}
}
