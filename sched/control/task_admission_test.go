package control

import (
	"strings"
	"testing"

	"dfs/sched/assign"
	"dfs/sched/plane"
)

func TestRefusalNamesServersBeforeMachinesThatTakeNoTasks(t *testing.T) {
	desk := plane.Proposer{Name: "desk1"}
	task := plane.Ready{Runtime: "native", NoSandbox: true}
	task.Applicant = plane.Applicant{Origin: plane.Origin{Submitter: desk, Restarter: desk}, HasUser: true, UID: 3000}
	members := []plane.Report{{Peer: "server1"}}
	for _, name := range []string{"desk1", "desk2", "desk3", "desk4", "desk5"} {
		members = append(members, plane.Report{Peer: name, Record: plane.MachineRecord{TakesNoTasks: true}})
	}

	lines := refusalsOfAll(members, task, "", false)

	if len(lines) != 2 || !strings.HasPrefix(lines[0], "server1: it requires the sandbox") ||
		!strings.HasSuffix(lines[1], assign.TakesNoTasks) {
		t.Errorf("got %q, want the server's setting, and then that the desks take no tasks", lines)
	}
}
