package fuse

import (
	"os"
	"strconv"
	"strings"
	"time"

	"dfs/fs/meta"
)

// Before a suspension the kernel freezes all programs. It cannot freeze one that waits for a reply, because no wait in
// request_wait_answer is TASK_FREEZABLE. The freezer causes an INTERRUPT, but it freezes this daemon at the same time.
// So the replies must be sent beforehand.

// EndWaits makes the waiting requests fail that began before a time. It returns the number of all that still wait.
//
// It spares the pages of mapped files, although they may keep the machine awake. A failed READ for a page fault kills
// the program with SIGBUS (filemap_fault), and a failed WRITE of such a page loses its bytes.
func (s *Server) EndWaits(before time.Time) (waiting int) {
	requests := s.raw.waitingRequests.all()
	for _, c := range requests {
		switch {
		case !c.began.Before(before) || c.isMappedWrite || c.seenByEndWaits.Swap(true):
		case c.opcode == opRead:
			go func() { // a page fault may block the list of mappings until its request is answered
				if !mayMap(c.thread, c.node) {
					c.stop()
				}
			}()
		default:
			c.stop()
		}
	}
	return len(requests)
}

// mayMap is false if a thread has certainly not mapped a file. A READ does not tell whether a page fault has caused it.
func mayMap(thread uint32, ino meta.Ino) bool {
	text, err := os.ReadFile("/proc/" + strconv.FormatUint(uint64(thread), 10) + "/maps")
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) > 4 {
			// overlayfs shows its own device, and may change the high bits of the number.
			if n, _ := strconv.ParseUint(f[4], 10, 64); uint32(n) == uint32(ino) {
				return true
			}
		}
	}
	return err != nil || len(text) == 0
}
