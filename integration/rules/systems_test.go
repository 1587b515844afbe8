package rules

import (
	"bytes"
	"cmp"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"dfs/net/testenv"
)

// A build for another system compiles the standard library and every module again, which takes minutes. This test
// checks types instead, and of other people's packages only the declarations. For macOS it checks all our packages. For
// the BSDs it checks those that have other files or use package unix, and takes their other imports from macOS.
func TestProgramsBuildForUntestedSystems(t *testing.T) {
	testenv.NeedAll(t, "checks four other systems")
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // the collector would take half of the time
	const unix = "golang.org/x/sys/unix"
	s := &system{token.NewFileSet(), nil, map[string]*types.Package{"unsafe": types.Unsafe}}
	var mac map[string]listed
	for _, name := range []string{"darwin", "freebsd", "netbsd", "openbsd"} {
		s.listed = list(t, name)
		delete(s.checked, unix)
		var due []string
		for path, p := range s.listed {
			if p.Error != nil {
				t.Fatalf("GOOS=%s: %s: %s", name, path, p.Error.Err)
			}
			if isOwnPackage(path) && (!slices.Equal(p.GoFiles, mac[path].GoFiles) || slices.Contains(p.Imports, unix)) {
				due = append(due, path)
			}
		}
		for _, path := range due {
			check := s.check
			if name == "darwin" {
				check = s.imported
			}
			if _, err := check(path); err != nil {
				t.Fatalf("GOOS=%s: %v", name, err)
			}
		}
		if name == "darwin" {
			mac = s.listed
		}
	}
}

func isOwnPackage(path string) bool { return strings.HasPrefix(path, "dfs/") }

// listed is a package as `go list` describes it.
type listed struct {
	ImportPath, Dir  string
	GoFiles, Imports []string
	ImportMap        map[string]string // to the copies inside the standard library
	Error            *struct{ Err string }
}

// list returns the packages of the three programs on a system.
func list(t *testing.T, goos string) map[string]listed {
	cmd := exec.Command("go", "list", "-e", "-deps", "-buildvcs=false",
		"-json=ImportPath,Dir,GoFiles,Imports,ImportMap,Error", "dfs/cmd/dfsd", "dfs/cmd/dfsplane", "dfs/cmd/dfsctl")
	cmd.Env = append(os.Environ(), "GOOS="+goos, "GOARCH=amd64", "CGO_ENABLED=0")
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	all := map[string]listed{}
	for d := json.NewDecoder(bytes.NewReader(out)); err == nil && d.More(); {
		var p listed
		err = d.Decode(&p)
		all[p.ImportPath] = p
	}
	if err != nil || len(all) == 0 {
		t.Fatalf("GOOS=%s go list: %v", goos, err)
	}
	return all
}

// system has the packages of one operating system.
type system struct {
	fset    *token.FileSet
	listed  map[string]listed
	checked map[string]*types.Package
}

// imported checks a package unless that was done before.
func (s *system) imported(path string) (p *types.Package, err error) {
	if s.checked[path] == nil {
		s.checked[path], err = s.check(path)
	}
	return s.checked[path], err
}

func (s *system) check(path string) (*types.Package, error) {
	p := s.listed[path]
	var files []*ast.File
	for _, name := range p.GoFiles {
		f, err := parser.ParseFile(s.fset, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, d := range f.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && fn.Body != nil && !isOwnPackage(path) {
				fn.Body.List = nil // frees its memory
			}
		}
		files = append(files, f)
	}
	imports := func(path string) (*types.Package, error) { return s.imported(cmp.Or(p.ImportMap[path], path)) }
	config := types.Config{Importer: importer(imports), IgnoreFuncBodies: !isOwnPackage(path)}
	return config.Check(path, s.fset, files, nil)
}

type importer func(path string) (*types.Package, error)

func (i importer) Import(path string) (*types.Package, error) { return i(path) }
