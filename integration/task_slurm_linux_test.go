package integration

import (
	"regexp"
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

var slurmWarning = regexp.MustCompile(`(?m)^warning: the #SBATCH lines .*\n`)

func TestSlurmArraysRunAsInAShell(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "python3", "python3")
	tasks := startSandboxSite(t)

	for _, p := range readProjects(t, "slurm.txt", 3) {
		t.Run(p.name, func(t *testing.T) {
			want := p.runAt(t, projectSite{parent: t.TempDir(), runFunc: runAsSlurm})
			if got := slurmWarning.ReplaceAllString(p.runAt(t, tasks), ""); got != want {
				t.Errorf("as tasks:\n%s\nin a shell:\n%s", got, want)
			}
		})
	}
}
