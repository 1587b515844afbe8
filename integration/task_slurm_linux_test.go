package integration

import (
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"dfs/integration/harness"
)

// runAsSlurm is a project's "run" that starts the elements of an array in turn, with the variables that sbatch sets.
const runAsSlurm = `run() {
	range=${2%\%*}; shift 2
	if [ "$1" = --cpus ]; then export SLURM_CPUS_PER_TASK=$2; shift 2; fi
	if [ "$1" = -- ]; then shift; else PATH=.:$PATH; fi
	code=0
	for i in $(seq ${range%-*} ${range#*-}); do SLURM_ARRAY_TASK_ID=$i "$@" || code=$?; done
	return $code
}`

var arraySummary = regexp.MustCompile(
	`(?m)^(\d+ of \d+ done|failed: |to repeat only the rest: |\d+ tasks? failed with .*(\n  .*)*).*\n`)

func TestSlurmArraysRunAsInAShell(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "python3", "python3")
	tasks := startSandboxSite(t)

	for _, p := range readProjects(t, "slurm.txt", 3) {
		t.Run(p.name, func(t *testing.T) {
			want := p.runAt(t, projectSite{parent: t.TempDir(), runFunc: runAsSlurm})
			if got := arraySummary.ReplaceAllString(p.runAt(t, tasks), ""); got != want {
				t.Errorf("as tasks:\n%s\nin a shell:\n%s", got, want)
			}
		})
	}
}

// jobScriptShell runs the commands in $1, with two functions for them. It prints their output with ID for $id.
const jobScriptShell = `
finish() { dfsctl task wait --batch "$1" >/dev/null 2>&1 || echo "task $1 has failed"; }
show() { grep -H '' "$@" | sed 's/:/: /'; }
eval "$1" >"$HOME/output" 2>&1
echo "${id:-none}"; cat "$HOME/output"`

func TestJobScriptsRunAsTheyAre(t *testing.T) {
	if runtime.NumCPU() < 2 {
		harness.SkipOrFail(t, "one script asks for two processors")
	}
	harness.Parallel(t)
	harness.NeedProgram(t, "python3", "python3")
	c := harness.Start(t, 2, harness.Options{})
	node := c.Peer(2).Name()
	programs := filepath.Dir(harness.Program("dfsctl"))

	for _, p := range readProjects(t, "sbatch.txt", 10) {
		t.Run(p.name, func(t *testing.T) {
			dir := c.Peer(1).Path(p.name)
			must(t, os.Mkdir(dir, 0o777))
			var want string
			for _, file := range p.files {
				name, text, _ := strings.Cut(file, "\n")
				if name == "want" {
					want = strings.TrimSpace(text)
					continue
				}
				must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o777))
				must(t, os.WriteFile(filepath.Join(dir, name), []byte(text+"\n"), 0o666))
			}

			shell := projectSite{}.shellCommand(t, jobScriptShell, "sh", p.command)
			shell.Dir = dir
			shell.Env = append(shell.Env, "PEER="+node, "PATH="+programs+":/usr/bin:/bin")
			out, err := shell.Output()
			must(t, err)

			id, got, _ := strings.Cut(harness.StripWaitNotices(string(out)), "\n")
			want = strings.NewReplacer("ID", id, "PEER", node).Replace(want)
			if strings.TrimSpace(got) != want {
				t.Errorf("got:\n%s\nwant:\n%s", got, want)
			}
		})
	}
}

func TestJobScriptsWriteTheSameFilesAsUnderSlurmOrFail(t *testing.T) {
	if runtime.NumCPU() < 2 {
		harness.SkipOrFail(t, "some scripts ask for two processors")
	}
	harness.Parallel(t)
	harness.NeedProgram(t, "python3", "python3")
	c := harness.Start(t, 1, harness.Options{})
	programs := filepath.Dir(harness.Program("dfsctl"))

	for _, p := range readProjects(t, "slurm_results.txt", 30) {
		t.Run(p.name, func(t *testing.T) {
			dir := c.Peer(1).Path(p.name)
			must(t, os.Mkdir(dir, 0o777))
			_, script, _ := strings.Cut(p.files[0], "\n")
			must(t, os.WriteFile(filepath.Join(dir, "job.sh"), []byte(script+"\n"), 0o666))

			shell := projectSite{}.shellCommand(t, p.command)
			shell.Dir = dir
			shell.Env = append(shell.Env, "PATH="+programs+":/usr/bin:/bin")
			said, err := shell.CombinedOutput()

			file, want := "trace", "before" // one attempt, which does not go on
			if len(p.files) > 1 {
				file = "out"
				_, want, _ = strings.Cut(p.files[1], "\n")
			}
			if mustFail := file == "trace"; mustFail != (err != nil) || mustFail != abortReason.Match(said) {
				t.Errorf("dfsctl ended with %v, and said: %s", err, said)
			}
			got, _ := os.ReadFile(filepath.Join(dir, file))
			if strings.TrimSpace(string(got)) != strings.TrimSpace(want) {
				t.Errorf("%s has:\n%s\nwant:\n%s", file, got, want)
			}
		})
	}
}

var abortReason = regexp.MustCompile(`(srun|sbatch|salloc): `)
