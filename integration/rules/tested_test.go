package rules

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// untestedLinesMax is the size up to which a package may rely on the tests of its importers.
const untestedLinesMax = 600

// Whoever changes a package runs its tests first, and must learn from them what the change has broken.
func TestLargePackagesHaveTheirOwnTests(t *testing.T) {
	for _, dir := range untestedPackages(t, parseTree(t), "cmd/dfsd", "cmd/dfsplane", "cmd/dfsctl") {
		t.Errorf("%s has over %d lines, and no test of its own", dir, untestedLinesMax)
	}
}

// untestedPackages returns the large packages without a test, among the programs and their imports on any system.
func untestedPackages(t *testing.T, files []File, programs ...string) []string {
	lines, imports, tested := map[string]int{}, map[string][]string{}, map[string]bool{}
	for _, f := range files {
		if f.Test {
			tested[f.Dir] = tested[f.Dir] || declaresTest(t, f)
			continue
		}
		lines[f.Dir] += bytes.Count(f.Source, []byte("\n"))
		imports[f.Dir] = append(imports[f.Dir], f.Imports...)
	}
	used := slices.Clone(programs)
	for i := 0; i < len(used); i++ {
		if lines[used[i]] == 0 {
			t.Fatalf("there is no package %s", used[i])
		}
		for _, imp := range imports[used[i]] {
			if dir, ours := strings.CutPrefix(imp, "dfs/"); ours && !slices.Contains(used, dir) {
				used = append(used, dir)
			}
		}
	}
	return slices.DeleteFunc(used, func(dir string) bool { return tested[dir] || lines[dir] <= untestedLinesMax })
}

var testName = regexp.MustCompile(`^Test($|\P{Ll})`)

func declaresTest(t *testing.T, f File) bool {
	syntax, err := parser.ParseFile(token.NewFileSet(), f.Path, f.Source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	return slices.ContainsFunc(syntax.Decls, func(d ast.Decl) bool {
		fn, ok := d.(*ast.FuncDecl)
		return ok && fn.Recv == nil && testName.MatchString(fn.Name.Name) && fn.Name.Name != "TestMain"
	})
}

func TestUntestedPackagesAreFound(t *testing.T) {
	const test = "func TestIt(t *testing.T) {}"
	for name, c := range map[string]struct {
		file, text string
		found      bool
	}{
		"a test":              {"large/a_test.go", test, false},
		"one line less":       {"large/a.go", "", false},
		"only tests use it":   {"small/a_windows.go", "", false},
		"an empty test file":  {"large/a_test.go", "", true},
		"a benchmark":         {"large/a_test.go", "func BenchmarkIt(b *testing.B) {}", true},
		"TestMain":            {"large/a_test.go", "func TestMain(m *testing.M) {}", true},
		"a similar name":      {"large/a_test.go", "func Testify(t *testing.T) {}", true},
		"a test in a comment": {"large/a_test.go", "/*\n" + test + "\n*/", true},
		"a test further down": {"large/inner/a_test.go", test, true},
	} {
		root, sources := t.TempDir(), map[string]string{
			"program/a.go":       `import "dfs/small"`,
			"small/a_windows.go": `import "dfs/large"`,
			"small/a_test.go":    `import "dfs/large";` + test,
			"large/a.go":         "\n",
			"large/b.go":         strings.Repeat("\n", untestedLinesMax-2),
		}

		sources[c.file] = c.text
		for file, text := range sources {
			file = filepath.Join(root, file)
			if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(file, []byte("package p\n"+text), 0o600); err != nil {
				t.Fatal(err)
			}
		}

		files, err := ParseTree(root)
		if err != nil {
			t.Fatal(err)
		}
		if got := untestedPackages(t, files, "program"); slices.Contains(got, "large") != c.found {
			t.Errorf("%s: the untested packages are %q", name, got)
		}
	}
}
