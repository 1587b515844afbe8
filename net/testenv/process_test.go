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
	const endVar = "DFS_TEST_END"
	ends := map[string]struct {
		end            func(t *testing.T)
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
	if name := os.Getenv(endVar); name != "" {
		if !RanInOwnProcess(t) {
			ends[name].end(t)
		}
		return
	}

	for name, want := range ends {
		parent := exec.Command(os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
		parent.Env = append(os.Environ(), endVar+"="+name)

		out, err := parent.CombinedOutput()

		// The lines of the child are indented.
		hasResult := strings.Contains(string(out), "\n--- "+want.result+": "+t.Name())
		if !hasResult || !strings.Contains(string(out), want.reason) || (err != nil) != (want.result == "FAIL") {
			t.Errorf("%s: want %s with %q, got %v:\n%s", name, want.result, want.reason, err, out)
		}
	}
}
