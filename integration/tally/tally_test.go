package main

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/net/testenv"
)

func collect(t *testing.T, ci bool, stream string) (*runTotals, string) {
	t.Helper()
	out, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	n := newTotals(out, ci)
	if err := newCollector(n).read(strings.NewReader(stream)); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(out.Name())
	if err != nil {
		t.Fatal(err)
	}
	return n, string(text)
}

func TestOnlyLeafTestsAreCounted(t *testing.T) {
	n, text := collect(t, false, `
{"Action":"run","Package":"p","Test":"TestA"}
{"Action":"run","Package":"p","Test":"TestA/x"}
{"Action":"pass","Package":"p","Test":"TestA/x"}
{"Action":"run","Package":"p","Test":"TestA/y"}
{"Action":"output","Package":"p","Test":"TestA/y","Output":"the reason\n"}
{"Action":"fail","Package":"p","Test":"TestA/y"}
{"Action":"fail","Package":"p","Test":"TestA"}
{"Action":"run","Package":"p","Test":"TestB"}
{"Action":"pass","Package":"p","Test":"TestB"}
{"Action":"run","Package":"p","Test":"TestC"}
{"Action":"output","Package":"p","Test":"TestC","Output":"    c_test.go:7: no disk\n"}
{"Action":"skip","Package":"p","Test":"TestC"}
{"Action":"fail","Package":"p"}
`)
	if n.passed != 2 || n.failed != 1 || !slices.Equal(n.skips, []skippedTest{{"p.TestC", "no disk"}}) {
		t.Errorf("passed %d, failed %d, skips %q", n.passed, n.failed, n.skips)
	}
	if !strings.Contains(text, "FAIL p.TestA/y\nthe reason\n") {
		t.Errorf("printed %q", text)
	}
}

// A long run prints what it has done so far.
func TestSlowTestsArePrinted(t *testing.T) {
	out, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	n := newTotals(out, false)
	n.slow = 5 * time.Second
	if err := newCollector(n).read(strings.NewReader(`
{"Action":"pass","Package":"p","Test":"TestA","Elapsed":5.7}
{"Action":"pass","Package":"p","Test":"TestB","Elapsed":4.9}
{"Action":"pass","Package":"p","Elapsed":11}
`)); err != nil {
		t.Fatal(err)
	}
	if text, _ := os.ReadFile(out.Name()); string(text) != "\npassed p.TestA 6s\n" {
		t.Errorf("printed %q", text)
	}
}

func TestBuildErrorCountsAsFailure(t *testing.T) {
	n, text := collect(t, false, `
{"ImportPath":"p [p.test]","Action":"build-output","Output":"p.go:1: syntax\n"}
{"ImportPath":"p [p.test]","Action":"build-fail"}
{"Action":"fail","Package":"p","FailedBuild":"p [p.test]"}
`)
	if n.failed != 1 || !strings.Contains(text, "p.go:1: syntax") {
		t.Errorf("failed %d, printed %q", n.failed, text)
	}
}

func TestPanicCountsAsFailure(t *testing.T) {
	n, text := collect(t, false, `
{"Action":"run","Package":"p","Test":"TestA"}
{"Action":"output","Package":"p","Test":"TestA","Output":"half\n"}
{"Action":"output","Package":"p","Output":"panic: boom\n"}
{"Action":"fail","Package":"p"}
`)
	if n.failed != 1 || !strings.Contains(text, "panic: boom") || !strings.Contains(text, "half") {
		t.Errorf("failed %d, printed %q", n.failed, text)
	}
}

func TestSkipForFUSEFailsInCI(t *testing.T) {
	stream := `
{"Action":"output","Package":"p","Test":"TestM","Output":"    m_test.go:7: no /dev/fuse\n"}
{"Action":"skip","Package":"p","Test":"TestM"}
`
	if n, _ := collect(t, true, stream); n.failed != 1 || len(n.skips) != 0 {
		t.Errorf("in CI: failed %d, skips %q", n.failed, n.skips)
	}
	if n, _ := collect(t, false, stream); n.failed != 0 || len(n.skips) != 1 {
		t.Errorf("elsewhere: failed %d, skips %q", n.failed, n.skips)
	}
}

// Without libfuse, the Windows mount is not tested. The output says how to install libfuse, and in CI the test has
// failed.
func TestSkipForLibfuseFailsInCI(t *testing.T) {
	for _, ci := range []bool{false, true} {
		out, err := os.Create(filepath.Join(t.TempDir(), "out"))
		if err != nil {
			t.Fatal(err)
		}
		n := newTotals(out, ci)
		n.skip(windowsFront+" through libfuse", "needs libfuse 3 and a compiler: apt-get install libfuse3-dev gcc\n")
		if ci != (n.failed == 1) || ci == (len(n.skips) == 1) {
			t.Errorf("CI %v: %d failed, skips %q", ci, n.failed, n.skips)
		}
		if !ci && !strings.Contains(n.skips[0].why, "apt-get install libfuse3-dev") {
			t.Errorf("%q does not say how to mend it", n.skips[0])
		}
		out.Close()
	}
}

func TestCIAcceptsOnlyListedSkips(t *testing.T) {
	t.Setenv("DFS_ALL", "1")
	for s, failed := range map[skippedTest]int{
		{"dfs/integration/guest.TestMount", "takes an hour: make test-guest runs it"}: 0,
		{"dfs/integration/guest.TestMount", "no disk"}:                                1,
		{"dfs/fs/meta.TestMount", "takes an hour: make test-guest runs it"}:           1,
		{"dfs/fs/meta.TestMount", "slow: " + testenv.ForAll}:                          1,
	} {
		n := newTotals(io.Discard, true)
		n.skip(s.name, "    a_test.go:1: a seed\n    a_test.go:2: "+s.why+"\n--- SKIP\n")
		if n.failed != failed {
			t.Errorf("%v: %d failed", s, n.failed)
		}
	}
}

func TestSkipsOfOtherTiersShareOneLine(t *testing.T) {
	var out strings.Builder
	n := newTotals(&out, false)
	n.skip("p.TestA", "slow: "+testenv.ForAll)
	n.skip("p.TestB", "boots a machine: "+testenv.ForAll)
	n.skip("p.TestC", "takes an hour: make test-guest runs it")
	n.skip("p.TestD", "needs root")
	n.print()
	const want = `skipped (needs root) p.TestD
left to other tiers: 2 for make test-all, 1 for make test-guest
0 passed, 0 failed, 4 skipped
`
	if out.String() != want {
		t.Errorf("printed\n%s", &out)
	}
}

func TestCostsArePrinted(t *testing.T) {
	n, _ := collect(t, false, `
{"Action":"pass","Package":"p","Test":"TestA","Elapsed":2}
{"Action":"pass","Package":"p","Test":"TestB","Elapsed":7}
`)
	n.costs.addStageTime("vet", time.Second)
	n.costs.addStageTime("vet", 3*time.Second)
	var out strings.Builder
	n.costs.print(&out)
	for _, want := range []string{"7 s  p.TestB\n      2 s  p.TestA\n", "4 s  vet\n"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in %q", want, &out)
		}
	}
}

func TestLastLineHasTheCounts(t *testing.T) {
	out, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	n := newTotals(out, false)
	n.pass()
	n.fail("x", "")
	n.skip("y", "")
	if code := n.print(); code != 1 {
		t.Errorf("exit code %d", code)
	}
	text, _ := os.ReadFile(out.Name())
	if !strings.HasSuffix(string(text), "\n1 passed, 1 failed, 1 skipped\n") {
		t.Errorf("ends with %q", text)
	}
}

func TestFuzzTargetsAreFound(t *testing.T) {
	all, err := fuzzTargets(t.Context(), []string{"dfs/net/addr", "dfs/net/discover", "dfs/net/wire"})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, p := range all {
		got = append(append(got, p.pkg), p.targets...)
	}
	want := []string{"dfs/net/discover", "FuzzDecode", "dfs/net/wire", "FuzzFrame", "FuzzReader"}
	if !slices.Equal(got, want) {
		t.Errorf("got %v", got)
	}
}

func TestFuzzDeadlineIsNoFailure(t *testing.T) {
	const end = "FAIL\n"
	for name, c := range map[string]struct {
		out  string
		want bool
	}{
		"its deadline": {"fuzz: elapsed: 6s, execs: 221949\n--- FAIL: FuzzMounts (5.64s)\n    context deadline " +
			"exceeded\n" + end, true},
		"a finding": {"--- FAIL: FuzzMounts (0.64s)\n    --- FAIL: FuzzMounts (0.00s)\n        mounts_test.go:7: " +
			"wrong\n\n" +
			"    Failing input written to testdata/fuzz/FuzzMounts/1f\n" + end, false},
		"a finding whose text is the deadline": {"--- FAIL: FuzzMounts (0.64s)\n    context deadline exceeded\n\n" +
			"    Failing input written to testdata/fuzz/FuzzMounts/1f\n" + end, false},
		"a worker that hung": {"--- FAIL: FuzzMounts (9.64s)\n    fuzzing process hung or terminated unexpectedly: " +
			"exit status 2\n" + end, false},
		"does not build": {"# dfs/some/where\nx.go:1:1: wrong\nFAIL\tdfs/some/where [build failed]\nFAIL\n",
			false},
		"nothing was said":      {"", false},
		"the tests' own limits": {"panic: test timed out after 10m0s\n" + end, false},
	} {
		if got := failedOnDeadline([]byte(c.out)); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestCauseLeavesOutLogs(t *testing.T) {
	const want = "    a_test.go:7: 622 bytes\n"
	if got := failureCause("=== RUN   TestA\n" + want + "    b.go:9: log of peer 1:\n        started\n"); got != want {
		t.Errorf("%q", got)
	}
}
