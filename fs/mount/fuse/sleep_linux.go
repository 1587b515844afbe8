package fuse

import (
	"time"

	"dfs/net/procstat"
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
		case c.opcode == opRead: // a READ does not tell whether a page fault has caused it
			go func() { // a page fault may block the list of mappings until its request is answered
				if !procstat.MayMap(c.thread, uint64(c.node)) {
					c.stop()
				}
			}()
		default:
			c.stop()
		}
	}
	return len(requests)
}
