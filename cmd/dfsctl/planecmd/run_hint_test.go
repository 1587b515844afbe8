package planecmd

import (
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

func TestHintForQuotedScriptAdvisesNoShell(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("sq.py", nil, 0o644); err != nil {
		t.Fatal(err)
	}
	missing := fault.New("read", fault.NotExist, "no such file")

	for typed, want := range map[string]string{
		"sq.py 5":    "give sq.py and its arguments without quotes",
		"sq.py | wc": "sh -c 'sq.py | wc'",
		"echo 5":     "sh -c 'echo 5'",
	} {
		var out strings.Builder
		cli.PrintError(&out, "dfsctl", hintAsCommand(&cobra.Command{Use: "run"}, missing, []string{typed}))
		if !strings.Contains(out.String(), want) {
			t.Errorf("run %q prints %q, want %q", typed, &out, want)
		}
	}
}
