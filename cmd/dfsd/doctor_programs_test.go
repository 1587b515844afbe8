package main

import (
	"runtime"
	"testing"
)

func TestEvaluateRuntimes(t *testing.T) {
	works := taskRuntimeAvailability{Runtime: "native"}
	python := taskRuntimeAvailability{Runtime: "python3", Missing: "there is no python3"}
	for _, c := range []struct {
		all []taskRuntimeAvailability
		ok  bool
		fix string
	}{
		{[]taskRuntimeAvailability{{Runtime: "starlark"}, works, {Runtime: "python3"}}, true, ""},
		{[]taskRuntimeAvailability{works, python}, true, ""}, // other peers have it
		{[]taskRuntimeAvailability{{Runtime: "native", Missing: "Linux is too old", Fix: "upgrade"}, python}, false,
			"upgrade"},
		{[]taskRuntimeAvailability{{Runtime: "native", Missing: "nobody knows why"}}, false, "run them on other peers"},
	} {
		if f := evaluateRuntimes(c.all, "linux"); f.OK != c.ok || f.Fix != c.fix {
			t.Errorf("%+v: %+v", c.all, f)
		}
		if f := evaluateRuntimes(c.all, "windows"); !f.OK {
			t.Errorf("%+v on Windows: %+v", c.all, f)
		}
	}
}

func TestWeakSandboxIsProblemOnlyWithTaskGroup(t *testing.T) {
	weaker := taskAbilities{Runtimes: []taskRuntimeAvailability{{Runtime: "native"}}, SandboxIncomplete: true}

	for _, hasTaskGroup := range []bool{false, true} {
		isProblem := hasTaskGroup && runtime.GOOS == "linux"
		if result := evaluateAbilities(weaker, hasTaskGroup); result.OK == isProblem {
			t.Errorf("with a task group: %v: %+v", hasTaskGroup, result)
		}
	}
}
