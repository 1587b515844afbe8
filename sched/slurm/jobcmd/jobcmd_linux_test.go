package jobcmd

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"dfs/sched/gpu"
	"dfs/sched/slurm"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// runJob runs a job script with bash, and returns its standard output. If a command aborts the job, runJob kills the
// script, and appends the reason.
func runJob(t *testing.T, text string) string {
	t.Helper()
	binary, err := os.Executable()
	must(t, err)
	return runJobWith(t, binary, text)
}

func runJobWith(t *testing.T, binary, text string) string {
	t.Helper()
	script := slurm.Parse(text)
	options, err := script.Job()
	must(t, err)
	cpus := options.TaskCount() * max(options.CPUs, 1)

	bin := t.TempDir()
	job := Job{CPUs: int(cpus), StateDir: filepath.Join(bin, "the state"), AbortFile: filepath.Join(bin, "abort")}
	if count := options.GPURequest().Count; count > 0 {
		job.Cards = new(gpu.Set(0b1101010).First(int(count))) // 1, 3, 5 and 6
	}
	for _, name := range slurm.Commands {
		must(t, os.WriteFile(filepath.Join(bin, name), job.Script(binary, name), 0o700))
	}
	must(t, syscall.Mkfifo(job.AbortFile, 0o600))
	aborts, err := os.OpenFile(job.AbortFile, os.O_RDWR, 0)
	must(t, err)

	ctx, kill := context.WithTimeout(t.Context(), time.Minute)
	defer kill()
	reason := make(chan []byte)
	go func() {
		line := make([]byte, 1024)
		n, _ := aborts.Read(line)
		kill()
		reason <- line[:n]
	}()

	cmd := exec.CommandContext(ctx, "bash", "-c", text)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	cmd.Dir = t.TempDir()
	cmd.Env = append(slurm.Attempt{JobID: 71, Node: "node", CPUs: cpus}.Variables(), script.Variables(options)...)
	cmd.Env = append(cmd.Env, "PATH="+bin+":/usr/bin:/bin", "SLURM_JOB_NAME="+options.Name, "OMP_NUM_THREADS=1")
	out, _ := cmd.Output() // the scripts print the exit codes that matter

	aborts.Close()
	return strings.TrimSpace(string(out) + string(<-reason))
}

func TestScriptsPrintTheSameAsUnderSlurm(t *testing.T) {
	text, err := os.ReadFile("testdata/slurm.txt")
	must(t, err)

	for _, section := range strings.Split(string(text), "\n== ")[1:] {
		name, rest, _ := strings.Cut(section, "\n")
		script, want, _ := strings.Cut(rest, "-- want\n")
		t.Run(name, func(t *testing.T) {
			if got := runJob(t, script); got != strings.TrimSpace(want) {
				t.Errorf("got:\n%s\nwant:\n%s", got, want)
			}
		})
	}
}

// The counts are those of Slurm 22.05.
func TestAsManyStepsRunAsTheCPUsAllow(t *testing.T) {
	// The first line of each step says whether it runs or waits.
	const script = `#SBATCH %s
		for i in 1 2 3 4; do
			mkfifo $i
			%s sh -c 'echo runs; exec sleep 1000' >$i 2>&1 &
			head -n 1 $i >>lines
		done
		kill -KILL $(jobs -p); grep -c runs lines`

	for _, c := range []struct{ job, step, want string }{
		{"-n 2", "srun -n1", "1"},
		{"-n 2", "srun -n1 --exact", "2"},
		{"-n 2", "srun -n1 --exclusive", "2"},
		{"-n 2", "srun -n1 -c1", "2"},
		{"-n 2", "srun -n1 -c2", "1"},
		{"-n 2", "srun -n1 --overlap", "4"},
		{"-n 2", "SLURM_EXACT=1 srun -n1", "2"},
		{"-n 2", "SRUN_CPUS_PER_TASK=1 srun -n1", "2"},
		{"-n 2 -c 2", "srun -n1 --exact", "4"},
		{"-n 1", "SLURM_OVERLAP=1 srun", "4"},
		{"-n 1", "srun --oversubscribe", "1"},
		{"-n 1", "srun --overcommit", "1"},
		{"-n 1", "srun --overcommit --exact", "4"},
	} {
		if got := runJob(t, fmt.Sprintf(script, c.job, c.step)); got != c.want {
			t.Errorf("%s in a job with %s: %s of 4 steps run, want %s", c.step, c.job, got, c.want)
		}
	}
}

func TestStepsDivideTheCardsOfTheirJob(t *testing.T) {
	const script = `#SBATCH -n 4 %s
		for i in 1 2 3; do
			mkfifo $i
			srun -n1 %s sh -c 'echo "[${CUDA_VISIBLE_DEVICES-unset}]"; exec sleep 1000' >$i 2>&1 &
			head -n 1 $i | sed 's/.*waits.*/waits/' >>lines
		done
		kill -KILL $(jobs -p); xargs <lines`

	for _, c := range []struct{ job, step, want string }{
		{"-G2", "--exact", "[1,3] waits waits"},
		{"-G2", "--exact --gres=gpu:1", "[1] [3] waits"},
		{"-G4", "--exact -G2 --export=NONE", "[1,3] [5,6] waits"},
		{"-G2", "--exact --overcommit -G1 --export=CUDA_VISIBLE_DEVICES=0", "[1] [3] waits"},
		{"-G4", "--gpus-per-task=1 --cpus-per-gpu=2", "[1] [3] waits"},
		{"--gpus-per-task=1", "--exact", "[1] [3] [5]"},
		{"-G2", "--exact --gres=none", "[] [] []"},
		{"-G2", "--overlap", "[1,3] [1,3] [1,3]"},
		{"-G0", "--exact", "[unset] [unset] [unset]"},
	} {
		if got := runJob(t, fmt.Sprintf(script, c.job, c.step)); got != c.want {
			t.Errorf("srun %s in a job with %s: got %s, want %s", c.step, c.job, got, c.want)
		}
	}
}

func TestSignalCancelsAWaitingStepAndTheNextOneRuns(t *testing.T) {
	got := runJob(t, `#SBATCH -n 1
		mkfifo started stop first second
		srun sh -c 'echo >started; cat stop' &
		read <started
		srun echo cancelled 2>first & waiting=$!
		exec 3<first; read <&3
		srun printenv SLURM_STEP_ID 2>second &
		exec 4<second; read <&4
		kill -USR1 $waiting; wait $waiting; echo exit $?
		echo stopped >stop; wait`)

	if want := "exit 1\nstopped\n1"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestQueuedStepsWaitInASmallProgram(t *testing.T) {
	if !canExecFlock() {
		t.Skip("util-linux's flock is missing")
	}

	// The first waiting step polls. Each step reports its wait once, and its task inherits no lock.
	got := runJob(t, `#SBATCH -n 1
		mkfifo started stop
		srun sh -c 'echo >started; cat stop' &
		read <started
		for i in 1 2 3 4; do
			echo input | srun sh -c 'echo $0 $(cat) $(ls -l /proc/$$/fd | grep -c queue)' "-$i" >>out 2>>err &
			pids="$pids,$!"
		done
		queued() { eval "cat /proc/{$pids}/comm" 2>/dev/null | grep -c flock; }
		for try in $(seq 200); do [ $(queued) = 3 ] && break; sleep 0.1; done
		queued
		echo stopped >stop; wait
		sort out; grep -c waits err`)

	if want := "3\nstopped\n-1 input 0\n-2 input 0\n-3 input 0\n-4 input 0\n4"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestUnsupportedCallsAbortTheJob(t *testing.T) {
	for command, want := range map[string]string{
		"srun true":                           "srun: this step has 2 tasks",
		"srun -n1":                            "srun: no command given",
		"srun -n1 --pty bash":                 `srun: dfs cannot obey "--pty"`,
		"srun -n1 --gpus=1 true":              "srun: this step needs more GPUs (1) than its job has (0)",
		"srun -n1 --gres=mps:1 true":          "srun: --gres=mps:1: the only generic resource",
		"srun -n1 -N2 true":                   "srun: --nodes=2: a job runs on one node",
		"srun -n1 -w other true":              "srun: a step runs on the node of its job",
		"srun -n1 --jobid=1 true":             "srun: a step runs in the job that calls it",
		"srun -n1 -t soon true":               "srun: --time=soon: write MINUTES",
		"srun -n1 -D missing true":            "srun: cannot change to the directory missing",
		"srun -n1 --exclusive --overlap true": "srun: --exclusive and --overlap exclude each other",
		"srun -n1 -c1 srun -c2 true":          "srun: this step would wait forever",
		"sbatch job.sh":                       "sbatch: a job cannot submit jobs",
	} {
		if got := runJob(t, "#SBATCH -n 2\n"+command+"; echo went on"); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
}

func TestMissingBinaryAbortsTheJob(t *testing.T) {
	got := runJobWith(t, "/missing", "#SBATCH -n 1\nsrun true; echo went on")

	if want := "srun: tasks cannot execute the file of dfsplane"; !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The least limit that srun accepts is a minute, so this test starts the task itself.
func TestTimeLimitTerminatesTheTask(t *testing.T) {
	task, err := startTask([]string{"sleep", "60"}, nil, [3]*os.File{os.Stdin, os.Stdout, os.Stderr})
	must(t, err)

	if code := task.wait(nil, time.Second); code != 143 {
		t.Errorf("got exit code %d, want 143 as in Slurm", code)
	}
}

func FuzzEachLineGetsOneLabel(f *testing.F) {
	for _, text := range []string{"", "a\n\nb", strings.Repeat("x", 4096), strings.Repeat("x", 9000) + "\ny\n"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var want string
		for line := range strings.Lines(text) {
			want += "0: " + strings.TrimSuffix(line, "\n") + "\n"
		}

		for _, r := range []io.Reader{strings.NewReader(text), iotest.OneByteReader(strings.NewReader(text))} {
			var got bytes.Buffer
			if err := labelLines(&got, r); err != nil || got.String() != want {
				t.Errorf("got %q, %v; want %q", got.String(), err, want)
			}
		}
	})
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

		{"-n 1", "srun missing; echo $?", "srun: missing: no such file or directory\n2"},
		{"-n 1", "srun -i missing cat; echo $?", "srun: open missing: no such file or directory\n1"},
		{"-n 1", "srun -l -o /dev/full echo a; echo $?",
			"srun: output is lost: write /dev/full: no space left on device\n1"},
		{"-n 1", "srun -c 8 printenv SLURM_CPUS_PER_TASK", "1"},
		{"-n 1", "scontrol show job; echo $?", "scontrol: dfs supports only \"scontrol show hostnames [LIST]\"\n1"},

		{"-G2", "srun -G1 sh -c 'echo $SLURM_STEP_GPUS $SLURM_GPUS_ON_NODE $CUDA_DEVICE_ORDER'", "1 1 PCI_BUS_ID"},
		{"-G1 -n2", "srun -n1 --exact srun --exact true",
			"srun: this step would wait forever for the GPUs of the step that calls it; add --overlap"},

		{"-m plane=4", "echo $SLURM_DISTRIBUTION $SLURM_DIST_PLANESIZE", "plane 4"},
		{"--mem-bind=v,map_mem:0,1,prefer", "env | grep ^SBATCH_MEM_BIND_ | sort | cut -d= -f2",
			"0,1\nprefer\nmap_mem:\nverbose"},
		{"--mem-bind=local", "echo $SBATCH_MEM_BIND $SBATCH_MEM_BIND_TYPE $SBATCH_MEM_BIND_VERBOSE",
			"local local quiet"},
	} {
		if got := runJob(t, "#SBATCH "+c.options+"\nexec 2>&1; "+c.commands); got != c.want {
			t.Errorf("%s with %s: got %q, want %q", c.commands, c.options, got, c.want)
		}
	}
}
