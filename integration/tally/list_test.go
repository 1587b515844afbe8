package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestListSelectsTestsAndMissesNone(t *testing.T) {
	m := newModule(t, options{})
	m.write("list", "# a comment\r\n\r\nm/b TestB\r\nm/a TestRenamed\r\n")
	if err := m.options.selectList("list"); err != nil {
		t.Fatal(err)
	}
	m.runAndExpect("with a list", 1, 1)
}

func TestPatternThatSelectsNothingFails(t *testing.T) {
	m := newModule(t, options{run: "TestB$"})
	m.runAndExpect("with a match in one package", 1, 0)

	m.options.run = "TestRenamed"
	if out := m.runAndExpect("without a match", 0, 1); !strings.Contains(out, "TestRenamed: selects no test") {
		t.Errorf("the output does not name the pattern:\n%s", out)
	}

	m.write("b/b_test.go", `package b; import "testing"; func TestB(t *testing.T) { t.Run("x", func(*testing.T) {}) }`)
	m.options.run = "TestB$/renamed"
	m.runAndExpect("without a match among the subtests", 1, 1)
}

var testDeclaration = regexp.MustCompile(`(?m)^func (Test\w*)\(`)

// requireSelection fails unless the pattern selects a test of the package, on any system and with any build tags.
func requireSelection(t *testing.T, pkg, pattern string) {
	t.Helper()
	selects := regexp.MustCompile(pattern)
	files, _ := filepath.Glob(filepath.Join("../..", strings.TrimPrefix(pkg, "dfs/"), "*_test.go"))
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, declaration := range testDeclaration.FindAllSubmatch(text, -1) {
			if selects.Match(declaration[1]) {
				return
			}
		}
	}
	t.Errorf("%s selects no test in %s", pattern, pkg)
}

func TestCoreListsTestsThatExist(t *testing.T) {
	var opts options
	if err := opts.selectList("core.txt"); err != nil {
		t.Fatal(err)
	}

	for _, k := range opts.listed {
		requireSelection(t, k.pkg, "^"+k.test+"$")
	}
}

func TestAcceptedSkipsNameTestsThatExist(t *testing.T) {
	for _, m := range regexp.MustCompile(`(?m)^([\w/]+)\.(Test\w*)`).FindAllStringSubmatch(acceptedSkips, -1) {
		requireSelection(t, m[1], "^"+m[2])
	}
}

func TestPatternsOfTallySelectTests(t *testing.T) {
	requireSelection(t, needsIdleCPU.pkg, "^"+needsIdleCPU.test+"$")
	requireSelection(t, windowsFront, libfuseTests)
	requireSelection(t, "dfs/cluster/raft", "^"+oneThreadTests+"$")
}

func TestPatternsOfMakefileSelectTestsInEachPackage(t *testing.T) {
	makefile, err := os.ReadFile("../../Makefile")
	if err != nil {
		t.Fatal(err)
	}
	fixedPattern := regexp.MustCompile(`-run '?(\^?\w[^ ']*)'?((?: \./[\w/]+)+)`)
	commands := fixedPattern.FindAllStringSubmatch(string(makefile), -1)
	if len(commands) == 0 {
		t.Fatal("found no pattern, so this test checks nothing")
	}

	for _, m := range commands {
		for _, pkg := range strings.Fields(m[2]) {
			requireSelection(t, pkg, strings.ReplaceAll(m[1], "$$", "$"))
		}
	}
}
