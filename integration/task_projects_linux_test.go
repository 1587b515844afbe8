package integration

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// project is an entry of testdata/projects.txt or scripts.txt.
type project struct {
	name, command string
	files         []string // each begins with a line that has its name
}

// These constants are the two definitions of the shell function "run" that projects call.
const (
	runInShell = `run() {
	while case $1 in --env) export "$2"; shift ;; --network | -i) ;; *) false ;; esac; do shift; done
	if [ "$1" = -- ]; then shift; elif [ "$(head -c2 "$1")" != '#!' ]; then set -- python3 "$@"; fi
	"$@"
}`
	runAsTask = `run() { "$0" run --timeout 5m "$@"; }`
)

// readProjects reads a file of testdata, which has at least so many projects.
func readProjects(t *testing.T, file string, atLeast int) (projects []project) {
	text, err := os.ReadFile(filepath.Join("testdata", file))
	entries := strings.Split(string(text), "\n\n== ")[1:]
	if err != nil || len(entries) < atLeast {
		t.Fatalf("%d projects: %v", len(entries), err)
	}

	for _, entry := range entries {
		parts := strings.Split(entry, "\n-- ")
		p := project{files: parts[1:]}
		p.name, p.command, _ = strings.Cut(parts[0], "\n")
		projects = append(projects, p)
	}
	return projects
}

// projectSite is a place where projects run.
type projectSite struct {
	parent    string   // of their directories
	runFunc   string   // runInShell or runAsTask
	enterArgs []string // precedes each command, if parent is in other namespaces
}

func (s projectSite) shellCommand(t *testing.T, script string, args ...string) *exec.Cmd {
	argv := slices.Concat(s.enterArgs, []string{"sh", "-c", script}, args)
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = []string{"PATH=/usr/bin:/bin", "LANG=C.UTF-8", "HOME=" + t.TempDir()}
	return cmd
}

func (s projectSite) output(t *testing.T, script string, args ...string) string {
	out, err := s.shellCommand(t, script, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

var sandboxNote = regexp.MustCompile(`(?m)^note: this task runs with little or no sandbox.*\n`)

// runAt creates the project at a site, and runs its command once alone, and then four times at once. It returns all
// outputs, exit codes and files as a text.
func (p project) runAt(t *testing.T, site projectSite) string {
	dir := filepath.Join(site.parent, p.name)
	for _, file := range p.files {
		name, text, _ := strings.Cut(file, "\n")
		site.output(t, `mkdir -p "${0%/*}" && printf '%s\n' "$1" >"$0" && chmod +x "$0"`, dir+"/"+name, text)
	}

	var report strings.Builder
	for _, numbers := range [][]string{{"0"}, {"1", "2", "3", "4"}} {
		var started []*exec.Cmd
		for _, n := range numbers {
			cmd := site.shellCommand(t, `cd "$1"; `+site.runFunc+"\n"+p.command, harness.Program("dfsctl"), dir)
			cmd.Env = append(cmd.Env, "N="+n)
			cmd.Stdout = new(bytes.Buffer)
			cmd.Stderr = new(bytes.Buffer)
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			started = append(started, cmd)
		}
		for _, cmd := range started { // Wait also waits for the background jobs of a shell, which share its streams
			if err := cmd.Wait(); (err != nil) != strings.HasSuffix(p.name, "fails") {
				t.Errorf("in %s: %v: %s%s", dir, err, cmd.Stdout, cmd.Stderr)
			}
			fmt.Fprintf(&report, "%v\n%serrors:\n%s", cmd.ProcessState, cmd.Stdout, cmd.Stderr)
		}
	}

	report.WriteString(site.output(t, `cd "$0" && find . \( -name __pycache__ -o -name scratch \) -prune -o \
		-type f -printf '%m %p\n' -exec cksum {} + | sort`, dir))
	text := sandboxNote.ReplaceAllString(harness.StripWaitNotices(report.String()), "")
	return strings.ReplaceAll(text, dir, "PROJECT")
}

func compareWithShell(t *testing.T, projects []project, tasks projectSite) {
	for _, p := range projects {
		t.Run(p.name, func(t *testing.T) {
			want := p.runAt(t, projectSite{parent: t.TempDir(), runFunc: runInShell})
			if got := p.runAt(t, tasks); got != want {
				t.Errorf("as tasks:\n%s\nin a shell:\n%s", got, want)
			}
		})
	}
}

func startSandboxSite(t *testing.T) projectSite {
	return projectSite{parent: harness.Start(t, 2, harness.Options{}).Peer(1).Mount, runFunc: runAsTask}
}

// startBareSite starts the peers of `make run` as on a machine that allows no user namespaces.
func startBareSite(t *testing.T) projectSite {
	harness.NeedFUSE(t)
	testenv.Need(t, testenv.Mounts, testenv.UserNamespaces)
	dir := t.TempDir()
	log := filepath.Join(dir, "log")
	dev := exec.Command("unshare", "--map-root-user", "--pid", "--kill-child", "--mount-proc", "sh", "-ec",
		`exec >"$2" 2>&1; echo 0 >/proc/sys/user/max_user_namespaces
		"$0" dev --peers 2 --trust-own-tasks --dir "$1"; exit`, harness.Program("dfsd"), dir+"/run", log)
	dev.Env = append(os.Environ(), "DFS_NO_BEACON=true")
	dev.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}

	// The signal comes when the starting thread ends, and other tests end the threads that they get.
	runtime.LockOSThread()
	t.Cleanup(runtime.UnlockOSThread)
	if err := dev.Start(); err != nil {
		t.Fatal(err)
	}

	namespaces := fmt.Sprintf("/proc/%d/ns/", dev.Process.Pid)
	site := projectSite{
		parent:  dir + "/run/1/mnt",
		runFunc: runAsTask,
		enterArgs: []string{"nsenter", "--preserve-credentials",
			"--user=" + namespaces + "user", "--mount=" + namespaces + "mnt",
			"--pid=" + namespaces + "pid_for_children"},
	}
	t.Cleanup(func() {
		if site.shellCommand(t, `kill "$(cat "$0")"`, dir+"/run/dev.lock").Run() != nil {
			dev.Process.Kill()
		}
		dev.Wait()
	})

	eventually(t, "the peers start without a sandbox", func() error {
		output, _ := os.ReadFile(log)
		if !bytes.Contains(output, []byte("Ctrl-C")) || !bytes.Contains(output, []byte("little or no sandbox")) {
			return fmt.Errorf("dfsd dev said: %s", output)
		}
		return nil
	})
	return site
}

func TestProjectsRunAsInAShell(t *testing.T) {
	harness.Parallel(t)
	for _, program := range []string{"make", "gcc", "perl"} {
		harness.NeedProgram(t, program, program)
	}
	if exec.Command("/usr/bin/python3", "-c", "import numpy").Run() != nil {
		harness.SkipOrFail(t, "NumPy is missing: apt-get install python3-numpy libopenblas0-pthread")
	}
	compareWithShell(t, readProjects(t, "projects.txt", 30), startSandboxSite(t))
}

func TestBatchScriptsRunAsInAShell(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "git-lfs", "git-lfs")
	harness.NeedProgram(t, "javac", "default-jdk-headless")
	scripts := readProjects(t, "scripts.txt", 20)
	t.Run("sandbox", func(t *testing.T) { compareWithShell(t, scripts, startSandboxSite(t)) })
	t.Run("bare", func(t *testing.T) { compareWithShell(t, scripts, startBareSite(t)) })
}

// Every way to submit a script tells it its own directory. Equal scripts in two folders share no cached result.
func TestScriptsImportFromTheirOwnDirectory(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	ann.run(`cd ann; mkdir a b; touch in; for d in a b; do
		echo "name = 'from $d'" >$d/own.py
		printf 'import own\nprint(own.name)\ndef parent(): return int(spawn(None, "child", []))\n' >$d/x.py
		echo 'def child(): pass' >>$d/x.py
	done`, 0, "")
	ann.run("cd ann; dfsctl run --each a/x.py ::: 1", 0, "from a")
	ann.run("cd ann; dfsctl run --confidential a/x.py", 0, "from a")
	ann.run(`cd ann; dfsctl task logs -f $(echo '{"file": "a/x.py"}' | dfsctl task batch -)`, 0, "from a")
	ann.run("cd ann; dfsctl task logs -f $(dfsctl run --function parent a/x.py | tail -1)", 0, "from a")
	ann.run("cd ann; dfsctl run --cached --input in a/x.py", 0, "from a")
	ann.run("cd ann; dfsctl run --cached --input in b/x.py", 0, "from b")
	ann.run("cd ann; dfsctl run --cached --input in b/x.py", 0, "only the --input files were checked")
	ann.run("cd ann/a; dfsctl run --cached x.py", 1, "only with --input")
	ann.run("dfsctl run --confidential -- sh -c 'echo $DFS_PEER $(uname -n)'", 0,
		ann.peer.Name()+" "+ann.peer.Name()+"-task-")
}
