package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/net/testenv"
)

func TestResumeRunsWhatFailedOrChanged(t *testing.T) {
	testenv.NeedAll(t, "builds programs")
	t.Chdir(t.TempDir())
	write := func(name, text string) {
		os.Mkdir(filepath.Dir(name), 0o755)
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	run := func(when string, passed, failed int) {
		var out strings.Builder
		n := newTotals(&out, false)
		err := resume(t.Context(), n, options{resume: "passed", timeout: time.Hour}, []string{"m/a", "m/b"})
		if err != nil || n.passed != passed || n.failed != failed {
			t.Fatalf("%s: %d tests passed and %d failed: %v\n%s", when, n.passed, n.failed, err, &out)
		}
	}
	write("go.mod", "module m\n")
	write("lib/lib.go", "package lib")
	write("a/a_test.go", `package a; import ("testing"; _ "m/lib"); func TestA(*testing.T) {}`)
	write("b/b_test.go", `package b; import ("testing"; "os"); func TestB(*testing.T) {}
		func TestBad(t *testing.T) { if os.Getenv("MENDED") == "" { t.Fail() } }`)
	run("at first", 2, 1)
	t.Setenv("MENDED", "1")
	run("after a failure", 1, 0)
	run("after a success", 0, 0)
	write("lib/lib.go", "package lib // changed")
	run("after a change of an import", 1, 0)
	write("b/testdata/case", "new")
	run("after a change of test data", 2, 0)
}
