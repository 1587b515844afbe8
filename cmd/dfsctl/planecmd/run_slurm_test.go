package planecmd

import (
	"os"
	"strings"
	"testing"

	"dfs/sched/control"
)

func TestJobScriptIsFoundBehindItsLaunchers(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("job", []byte("#SBATCH -c 2\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	for line, startsJob := range map[string]bool{
		"./job":                      true,
		"bash job":                   true,
		"/bin/bash -eo pipefail job": true,
		"python3 -u job":             true,
		"timeout 1h ./job":           true,
		"env A=1 nice -n 5 sh job":   true,

		"cat job":             false,
		"timeout 10 cat job":  false,
		"bash -n job":         false,
		"bash -ec job":        false,
		"python3 -m lint job": false,
		"perl -ne print job":  false,
	} {
		_, text := scriptOf(&taskDraft{req: control.TaskAsk{Command: strings.Fields(line)}})

		if (text != "") != startsJob {
			t.Errorf("%s: found %q", line, text)
		}
	}
}
