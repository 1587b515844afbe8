package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
)

// NeedProgram returns the path of a program from a Debian package. If it is missing, the test is skipped with a hint
// how to install it. In CI, which installs all of them, the test fails.
func NeedProgram(t testing.TB, program, pkg string) string {
	t.Helper()
	if path, err := exec.LookPath(program); err == nil {
		return path
	}
	// PostgreSQL's programs are not in PATH, because several versions can be installed.
	if found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/" + program); len(found) > 0 {
		return slices.Max(found)
	}
	SkipOrFail(t, fmt.Sprintf("%s is missing: apt-get install %s", program, pkg))
	return ""
}

// SkipOrFail skips a test and gives the reason. In CI the test fails instead, because nobody would notice the skip.
func SkipOrFail(t testing.TB, why string) {
	t.Helper()
	if os.Getenv("CI") == "true" {
		t.Fatal(why)
	}
	t.Skip(why)
}
