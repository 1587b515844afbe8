package files

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestPathsCannotEscapeBinds(t *testing.T) {
	outer, inner := t.TempDir(), t.TempDir()
	os.WriteFile(filepath.Join(outer, "a"), []byte("outer"), 0o600)
	os.WriteFile(filepath.Join(inner, "a"), []byte("inner"), 0o600)
	os.Symlink("/etc/passwd", filepath.Join(outer, "abs"))
	os.Symlink("../../../../../../etc/passwd", filepath.Join(outer, "rel"))
	os.Symlink("a", filepath.Join(outer, "good"))

	tree, err := Open("/drive/in", []Bind{
		{Host: outer, Inside: "/drive"},
		{Host: inner, Inside: "/drive/in", Writable: true},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer tree.Close()

	for name, want := range map[string]string{
		"a":                 "inner",
		"/drive/a":          "outer",
		"../a":              "outer",
		"/drive/good":       "outer",
		"/drive/in/../in/a": "inner",
		"/drive/abs":        "",
		"/drive/rel":        "",
		"/etc/passwd":       "",
		"../../etc/passwd":  "",
		"/driver":           "",
		"/drive/a\x00":      "",
	} {
		resolved, err := tree.Find(name)
		var got []byte
		if err == nil {
			got, err = resolved.Root.ReadFile(resolved.Name)
		}
		if string(got) != want || (err == nil) != (want != "") {
			t.Errorf("%q holds %q, %v; want %q", name, got, err, want)
		}
	}

	if _, err := tree.FindWritable("/drive/a"); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("a read-only bind: %v", err)
	}
	if _, err := tree.FindWritable("new"); err != nil {
		t.Error(err)
	}

	os.Symlink("/", filepath.Join(outer, "root"))
	for _, host := range []string{"none", "root", "root/etc"} {
		if _, err := Open("/", []Bind{{Host: filepath.Join(outer, host), Inside: "/x"}}); err == nil {
			t.Errorf("%s was opened", host)
		}
	}
}
