package integration

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"dfs/integration/harness"
)

// project is an entry of testdata/projects.txt.
type project struct {
	name, command string
	files         []string // each begins with a line that has its name
}

// The two meanings of a project's "run".
const (
	runInShell = `run() {
	while case $1 in --env) export "$2"; shift ;; --network) ;; *) false ;; esac; do shift; done
	if [ "$1" = -- ]; then shift; elif [ "$(head -c2 "$1")" != '#!' ]; then set -- python3 "$@"; fi
	"$@"
}`
	runAsTask = `run() { "$0" run --timeout 5m "$@"; }`
)

// outcome creates the project in dir, and runs its command once alone, and then four times at once. It returns all
// outputs, exit codes and files as a text.
func (p project) outcome(t *testing.T, dir, run string) string {
	for _, file := range p.files {
		name, text, _ := strings.Cut(file, "\n")
		harness.Shell(t, "/", `mkdir -p "${0%/*}"; printf '%s\n' "$1" >"$0"; chmod +x "$0"`, dir+"/"+name, text)
	}
	var all strings.Builder
	for _, numbers := range [][]string{{"0"}, {"1", "2", "3", "4"}} {
		var started []*exec.Cmd
		for _, n := range numbers {
			cmd := exec.Command("sh", "-c", run+"\n"+p.command, harness.Program("dfsctl"))
			cmd.Env = []string{"PATH=/usr/bin:/bin", "LANG=C.UTF-8", "HOME=" + t.TempDir(), "N=" + n}
			cmd.Dir = dir
			cmd.Stdout = new(bytes.Buffer)
			cmd.Stderr = new(bytes.Buffer)
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			started = append(started, cmd)
		}
		for _, cmd := range started {
			if err := cmd.Wait(); (err != nil) != strings.HasSuffix(p.name, "fails") {
				t.Errorf("in %s: %v: %s", dir, err, cmd.Stderr)
			}
			fmt.Fprintf(&all, "%v\n%serrors:\n%s", cmd.ProcessState, cmd.Stdout, cmd.Stderr)
		}
	}
	all.WriteString(harness.Shell(t, dir, `find . \( -name __pycache__ -o -name scratch \) -prune -o \
		-type f -printf '%m %p\n' -exec cksum {} + | sort`))
	return strings.ReplaceAll(harness.WithoutWaits(all.String()), dir, "PROJECT")
}

func TestProjectsRunAsInAShell(t *testing.T) {
	harness.Together(t)
	for _, program := range []string{"make", "gcc", "perl"} {
		harness.NeedProgram(t, program, program)
	}
	if exec.Command("/usr/bin/python3", "-c", "import numpy").Run() != nil {
		harness.SkipOrFail(t, "NumPy is missing: apt-get install python3-numpy libopenblas0-pthread")
	}
	text, err := os.ReadFile("testdata/projects.txt")
	entries := strings.Split(string(text), "\n\n== ")[1:]
	if err != nil || len(entries) < 30 {
		t.Fatalf("%d projects: %v", len(entries), err)
	}
	peer := harness.Start(t, 2, harness.Options{}).Peer(1)
	for _, entry := range entries {
		parts := strings.Split(entry, "\n-- ")
		p := project{files: parts[1:]}
		p.name, p.command, _ = strings.Cut(parts[0], "\n")
		t.Run(p.name, func(t *testing.T) {
			want := p.outcome(t, filepath.Join(t.TempDir(), p.name), runInShell)
			if got := p.outcome(t, peer.Path(p.name), runAsTask); got != want {
				t.Errorf("as tasks:\n%s\nin a shell:\n%s", got, want)
			}
		})
	}
}

// Each way to submit a script tells it where it lies. Equal scripts in two folders share no cached result.
func TestScriptsKnowTheirPlace(t *testing.T) {
	_, ann, _ := taskGroup(t)
	ann.types(`cd ann; mkdir a b; touch in; for d in a b; do
		echo "name = 'from $d'" >$d/own.py
		printf 'import own\nprint(own.name)\ndef parent(): return int(spawn(None, "child", []))\n' >$d/x.py
		echo 'def child(): pass' >>$d/x.py
	done`, 0, "")
	ann.types("cd ann; dfsctl run --each a/x.py ::: 1", 0, "from a")
	ann.types("cd ann; dfsctl run --confidential a/x.py", 0, "from a")
	ann.types(`cd ann; dfsctl task logs -f $(echo '{"file": "a/x.py"}' | dfsctl task batch -)`, 0, "from a")
	ann.types("cd ann; dfsctl task logs -f $(dfsctl run --function parent a/x.py | tail -1)", 0, "from a")
	ann.types("cd ann; dfsctl run --cached --input in a/x.py", 0, "from a")
	ann.types("cd ann; dfsctl run --cached --input in b/x.py", 0, "from b")
	ann.types("cd ann; dfsctl run --cached --input in b/x.py", 0, "only the --input files were checked")
	ann.types("cd ann/a; dfsctl run --cached x.py", 1, "only with --input")
	ann.types("dfsctl run --confidential -- sh -c 'echo $DFS_PEER $(uname -n)'", 0,
		ann.at.Name()+" "+ann.at.Name()+"-task-")
}
