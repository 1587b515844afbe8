package plane

import (
	"strings"
	"testing"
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
