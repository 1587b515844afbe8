// Package trust records which tasks the user of `dfsd dev --trust-own-tasks` has submitted. These trusted tasks may run
// with any part of the sandbox missing.
//
// Other machines can write the log, so nothing in it can prove the origin of a task. The proof is a Mark in the memory
// of `dfsd dev` (OwnTaskRegistry), which the sidecars of its peers reach through a socket in their data directories
// (Client).
package trust

import (
	"crypto/sha256"
	"fmt"
	"net"
	"os"

	"dfs/cluster/admin"
	"dfs/sched/plane"
)

const socketName = "dev.sock"

// Mark is the digest of something that the user has sent.
type Mark [sha256.Size]byte

// TaskMarks returns the marks of tasks with consecutive ids, as the log has them. They cover the work too, because a
// recovered cluster may give out an id again. They leave out what a retry may change, so a retry
// neither takes trust away nor has to grant any.
func TaskMarks(firstID uint64, program []byte, specs ...plane.Spec) (marks []Mark) {
	sum := sha256.Sum256(program)
	for i, s := range specs {
		encodedTask := plane.Encode(&plane.Submit{Program: sum[:], Tasks: []plane.Spec{s.Unchanging()}})
		marks = append(marks, sha256.Sum256(fmt.Appendf(nil, "task %d %s", firstID+uint64(i), encodedTask)))
	}
	return marks
}

// InputMark returns the mark of a part of a task's standard input.
func InputMark(task uint64, from int64, data []byte, end bool) Mark {
	return sha256.Sum256(fmt.Appendf(nil, "input %d %d %t %s", task, from, end, data))
}

// SameUser reports whether the kernel names the user of this process for the other end of conn.
func SameUser(conn net.Conn) bool {
	user, _ := admin.UserOf(conn)
	return user >= 0 && user == os.Getuid()
}

// taskDigestRequest is a line of JSON, which the OwnTaskRegistry answers with true or false.
type taskDigestRequest struct {
	Verb  string
	Marks []Mark
}

// The verbs. The effects of announce and lend end with their connection.
const (
	verbAnnounce = "announce" // marks may follow, so that questions must wait
	verbGrant    = "grant"    // adds marks
	verbLend     = "lend"     // adds one mark
	verbAsk      = "ask"      // about one mark
)
