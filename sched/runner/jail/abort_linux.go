package jail

import (
	"bytes"
	"time"

	"golang.org/x/sys/unix"
)

// A process asks for the end of its sandbox through a file, see Spec.OnAbort. A pipe would not do: the process may have
// lost its inherited descriptors, and its output may be redirected.

const abortPollInterval = 200 * time.Millisecond

// watchAbort looks for AbortFile until the home is closed.
func (d *scratchDirs) watchAbort() {
	if d.onAbort == nil {
		return
	}
	go func() {
		for d.checkAbort() {
			time.Sleep(abortPollInterval)
		}
	}()
}

// checkAbort calls onAbort if AbortFile has a whole line. It reports whether a later check could find one.
func (d *scratchDirs) checkAbort() bool {
	home, err := d.home.SyscallConn()
	if d.onAbort == nil || err != nil {
		return false
	}

	var text []byte
	read := func(dir uintptr) {
		_ = WithFileRights(d.user, func() { text = readAbortFile(int(dir)) }) // as in lostFiles
	}
	if home.Control(read) != nil {
		return false
	}
	line, _, isWhole := bytes.Cut(text, []byte("\n"))
	if !isWhole && len(text) < abortReasonMax {
		return true
	}
	d.onAbort(string(line))
	return false
}

const abortReasonMax = 1024 // bytes

// readAbortFile follows no link, and does not wait for a pipe. It returns nil after an error.
func readAbortFile(home int) []byte {
	fd, err := unix.Openat(home, AbortFile, unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	defer unix.Close(fd)

	text := make([]byte, abortReasonMax)
	n, _ := unix.Read(fd, text)
	return text[:max(n, 0)]
}
