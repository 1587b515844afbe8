package main

import (
	"runtime"
	"testing"
)

func TestEvaluateRuntimes(t *testing.T) {
	native := taskRuntimeAvailability{Runtime: "native"}
	missingPython := taskRuntimeAvailability{Runtime: "python3", Missing: "there is no python3"}
	for _, c := range []struct {
		runtimes []taskRuntimeAvailability
		ok       bool
		fix      string
	}{
		{[]taskRuntimeAvailability{{Runtime: "starlark"}, native, {Runtime: "python3"}}, true, ""},
		{[]taskRuntimeAvailability{native, missingPython}, true, ""}, // other peers have it
		{[]taskRuntimeAvailability{{Runtime: "native", Missing: "Linux is too old", Fix: "upgrade"}, missingPython},
			false, "upgrade"},
		{[]taskRuntimeAvailability{{Runtime: "native", Missing: "nobody knows why"}}, false, "run them on other peers"},
	} {
		if result := evaluateRuntimes(c.runtimes, "linux"); result.OK != c.ok || result.Fix != c.fix {
			t.Errorf("%+v: %+v", c.runtimes, result)
		}
		if result := evaluateRuntimes(c.runtimes, "windows"); !result.OK {
			t.Errorf("%+v on Windows: %+v", c.runtimes, result)
		}
	}
}

func TestWeakSandboxIsProblemOnlyWithTaskGroup(t *testing.T) {
	weakSandbox := taskAbilities{Runtimes: []taskRuntimeAvailability{{Runtime: "native"}}, SandboxIncomplete: true}

	for _, hasTaskGroup := range []bool{false, true} {
		isProblem := hasTaskGroup && runtime.GOOS == "linux"
		if result := evaluateAbilities(weakSandbox, hasTaskGroup); result.OK == isProblem {
			t.Errorf("with a task group: %v: %+v", hasTaskGroup, result)
		}
	}
}

func TestDoctorAdvisesNoWeakerSandboxForTaskGroup(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has a sandbox")
	}
	const weaken = "dfsd config set weaker-sandbox true"
	abilities := taskAbilities{
		SandboxIncomplete: true,
		Runtimes:          []taskRuntimeAvailability{{Runtime: "native", Missing: "no Landlock", Fix: weaken}},
	}

	for _, hasTaskGroup := range []bool{false, true} {
		if result := evaluateAbilities(abilities, hasTaskGroup); result.OK || (result.Fix == weaken) == hasTaskGroup {
			t.Errorf("with a task group: %v: %+v", hasTaskGroup, result)
		}
	}
}
