package slurm

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// runJob runs the commands of a job script with the variables of its options, and with an srun that shell interprets.
// A message of an abort goes to the output, and ends that srun.
func runJob(t *testing.T, shell, options, commands string) string {
	t.Helper()
	dir := t.TempDir()
	bin := t.TempDir()
	srun := strings.Replace(string(CommandScript(shell, "/dev/stdout", filepath.Join(dir, "step"))),
		"command -p sleep 60", "exit 1", 1)
	if err := os.WriteFile(filepath.Join(bin, "srun"), []byte(srun), 0o700); err != nil {
		t.Fatal(err)
	}

	script := Parse("#SBATCH " + options + "\n")
	job, err := script.Job()
	if err != nil {
		t.Fatal(err)
	}

	cmd := exec.Command("/bin/sh", "-c", commands)
	cmd.Dir = dir
	cmd.Env = append(Attempt{CPUs: 1}.Variables(), "PATH="+bin+":/usr/bin:/bin")
	cmd.Env = append(cmd.Env, script.Variables(job)...)
	out, _ := cmd.CombinedOutput()
	return strings.TrimSpace(string(out))
}

func TestStepsFollowTheOptionsOfTheirJob(t *testing.T) {
	const (
		set     = `export A=a B='b A=x' C=c; `
		show    = ` sh -c 'echo "[$A] [$B] [$C] $SLURM_STEP_ID"'`
		refusal = "srun: in a job with --exclusive, this step fills the node with tasks; use srun -n 1 to run it once"
	)
	for _, c := range []struct{ options, commands, want string }{
		{"--exclusive", "srun -c 1 echo ran", refusal},
		{"--exclusive", "SRUN_CPUS_PER_TASK=1 srun echo ran", refusal},
		{"--exclusive", "srun -n 1 -c 1 echo ran", "ran"},
		{"--exclusive=user", "srun -c 1 echo ran", "ran"},

		{"--export=NONE", set + "srun" + show, "[] [] [] 0"},
		{"--export=NONE", set + "srun --export=ALL" + show, "[a] [b A=x] [c] 0"},
		{"--export=NONE", set + "unset SLURM_EXPORT_ENV; srun" + show, "[a] [b A=x] [c] 0"},
		{"--export=A,C=*", set + "srun" + show, "[a] [] [*] 0"},
		{"--export=ALL,A=1", set + "srun" + show, "[a] [b A=x] [c] 0"},
		{"-n 1", set + "srun --export=NONE" + show, "[] [] [] 0"},

		{"-n 1", "srun missing; echo $?", "srun: missing: No such file or directory\n2"},
		{"-n 1", "srun ./missing; echo $?", "srun: ./missing: No such file or directory\n2"},
		{"-n 1", "touch text; srun text; echo $?", "srun: ./text: Permission denied\n13"},

		{"-m plane=4", "echo $SLURM_DISTRIBUTION $SLURM_DIST_PLANESIZE", "plane 4"},
		{"--mem-bind=v,map_mem:0,1,prefer", "env | grep ^SBATCH_MEM_BIND_ | sort | cut -d= -f2",
			"0,1\nprefer\nmap_mem:\nverbose"},
		{"--mem-bind=local", "echo $SBATCH_MEM_BIND $SBATCH_MEM_BIND_TYPE $SBATCH_MEM_BIND_VERBOSE",
			"local local quiet"},
	} {
		for _, shell := range []string{"/bin/sh", "/bin/bash -p"} {
			if got := runJob(t, shell, c.options, c.commands); got != c.want {
				t.Errorf("%s with %s and %s: got %q, want %q", c.commands, c.options, shell, got, c.want)
			}
		}
	}
}
