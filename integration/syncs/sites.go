package main

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"regexp"

	"dfs/integration/rules"
)

// syncSite is a place in the source that syncs.
type syncSite struct {
	name string // file:function, and #n from the function's second sync on
	dir  string
	line int
}

func (s syncSite) String() string { return fmt.Sprintf("%s (line %d)", s.name, s.line) }

var (
	storage     = regexp.MustCompile(`^(blockstore|cluster|fs)(/|$)`)
	testSupport = regexp.MustCompile(`(test|/sim|/faulty)$`)
	syncName    = regexp.MustCompile(
		`^(Sync(Each|Locations|ResponsivePeers|Deferred)?|Refresh|Fsync|Fdatasync|Syncfs)$`)
)

// switchName is the environment variable with the name of the removed site.
const switchName = "DFS_REMOVED_SYNC"

// switchSource is added to each package with a site. A removed sync does nothing, and reports success.
const switchSource = `package %s

import (
	"os"
	"reflect"
)

func unlessRemoved[F any](site string, sync F) F {
	if os.Getenv(%q) != site {
		return sync
	}
	t := reflect.TypeOf(sync)
	return reflect.MakeFunc(t, func(in []reflect.Value) (out []reflect.Value) {
		if t.Out(0) == reflect.TypeFor[[]error]() { // one for each peer
			return append(out, reflect.ValueOf(make([]error, in[len(in)-1].Len())))
		}
		for i := range t.NumOut() {
			out = append(out, reflect.Zero(t.Out(i)))
		}
		return out
	}).Interface().(F)
}
`

// findSites returns the syncs of a build for Linux, and the files that give each of them a switch.
func findSites(root string) (all []syncSite, files map[string][]byte, err error) {
	tree, err := rules.ParseTree(root)
	if err != nil {
		return nil, nil, err
	}

	linux := build.Default
	linux.GOOS = "linux"
	files = map[string][]byte{}
	for _, f := range tree {
		if f.Test || !storage.MatchString(f.Dir) || testSupport.MatchString(f.Dir) {
			continue
		}
		if built, err := linux.MatchFile(filepath.Join(root, f.Dir), path.Base(f.Path)); err != nil {
			return nil, nil, err
		} else if !built {
			continue
		}

		sites, source, err := addSwitches(f.Path, f.Source)
		if err != nil {
			return nil, nil, err
		}
		all = append(all, sites...)
		if len(sites) > 0 {
			files[f.Path] = source
			files[f.Dir+"/removed_sync.go"] = fmt.Appendf(nil, switchSource, f.Syntax.Name, switchName)
		}
	}
	return all, files, nil
}

// addSwitches passes each sync in a file through unlessRemoved. All lines keep their numbers.
func addSwitches(file string, source []byte) (sites []syncSite, changed []byte, err error) {
	positions := token.NewFileSet()
	syntax, err := parser.ParseFile(positions, file, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, nil, err
	}

	function := ""
	copied := 0
	seen := map[string]int{}
	for n := range ast.Preorder(syntax) {
		if f, ok := n.(*ast.FuncDecl); ok {
			function = f.Name.Name
		}
		sync := syncIn(n)
		if sync == nil {
			continue
		}

		from, to := positions.Position(sync.Pos()), positions.Position(sync.End())
		s := syncSite{name: file + ":" + function, dir: path.Dir(file), line: from.Line}
		seen[function]++
		if seen[function] > 1 {
			s.name += fmt.Sprint("#", seen[function])
		}

		changed = append(changed, source[copied:from.Offset]...)
		changed = fmt.Appendf(changed, "unlessRemoved(%q, %s)", s.name, source[from.Offset:to.Offset])
		sites = append(sites, s)
		copied = to.Offset
	}
	return sites, append(changed, source[copied:]...), nil
}

// syncIn returns the function if n calls a sync, or names one as in (*T).Sync.
func syncIn(n ast.Node) ast.Node {
	switch n := n.(type) {
	case *ast.CallExpr:
		if isName(n.Fun, "syncPaths") { // of fs/synced, like Tree
			return n.Fun
		}
		if f, ok := n.Fun.(*ast.SelectorExpr); ok && isSync(f.Sel.Name, len(n.Args)) && syncIn(f) == nil {
			return f
		}
	case *ast.SelectorExpr:
		if _, ok := n.X.(*ast.ParenExpr); (ok || isName(n.X, "Tree")) && syncName.MatchString(n.Sel.Name) {
			return n
		}
	}
	return nil
}

// isSync judges a call by its name and its number of arguments. It leaves out calls with more than two: these return
// plans, so they could not report success, and the syncs in them are sites of their own.
func isSync(name string, arguments int) bool {
	if name == "Refresh" { // that of a file, not that of gossip
		return arguments == 0
	}
	return syncName.MatchString(name) && arguments <= 2
}

func isName(e ast.Expr, name string) bool {
	id, ok := e.(*ast.Ident)
	return ok && id.Name == name
}
