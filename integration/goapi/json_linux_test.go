package goapi

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"

	"dfs/integration/harness"
	"dfs/net/testenv"
	"dfs/sched/plane/link"
)

// private lists directories that offer nothing. The JSON of a jail goes between processes of one program.
var private = []string{".git", "run", "integration", "sched/runner/jail"}

// Each route of the last release is still served, and each of its JSON documents still has all fields.
func TestReleasedRoutesAndFieldsStay(t *testing.T) {
	testenv.NeedAll(t, "needs the last release")
	old := offerOf(t, untar(t, harness.LastRelease().Source(t)))
	if !old.routes["cluster/admin status"] || !old.routes["cluster/admin GET /metrics"] ||
		old.documents["cluster/admin.Status"] == nil {
		t.Error("the search misses routes or documents")
	}

	for _, loss := range old.lostIn(offerOf(t, os.DirFS("../.."))) {
		t.Error(loss)
	}
}

func TestLostRoutesAndFieldsAreFound(t *testing.T) {
	const source = `package p
		type doc struct { A int "json:\"a\""; part; B string "json:\"b,omitempty\"" }
		type part struct { C []int "json:\"c\"" }
		func f() { mux.Handle("GET /x/{id}", h); handle(mux, "y", h) }
		func verbs() { _ = map[string]verb{"z": h} }
		var v = registerVerb(spec[doc]{name: "v", answer: h})
		var op = registerVerb(spec[doc]{name: "op", apply: h})`
	read := func(text string) offer { return offerOf(t, fstest.MapFS{"p/p.go": {Data: []byte(text)}}) }
	for _, c := range []struct {
		old, now string
		lost     bool
	}{
		{"b,omit", "bb,omit", true}, {"A int", "A string", true}, {"part;", "", true}, {"GET", "PUT", true},
		{`"y"`, `"yy"`, true}, {`"z"`, `"zz"`, true}, {`"v"`, `"vv"`, true},
		{"v = registerVerb", "v = other", true}, {`"op"`, `"other"`, false},
		{"doc", "other", false}, {"A int", "D bool; E int64", false}, {"{id}", "{key}", false},
	} {
		if lost := read(source).lostIn(read(strings.Replace(source, c.old, c.now, 1))); len(lost) > 0 != c.lost {
			t.Errorf("%q becomes %q: %q", c.old, c.now, lost)
		}
	}
}

// offer is what the source of one version says about its HTTP and JSON.
type offer struct {
	routes    map[string]bool     // "package pattern"
	documents map[string]document // by "package.Type"
}

// document has the kind of each field: "number", "string", "bool", "list", or "" if the syntax does not tell.
type document map[string]string

// lostIn returns the fields that now lacks, or has with another kind.
func (d document) lostIn(now document) (lost []string) {
	for _, name := range slices.Sorted(maps.Keys(d)) {
		if kind, ok := now[name]; !ok || (kind != d[name] && kind != "" && d[name] != "") {
			lost = append(lost, name)
		}
	}
	return lost
}

// lostIn describes what today lacks. If a type has no name or has lost it, any type with its fields stands for it.
func (o offer) lostIn(today offer) (losses []string) {
	for route := range o.routes {
		if !today.routes[route] {
			losses = append(losses, "the route is gone: "+route)
		}
	}
	all := slices.Collect(maps.Values(today.documents))
	for name, d := range o.documents {
		now, named := today.documents[name]
		if (!named || strings.Contains(name, ":")) &&
			slices.ContainsFunc(all, func(other document) bool { return d.lostIn(other) == nil }) {
			continue
		}
		if lost := d.lostIn(now); lost != nil {
			losses = append(losses, fmt.Sprintf("%s has lost or changed the fields %q", name, lost))
		}
	}
	slices.Sort(losses)
	return losses
}

func offerOf(t *testing.T, files fs.FS) offer {
	o := offer{map[string]bool{}, map[string]document{}}
	all := structs{}
	must(t, fs.WalkDir(files, ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && slices.Contains(private, name) {
			return fs.SkipDir
		}
		if err != nil || path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
			return err
		}

		text, err := fs.ReadFile(files, name)
		must(t, err)
		fset := token.NewFileSet()
		pkg := path.Dir(name)
		f, err := parser.ParseFile(fset, path.Base(name), text, parser.SkipObjectResolution)
		must(t, err)

		ast.PreorderStack(f, nil, func(n ast.Node, above []ast.Node) bool {
			if s, ok := n.(*ast.StructType); ok {
				name := fset.Position(s.Pos()).String()
				if spec, ok := above[len(above)-1].(*ast.TypeSpec); ok && len(above) == 3 { // not inside a function
					name = spec.Name.Name
				}
				all[pkg+"."+name] = s
			} else if route := routeOf(n, above); route != "" {
				o.routes[pkg+" "+wildcard.ReplaceAllString(route, "{")] = true
			} else if entry, ok := n.(*ast.KeyValueExpr); ok && pkg == "cmd/internal/web/filepage" {
				if m := pageRoute.FindStringSubmatch(types.ExprString(entry.Key)); m != nil {
					o.routes["cmd/internal/web/dashboard "+m[1]+" /"+m[2]+"/{...}"] = true // see filepage.Patterns
				}
			}
			return true
		})
		return nil
	}))
	tagged := func(f *ast.Field) bool { return jsonName(f) != "" }
	for name, s := range all {
		if slices.ContainsFunc(s.Fields.List, tagged) {
			o.documents[name] = all.fields(name)
		}
	}
	return o
}

var (
	wildcard  = regexp.MustCompile(`\{\w+`)
	pageRoute = regexp.MustCompile(`^"([A-Z]+) (\w+)"$`)
	registers = regexp.MustCompile(`^(\w+\.Handle(Func)?|handle\w*)$`)
)

// routeOf returns the text of a string that registers a handler, that is a key in a table of verbs, or that
// is the name in the description of a verb.
func routeOf(n ast.Node, above []ast.Node) string {
	if name, ok := n.(*ast.SelectorExpr); ok && types.ExprString(name) == "link.OutputVerb" {
		n = &ast.BasicLit{Kind: token.STRING, Value: strconv.Quote(link.OutputVerb)}
	}

	literal, ok := n.(*ast.BasicLit)
	if !ok || literal.Kind != token.STRING {
		return ""
	}
	text, _ := strconv.Unquote(literal.Value)
	switch parent := above[len(above)-1].(type) {
	case *ast.CallExpr:
		if registers.MatchString(types.ExprString(parent.Fun)) || types.ExprString(parent.Args[0]) == "mux" {
			return text
		}
	case *ast.BinaryExpr:
		if types.ExprString(parent.X) == "link.SidecarVerb" {
			whole := &ast.BasicLit{Kind: token.STRING, Value: strconv.Quote(link.SidecarVerb + text)}
			return routeOf(whole, above[:len(above)-1])
		}
	case *ast.KeyValueExpr:
		if types.ExprString(parent.Key) == "name" && describesVerb(above[len(above)-3]) {
			return text
		}
		fn, ok := above[1].(*ast.FuncDecl)
		if ok && parent.Key == n && strings.HasSuffix(strings.ToLower(fn.Name.Name), "verbs") {
			return text
		}
	}
	return ""
}

// describesVerb reports whether n is a call of registerVerb with a handler.
func describesVerb(n ast.Node) bool {
	call, ok := n.(*ast.CallExpr)
	if !ok || types.ExprString(call.Fun) != "registerVerb" {
		return false
	}
	spec, ok := call.Args[0].(*ast.CompositeLit)
	return ok && slices.ContainsFunc(spec.Elts, func(e ast.Expr) bool {
		field, ok := e.(*ast.KeyValueExpr)
		return ok && slices.Contains([]string{"answer", "serve"}, types.ExprString(field.Key))
	})
}

// structs has types by "package.Type", or by their place if they have no name.
type structs map[string]*ast.StructType

// fields returns the fields of a type, with those of the types of its package that it embeds.
func (all structs) fields(name string) document {
	d := document{}
	pkg, _, _ := strings.Cut(name, ".")
	for _, f := range all[name].Fields.List {
		typ := strings.TrimPrefix(types.ExprString(f.Type), "*")
		switch tag := jsonName(f); {
		case tag == "-":
		case tag != "":
			d[tag] = kindOf(typ)
		case f.Names == nil && all[pkg+"."+typ] != nil:
			embedded := all.fields(pkg + "." + typ)
			maps.Copy(embedded, d)
			d = embedded
		default:
			for _, n := range f.Names {
				if n.IsExported() {
					d[n.Name] = kindOf(typ)
				}
			}
		}
	}
	return d
}

func jsonName(f *ast.Field) string {
	if f.Tag == nil {
		return ""
	}
	tag, _ := strconv.Unquote(f.Tag.Value)
	name, _, _ := strings.Cut(reflect.StructTag(tag).Get("json"), ",")
	return name
}

var number = regexp.MustCompile(`^(u?int|float)\d*$`)

func kindOf(typ string) string {
	switch {
	case typ == "string", typ == "bool":
		return typ
	case number.MatchString(typ):
		return "number"
	case strings.HasPrefix(typ, "[") && typ != "[]byte":
		return "list"
	}
	return ""
}
