package jail

import (
	"errors"
	"io/fs"
	"path/filepath"
	"testing"
)

// On systems that cannot show a directory at another path, paths of the program are translated to those of the machine.
func TestHostPathTranslatesThroughBinds(t *testing.T) {
	binds := []Bind{{Host: "drive", Inside: "/dfs"}, {Host: "work", Inside: "/dfs/a"}}
	for name, want := range map[string]string{
		"/dfs":     "drive",
		"/dfs/x/y": "drive/x/y",
		"/dfs/a/b": "work/b",
		"/dfsx":    "",
		"/":        "",
	} {
		got, err := hostPath(binds, name)
		if filepath.ToSlash(got) != want || (want == "") != errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s lies at %q, %v; want %q", name, got, err, want)
		}
	}
}
