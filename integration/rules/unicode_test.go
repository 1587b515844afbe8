package rules

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// formatMakers lists the packages that apply the log, or compute stored keys. The rule also covers their imports.
var formatMakers = []string{
	"cluster/state", "fs/meta", "sched/plane", "cluster/people", "blockstore/kv/badger", "blockstore/segment",
	"fs/delegate/journal", "fs/ledger",
}

// outsideTheFormat lists the folders, files and declarations among them that no op and no key depends on.
var outsideTheFormat = []string{
	// They read the operating system's texts.
	"blockstore/disk", "cluster/people/nss", "net/addr/interfaces_linux.go",
	// They read typed text, before there is an op.
	"blockstore/placement/layout.go With", "cluster/people/map.go", "fs/meta/snapshot_schedule.go ParseRetention",
	"fs/meta/snapshot_schedule.go ParseSchedule", "fs/meta/snapshot_schedule.go whenFullPattern",
	"net/clock/hours.go", "net/clock/parse.go",
	// It reads job scripts before there is an op, and names a task's files where the task runs.
	"sched/slurm",
	// They read the simulators' input.
	"osmodel/trace", "osmodel/alloc/replay.go", "osmodel/banker/replay.go", "osmodel/banker/table.go",
	"osmodel/banker/names.go", "osmodel/banker/packed.go", "osmodel/cpu/trace.go",
	// They word messages for people.
	"net/fault/text.go", "blockstore/kv/badger/tuning.go formatLine",
}

// compilerTables matches the names whose results may depend on the compiler's version of Unicode.
var compilerTables = regexp.MustCompile(`^(unicode\.|regexp[./]|golang\.org/x/(text/|net/idna)|github\.com/rivo/|` +
	`(strings|bytes)\.(To(Lower|Upper|Title)|Title|EqualFold|TrimSpace|Fields(Seq)?$)|` +
	`strconv\.(IsPrint|IsGraphic|(Append)?Quote(Rune)?(ToGraphic)?$))`)

// quotingVerb matches the verbs of fmt that ask whether a rune is printable.
var quotingVerb = regexp.MustCompile(`%[-#\d.*\[\]]*q|%#[vU]`)

// mayQuote lists the calls that may have such verbs. The texts of errors reach the state through state.EncodeResult,
// which makes their quotations the same for all compilers.
var mayQuote = []string{"dfs/net/fault.New", "fmt.Errorf"}

func TestCompilerDoesNotDecideTheFormat(t *testing.T) {
	files := slices.DeleteFunc(parseTree(t), func(f File) bool { return f.Test })
	covered := withImports(t, files, formatMakers)
	needed := map[string]bool{}
	for _, f := range files {
		if !slices.Contains(covered, f.Dir) {
			continue
		}
		for _, u := range tableUses(t, f.Source) {
			i := slices.IndexFunc(outsideTheFormat, func(place string) bool {
				return place == f.Dir || place == f.Path || place == f.Path+" "+u.in
			})
			if i < 0 {
				t.Errorf("%s: %s uses %s, which changes with the compiler; use net/frozen", f.Path, u.in, u.name)
				continue
			}
			needed[outsideTheFormat[i]] = true
		}
	}
	for _, place := range outsideTheFormat {
		if !needed[place] {
			t.Errorf("%s needs no exception", place)
		}
	}
}

func TestUsesOfUnicodeTablesAreFound(t *testing.T) {
	const head = `package p; import ("fmt"; "regexp"; "strconv"; "strings"; u "unicode"; "unicode/utf8"
		"golang.org/x/text/unicode/norm"); var v = `
	for code, want := range map[string]int{
		`u.IsPrint`:                            1,
		`strings.ToLower(s)`:                   1,
		`strings.Fields(s)`:                    1,
		`strconv.Quote(s)`:                     1,
		`norm.NFC.String(s)`:                   1,
		`regexp.MustCompile(s)`:                1,
		`fmt.Sprintf("%.9q", s)`:               1,
		`fmt.Errorf("%q", strings.ToUpper(s))`: 1,
		`utf8.ValidString(s)`:                  0,
		`strings.FieldsFunc(s, f)`:             0,
		`strconv.QuoteToASCII(s)`:              0,
		`fmt.Sprintf("%+q", s)`:                0,
	} {
		if got := tableUses(t, []byte(head+code)); len(got) != want {
			t.Errorf("%s: %v, want %d uses", code, got, want)
		}
	}
}

// withImports returns the given packages, and all packages of the tree that they depend on.
func withImports(t *testing.T, files []File, dirs []string) []string {
	imports := map[string][]string{}
	for _, f := range files {
		imports[f.Dir] = append(imports[f.Dir], f.Imports...)
	}
	dirs = slices.Clone(dirs)
	for i := 0; i < len(dirs); i++ {
		list, ok := imports[dirs[i]]
		if !ok {
			t.Errorf("%s is no package", dirs[i])
		}
		for _, imp := range list {
			if dir, ours := strings.CutPrefix(imp, "dfs/"); ours && !slices.Contains(dirs, dir) {
				dirs = append(dirs, dir)
			}
		}
	}
	return dirs
}

// tableUse is a use of the compiler's tables in a declaration.
type tableUse struct{ name, in string }

func tableUses(t *testing.T, source []byte) (uses []tableUse) {
	file, err := parser.ParseFile(token.NewFileSet(), "", source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	inError := func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		return ok && slices.Contains(mayQuote, importedName(file, call.Fun))
	}
	ast.PreorderStack(file, nil, func(n ast.Node, above []ast.Node) bool {
		if name := importedName(file, n); compilerTables.MatchString(name) {
			uses = append(uses, tableUse{name, outermostName(above)})
		}
		if l, ok := n.(*ast.BasicLit); ok && quotingVerb.MatchString(l.Value) && !slices.ContainsFunc(above, inError) {
			uses = append(uses, tableUse{quotingVerb.FindString(l.Value), outermostName(above)})
		}
		return true
	})
	return uses
}

// importedName returns "path.Name" if n is a name from another package, and otherwise "".
func importedName(file *ast.File, n ast.Node) string {
	selector, ok := n.(*ast.SelectorExpr)
	if !ok {
		return ""
	}
	for _, spec := range file.Imports {
		imp := strings.Trim(spec.Path.Value, `"`)
		local := path.Base(imp)
		if spec.Name != nil {
			local = spec.Name.Name
		}
		if x, ok := selector.X.(*ast.Ident); ok && x.Name == local {
			return imp + "." + selector.Sel.Name
		}
	}
	return ""
}

// outermostName returns the name of the first function or variable in a stack of nodes.
func outermostName(stack []ast.Node) string {
	for _, n := range stack {
		switch n := n.(type) {
		case *ast.FuncDecl:
			return n.Name.Name
		case *ast.ValueSpec:
			return n.Names[0].Name
		}
	}
	return ""
}
