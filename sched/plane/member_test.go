package plane

import (
	"strings"
	"testing"

	"dfs/cluster/level"
)

func TestMemberTaskNeedsPeerWithSandboxAndRights(t *testing.T) {
	task := Task{Owner: MemberOwner(1000), Spec: Spec{Runtime: "native", Network: true}}
	all := RuntimesOf("native") | WholeSandbox | MemberNetwork
	for bits, want := range map[uint64]string{
		all:                         "",
		all | RunBy(1000):           "",
		all | RunBy(100):            "neither root",
		all &^ WholeSandbox:         "whole sandbox",
		all &^ MemberNetwork:        "task-network",
		all &^ RuntimesOf("native"): "cannot run native programs",
	} {
		got := (&Report{Runtimes: bits}).Lacks(task.Ready())
		if !strings.Contains(got, want) || (want == "" && got != "") {
			t.Errorf("%x: %q, want %q", bits, got, want)
		}
	}
}

// Earlier versions would run such a task with all rights in the control plane.
func TestMemberTasksNeedProgramsLevel(t *testing.T) {
	s := Submit{Owner: MemberOwner(1000), Program: []byte("x"), Tasks: []Spec{taskSpec("a")}}
	for _, op := range []Op{&s, &SubmitTo{s, "host-a"}, &SubmitAll{All: []Submit{s}}} {
		if got := (Part{}).LevelOf(Encode(op)[1:]); got != level.Programs {
			t.Errorf("%s: level %d", opName(op), got)
		}
	}
}
