package plane

import (
	"strings"
	"testing"

	"dfs/cluster/level"
)

func TestMemberTaskNeedsPeerWithSandboxAndRights(t *testing.T) {
	task := Task{Owner: MemberOwner(1000), Spec: Spec{Runtime: "native", Network: true}}
	allAbilities := RuntimesOf("native") | WholeSandbox | MemberNetwork
	for abilities, want := range map[uint64]string{
		allAbilities:                         "",
		allAbilities | RunBy(1000):           "",
		allAbilities | RunBy(100):            "neither root",
		allAbilities &^ WholeSandbox:         "whole sandbox",
		allAbilities &^ MemberNetwork:        "task-network",
		allAbilities &^ RuntimesOf("native"): "cannot run native programs",
	} {
		got := (&Report{Runtimes: abilities}).Lacks(task.Ready())
		if !strings.Contains(got, want) || (want == "" && got != "") {
			t.Errorf("%x: %q, want %q", abilities, got, want)
		}
	}
}

// Earlier versions would run such a task with all rights in the control plane.
func TestMemberTasksNeedProgramsLevel(t *testing.T) {
	submit := Submit{Owner: MemberOwner(1000), Program: []byte("x"), Tasks: []Spec{taskSpec("a")}}
	for _, op := range []Op{&submit, &SubmitTo{submit, "host-a"}, &SubmitAll{All: []Submit{submit}}} {
		if got := (Part{}).LevelOf(Encode(op)[1:]); got != level.Programs {
			t.Errorf("%s: level %d", opName(op), got)
		}
	}
}
