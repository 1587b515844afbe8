package manual

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"dfs/integration/rules"
)

// adviceFuncs are the functions whose text, the argument with this index, is a next step for the user.
var adviceFuncs = map[string]int{"Advise": 1, "Hint": 1, "bad": 1, "failedCheck": 1}

// collectAdvice returns the next steps in the programs' source by place, as far as they are literals or constants.
func collectAdvice(t *testing.T) map[string][]string {
	t.Helper()
	files, err := rules.ParseTree(repoRoot(t))
	if err != nil {
		t.Fatal(err)
	}
	for i, f := range files {
		files[i].Syntax, err = parser.ParseFile(token.NewFileSet(), f.Path, f.Source, 0)
		if err != nil {
			t.Fatal(err)
		}
	}

	constants := map[string]string{} // by directory and name
	for _, f := range files {
		ast.Inspect(f.Syntax, func(n ast.Node) bool {
			if v, ok := n.(*ast.ValueSpec); ok && len(v.Values) == len(v.Names) {
				for i := range v.Names {
					constants[f.Dir+" "+v.Names[i].Name] = joinLiterals(v.Values[i], nil)
				}
			}
			return true
		})
	}

	advice := map[string][]string{}
	for _, f := range files {
		if f.Test || strings.HasPrefix(f.Dir, "integration") {
			continue
		}
		lookup := func(name string) string { return constants[f.Dir+" "+name] }
		ast.Inspect(f.Syntax, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.CallExpr:
				name := ""
				switch fun := n.Fun.(type) {
				case *ast.Ident:
					name = fun.Name
				case *ast.SelectorExpr:
					name = fun.Sel.Name
				}

				if i, ok := adviceFuncs[name]; ok && len(n.Args) > i {
					text := joinLiterals(n.Args[i], lookup)
					if text == "%s" && len(n.Args) > i+1 {
						text = joinLiterals(n.Args[i+1], lookup)
					}
					advice[f.Path] = append(advice[f.Path], text)
				}
			case *ast.FuncDecl:
				if n.Name.Name == "defaultNextStep" {
					ast.Inspect(n.Body, func(n ast.Node) bool {
						if r, ok := n.(*ast.ReturnStmt); ok && len(r.Results) == 1 {
							advice[f.Path] = append(advice[f.Path], joinLiterals(r.Results[0], lookup))
						}
						return true
					})
				}
			}
			return true
		})
	}
	return advice
}

// joinLiterals joins the strings in an expression. lookup returns the text of a constant.
func joinLiterals(e ast.Expr, lookup func(string) string) (text string) {
	ast.Inspect(e, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BasicLit:
			if s, err := strconv.Unquote(n.Value); err == nil && n.Kind == token.STRING {
				text += s
			}
		case *ast.Ident:
			if lookup != nil {
				text += lookup(n.Name)
			}
		}
		return true
	})
	return text
}

var formatVerbPattern = regexp.MustCompile(`%[a-z.0-9]*[a-z]`)

// Each command in a next step exists, with its flags. Other commands advise `dfsd doctor` as the last resort, so doctor
// must advise repairs, and must not send the user back to commands that only diagnose.
func TestAdviceNamesCommandsThatExist(t *testing.T) {
	names := newCLINames(loadManuals(t))
	count := 0

	for file, texts := range collectAdvice(t) {
		for _, text := range texts {
			for _, part := range strings.Split(
				strings.ReplaceAll(formatVerbPattern.ReplaceAllString(text, "X"), "`", ";"), ";") {
				part = strings.TrimSpace(part)
				if strings.Contains(part, "dfsctl ") || strings.Contains(part, "dfsd ") {
					count++
				}
				for _, fault := range names.findUnknown(part) {
					t.Errorf("%s advises %q: %s", file, text, fault)
				}
			}
			if path.Dir(file) == "cmd/dfsd" && strings.HasPrefix(path.Base(file), "doctor") {
				for _, diagnostic := range []string{"dfsd doctor", "dfsctl status", "dfsctl wait", "dfsctl explain"} {
					if strings.Contains(text, diagnostic) {
						t.Errorf("dfsd doctor advises %s, which advises dfsd doctor", diagnostic)
					}
				}
			}
		}
	}

	if count < 50 {
		t.Errorf("only %d commands found in the advice", count)
	}
}
