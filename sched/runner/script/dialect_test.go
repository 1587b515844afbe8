package script

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"go.starlark.net/starlark"
)

func TestStarlarkOnlyName(t *testing.T) {
	for program, want := range map[string]string{
		"print(json.encode(1))":               "json.encode",
		"\uFEFFx = 1\r\nfail(x)\r\n":          "fail",
		"def f(s): return list(s.elems())":    ".elems",
		"while True: restored.codepoints()":   ".codepoints",
		"print(json.dumps('a'.encode()))":     "",
		"print('json.encode') # fail()":       "",
		"def fail(): pass\nfail()":            "",
		"def f(json): return json.encode()":   "",
		"print(dict(fail=1).fail)":            "",
		"import json\njson.encode(1)":         "",
		"fail(sum([]))":                       "",
		"fail" + strings.Repeat("(", 60_000):  "",
		"fail" + strings.Repeat("()", 30_000): "fail",
	} {
		if got := StarlarkOnlyName([]byte(program)); got != want {
			t.Errorf("%.80q: %q, want %q", program, got, want)
		}
	}
}

// python3 itself says which names of Starlark it lacks.
func TestStarlarkOnlyNamesMatchPython3(t *testing.T) {
	python, err := exec.LookPath("/usr/bin/python3")
	if err != nil {
		t.Skip("needs python3")
	}

	names := starlark.Universe.Keys()
	for owner, value := range map[string]starlark.Value{
		"json":  sharedGlobals["json"],
		"math":  sharedGlobals["math"],
		"str":   starlark.String(""),
		"bytes": starlark.Bytes(""),
		"list":  new(starlark.List),
		"dict":  new(starlark.Dict),
		"set":   new(starlark.Set),
	} {
		for _, member := range value.(starlark.HasAttrs).AttrNames() {
			names = append(names, owner+"."+member)
		}
	}

	const program = `import json, math, re, sys
for name in sys.argv[1:]:
    try:
        eval(name)
    except (NameError, AttributeError):
        print(re.sub(r"^(str|bytes|list|dict|set)\.", ".", name))`

	out, err := exec.Command(python, append([]string{"-c", program}, names...)...).Output()
	missing := slices.Compact(slices.Sorted(strings.FieldsSeq(string(out))))
	if err != nil || !slices.Equal(missing, slices.Sorted(slices.Values(starlarkOnlyNames))) {
		t.Errorf("python3 lacks %q: %v", missing, err)
	}
}
