package testenv

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

var setByParent bool

func TestOwnProcessSharesNoMemory(t *testing.T) {
	if os.Getenv(ownProcessVar) == "" {
		setByParent = true
	}

	t.Run("a name (with signs)+", func(t *testing.T) {
		if RanInOwnProcess(t) {
			return
		}
		if setByParent {
			t.Error("the test runs in the first process")
		}
	})
}

func TestOwnProcessPassesOnItsResult(t *testing.T) {
	const outcomeVar = "DFS_TEST_END"
	outcomes := map[string]struct {
		finish         func(t *testing.T)
		result, reason string
	}{
		"pass":       {func(t *testing.T) { t.Log("measured") }, "PASS", "measured"},
		"failure":    {func(t *testing.T) { t.Error("too much") }, "FAIL", "too much"},
		"panic":      {func(*testing.T) { panic("a defect") }, "FAIL", "a defect"},
		"early exit": {func(*testing.T) { os.Exit(0) }, "FAIL", "without a result"},
		"skip":       {func(t *testing.T) { t.Skip("no device") }, "SKIP", "no device"},
		"skipped subtest": {
			func(t *testing.T) { t.Run("part", func(t *testing.T) { t.Skip("no device") }) }, "SKIP", "no device",
		},
	}
	if name := os.Getenv(outcomeVar); name != "" {
		if !RanInOwnProcess(t) {
			outcomes[name].finish(t)
		}
		return
	}

	for name, want := range outcomes {
		parent := exec.Command(os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
		parent.Env = append(os.Environ(), outcomeVar+"="+name)

		out, err := parent.CombinedOutput()

		// The lines of the child are indented.
		hasResult := strings.Contains(string(out), "\n--- "+want.result+": "+t.Name())
		if !hasResult || !strings.Contains(string(out), want.reason) || (err != nil) != (want.result == "FAIL") {
			t.Errorf("%s: want %s with %q, got %v:\n%s", name, want.result, want.reason, err, out)
		}
	}
}
