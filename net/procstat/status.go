package procstat

import (
	"strconv"
	"strings"
	"syscall"
)

// Status is the text of /proc/PID/status, as proc_pid_status(5) describes it. It is empty for a thread that has ended
// or is hidden, and then has no fields.
type Status string

// ReadStatus returns the status of a process or thread. Unlike Read, it never waits for that process.
func ReadStatus(pid int) Status { return readStatusFile(Path(uint32(pid), "status")) }

// ReadOwnStatus returns the status of this process, also if /proc knows it by another number.
func ReadOwnStatus() Status { return readStatusFile("/proc/self/status") }

// readStatusFile needs only three system calls for a usual status, because requests to a mount wait for it.
func readStatusFile(path string) (s Status) {
	fd, err := syscall.Open(path, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return ""
	}
	defer syscall.Close(fd)

	var buffer [4096]byte
	for {
		n, err := syscall.Read(fd, buffer[:])
		if err != nil {
			return ""
		}

		s += Status(buffer[:n])
		if n < len(buffer) { // the kernel has made the whole text at the first read
			return s
		}
	}
}

// Field returns the value of a field, or "". No program can forge a field, because the kernel escapes its name's line
// breaks.
func (s Status) Field(name string) string {
	label := name + ":\t"
	for line := range strings.SplitSeq(string(s), "\n") {
		if value, ok := strings.CutPrefix(line, label); ok {
			return value
		}
	}
	return ""
}

// ID returns the number in a field such as PPid, or 0.
func (s Status) ID(name string) uint32 {
	id, _ := strconv.ParseUint(s.Field(name), 10, 32)
	return uint32(id)
}

// IDs returns the numbers in a field such as Uid or Groups, or nil if any is invalid.
func (s Status) IDs(name string) (ids []uint32) {
	for word := range strings.FieldsSeq(s.Field(name)) {
		id, err := strconv.ParseUint(word, 10, 32)
		if err != nil {
			return nil
		}
		ids = append(ids, uint32(id))
	}
	return ids
}

// HasState reports whether the thread is in a state such as Running.
func (s Status) HasState(state byte) bool {
	value := s.Field("State")
	return value != "" && value[0] == state
}

// IsPending reports whether a signal waits for the thread or for its whole process.
func (s Status) IsPending(signal syscall.Signal) bool {
	forThread, _ := strconv.ParseUint(s.Field("SigPnd"), 16, 64)
	forProcess, _ := strconv.ParseUint(s.Field("ShdPnd"), 16, 64)
	return (forThread|forProcess)&(1<<(signal-1)) != 0
}
