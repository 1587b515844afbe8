package script

import (
	"bytes"
	"slices"

	"go.starlark.net/resolve"
	"go.starlark.net/starlark"
	"go.starlark.net/syntax"
)

// starlarkOnlyNames has the names that a program finds in Starlark, but not in python3. Those with a leading dot are
// methods.
var starlarkOnlyNames = []string{
	"fail", "json.decode", "json.encode", "json.encode_indent", "json.indent", "math.mod", "math.round",
	".codepoint_ords", ".codepoints", ".elem_ords", ".elems",
}

// parsedBytesMax limits the source that StarlarkOnlyName parses, because its caller has no limit on memory as a worker
// has.
const parsedBytesMax = 64 << 10

// StarlarkOnlyName returns the first name in program that Starlark has and Python lacks. It returns "" if there is
// none, or if program is not valid Starlark. It runs nothing.
func StarlarkOnlyName(program []byte) (name string) {
	if len(program) > parsedBytesMax {
		return ""
	}

	file, err := dialectOptions.Parse("program", stripBOM(program), 0)
	if err != nil {
		return ""
	}
	inLibrary := func(name string) bool { return name == "restored" || sharedGlobals.Has(name) }
	if resolve.File(file, inLibrary, starlark.Universe.Has) != nil {
		return ""
	}

	syntax.Walk(file, func(n syntax.Node) bool {
		usedName := builtinName(n)
		if dot, ok := n.(*syntax.DotExpr); ok {
			usedName = "." + dot.Name.Name
			if module := builtinName(dot.X); sharedGlobals.Has(module) {
				usedName = module + usedName
			}
		}
		if name == "" && slices.Contains(starlarkOnlyNames, usedName) {
			name = usedName
		}
		return name == ""
	})
	return name
}

// builtinName returns the name of n if n is an identifier that the program does not define itself, or else "".
func builtinName(n syntax.Node) string {
	id, ok := n.(*syntax.Ident)
	if !ok {
		return ""
	}
	b, ok := id.Binding.(*resolve.Binding)
	if !ok || (b.Scope != resolve.Predeclared && b.Scope != resolve.Universal) {
		return ""
	}
	return id.Name
}

// stripBOM removes the byte order mark of some editors, which python3 ignores too.
func stripBOM(program []byte) []byte { return bytes.TrimPrefix(program, []byte("\uFEFF")) }
