package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/net/testenv"
)

// testModule is a small tree in the current directory. Its TestBad in package b fails until MENDED is set.
type testModule struct {
	*testing.T
	options options
}

func newModule(t *testing.T, opts options) testModule {
	testenv.NeedAll(t, "builds programs")
	t.Chdir(t.TempDir())
	opts.timeout = time.Hour
	opts.packages = []string{"./..."}
	m := testModule{t, opts}
	m.write("go.mod", "module m\n")
	m.write("lib/lib.go", "package lib")
	m.write("a/a_test.go", `package a; import ("testing"; _ "m/lib"); func TestBad(*testing.T) {}`)
	m.write("b/b_test.go", `package b; import ("testing"; "os"); func TestB(*testing.T) {}
		func TestBad(t *testing.T) { if os.Getenv("MENDED") == "" { t.Fail() } }`)
	return m
}

func (m testModule) write(name, text string) {
	os.Mkdir(filepath.Dir(name), 0o755)
	if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
		m.Fatal(err)
	}
}

func (m testModule) runAndExpect(when string, passed, failed int) (printed string) {
	m.Helper()
	var out strings.Builder
	n := newTotals(&out, m.options.ci)
	runAll(m.Context(), n, m.options)
	if n.passed != passed || n.failed != failed {
		m.Fatalf("%s: %d tests passed and %d failed\n%s", when, n.passed, n.failed, &out)
	}
	return out.String()
}

func TestResumeRunsWhatFailedOrChanged(t *testing.T) {
	m := newModule(t, options{resume: "passed", byPackage: true})
	m.runAndExpect("at first", 2, 1)
	t.Setenv("MENDED", "1")
	m.runAndExpect("after a failure", 1, 0)
	m.runAndExpect("after a success", 0, 0)
	m.write("lib/lib.go", "package lib // changed")
	m.runAndExpect("after a change of an import", 1, 0)
	m.write("b/testdata/case", "new")
	m.runAndExpect("after a change of test data", 2, 0)
}

func TestResumeNeedsAnUnchangedTree(t *testing.T) {
	m := newModule(t, options{resume: "passed"})
	m.write(".gitignore", "passed\n")
	const commit = "git init && git add . && git -c user.name=test -c user.email=test@example.org commit -m first"
	if out, err := exec.Command("sh", "-c", commit).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	m.runAndExpect("at first", 2, 1)
	t.Setenv("MENDED", "1")
	m.runAndExpect("after a failure", 1, 0)
	m.runAndExpect("after a success", 0, 0)
	m.write("README.md", "no package imports this")
	m.runAndExpect("after a change", 3, 0)
}

func TestResumeTriesSkippedTestsAgain(t *testing.T) {
	m := newModule(t, options{resume: "passed", byPackage: true})
	m.write("b/b_test.go", `package b; import ("testing"; "os")
		func TestB(t *testing.T) { t.Run("part", func(t *testing.T) { if os.Getenv("TOOL") == "" { t.Skip() } }) }`)
	m.runAndExpect("without the tool", 1, 0)
	t.Setenv("TOOL", "1")
	m.runAndExpect("with it", 1, 0)
}

func TestResumeHidesNoFailureThatNoTestReports(t *testing.T) {
	m := newModule(t, options{resume: "passed", byPackage: true, ci: true})
	m.write("a/a_test.go", `package a; import "testing"
		func TestSkips(t *testing.T) { t.Run("part", func(t *testing.T) { t.Skip("no disk") }) }`)
	m.write("b/b_test.go", `package b; import ("testing"; "os"); var leaked int
		func TestLeaks(*testing.T) { leaked++ }
		func TestMain(m *testing.M) { m.Run(); os.Exit(leaked) }`)
	m.runAndExpect("at first", 1, 2)
	m.runAndExpect("again", 1, 2)
}
