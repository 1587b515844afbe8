package integration

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
	"dfs/sched/control"
)

// startOpenMachine starts a peer that runs the tasks of the user daemon outside the sandbox. That account exists
// everywhere, and here owns the directory lab of the drive. The second result is the peer's task-scratch.
func startOpenMachine(t *testing.T) (shellUser, string) {
	programs := installForAllUsers(t)
	scratch, err := os.MkdirTemp("/tmp", "scratch") // the path of a socket is short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(scratch) })
	harness.Shell(t, scratch, "chmod 755 .")

	p := harness.Start(t, 1, harness.Options{
		ProgramsDir: programs,
		Args:        []string{"--task-group", "1", "--task-sandbox", "optional", "--task-scratch", scratch},
	}).Peer(1)
	harness.Shell(t, p.Mount, "install -d -o 1 -g 1 lab")
	eventually(t, "the members' socket", func() error {
		_, err := os.Stat(control.MemberSocket(p.Data))
		return err
	})
	return shellUser{t: t, programs: programs, peer: p, id: 1}, scratch
}

// condaPrefix returns the environment that has a program of conda-forge.
func condaPrefix(t *testing.T, program, pkg string) string {
	file, err := exec.LookPath(program)
	if err != nil {
		t.Skipf("%s is missing: micromamba create -p DIR -c conda-forge %s, and append DIR/bin to PATH", program, pkg)
	}
	return filepath.Dir(filepath.Dir(file))
}

func TestResearchProgramsRunOutsideTheSandboxAsUnderBash(t *testing.T) {
	testenv.NeedAll(t, "it compiles programs and builds a container")
	harness.Parallel(t)
	harness.NeedProgram(t, "gcc", "gcc")
	user, _ := startOpenMachine(t)

	for _, tc := range []struct {
		name   string
		need   func(*testing.T) string // its result is the script's $1
		script string
		want   string // shows that the script works under bash
	}{
		{"account", nil, `id; [ -d /var/log -a -e /sys/class/net/lo ] && echo machine`, "machine"},
		{"OpenMPI", func(t *testing.T) string { return harness.NeedProgram(t, "mpirun.openmpi", "openmpi-bin") }, `
			"$1" --oversubscribe -n 2 /usr/bin/python3 -c 'if 1:
				from mpi4py.MPI import COMM_WORLD as world
				data = world.bcast(b"x" * 10**7 if world.rank == 0 else None)
				total = world.reduce(len(data))
				if total: print(total)'`, "20000000"},
		{"MPICH", func(t *testing.T) string { return condaPrefix(t, "mpichversion", "mpich") }, `
			gcc -o sum -xc - -I"$1/include" -L"$1/lib" -Wl,-rpath,"$1/lib" -lmpi <<-END
				#include <mpi.h>
				#include <stdio.h>
				int main() {
					int one = 21, sum;
					MPI_Init(0, 0);
					MPI_Allreduce(&one, &sum, 1, MPI_INT, MPI_SUM, MPI_COMM_WORLD);
					printf("%d\n", sum);
					return MPI_Finalize();
				}
			END
			"$1/bin/mpiexec" -n 2 ./sum`, "42\n42"},
		{"AddressSanitizer", nil, `
			echo 'void *malloc(unsigned long); int main() { for (int i = 0; i < 9; i++) malloc(7); }' |
				gcc -w -fsanitize=address -o leak -xc -
			./leak 2>&1 | grep -o 'detected memory leaks'`, "detected memory leaks"},
		{"gdb", func(t *testing.T) string { return harness.NeedProgram(t, "gdb", "gdb") }, `
			export SHELL=/bin/sh # gdb starts programs with it, and the account has nologin
			echo 'int f(int x) { return x; } int main() { return f(42); }' | gcc -g -o bug -xc -
			"$1" -batch -ex 'break f' -ex run -ex 'print x' ./bug 2>&1 | grep -e '^\$1' -e warning`, "$1 = 42"},
		{"Apptainer", func(t *testing.T) string { return condaPrefix(t, "apptainer", "apptainer") }, `
			export PATH=$1/bin:$PATH HOME=$PWD
			mkdir -p root/bin
			echo 'int puts(const char *); int main() { puts("in a container"); }' | gcc -static -o root/bin/sh -xc -
			apptainer --silent build image.sif root
			[ -w /dev/fuse ] || unpack=--unsquash
			apptainer --silent exec $unpack image.sif /bin/sh`, "in a container"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			user.t = t
			argument := ""
			if tc.need != nil {
				argument = tc.need(t)
			}
			script := user.peer.Path("lab", tc.name+".sh")
			if err := os.WriteFile(script, []byte("#!/bin/bash\nset -e\n"+tc.script+"\n"), 0o755); err != nil {
				t.Fatal(err)
			}

			enter := `cd "$(mktemp -dp lab)"; export HOME=$(getent passwd 1 | cut -d: -f6); `
			want := user.run(enter+"bash "+script+" "+argument, 0, tc.want)
			got := user.run(enter+"dfsctl run --no-sandbox --memory 1G "+script+" -- "+argument, 0, "")
			if got = harness.StripWaitNotices(got); got != want {
				t.Errorf("as a task:\n%s\nunder bash:\n%s", got, want)
			}
		})
	}
}

func TestTaskOutsideTheSandboxHasLogOutputDirectoryAndSrun(t *testing.T) {
	harness.Parallel(t)
	user, scratch := startOpenMachine(t)

	user.run(`cd lab; dfsctl run --no-sandbox --log log --out out -- sh -c 'echo $TMPDIR; id -u >$DFS_OUT/uid'
		echo $(cat out/uid) $(stat -c %u log out out/uid) $(cat log)`, 0, "1 1 1 1 "+scratch+"/dfs-task-")
	user.run(`cd lab; printf '#!/bin/bash\n#SBATCH -n 1\nsrun -l ls -d /var/log\n' >job.sh; dfsctl run job.sh`,
		0, "0: /var/log")
	user.run(`echo typed | dfsctl run --no-sandbox -i -- cat`, 0, "typed")
	harness.Shell(t, scratch, `test -z "$(ls)"`)

	refusal := user.run(`dfsctl run -- unshare --user true`, 1, "--no-sandbox")
	if strings.Count(refusal, "note:") != 1 {
		t.Errorf("got %q, want one note", refusal)
	}
}

func TestAttemptOutsideTheSandboxEndsWithItsSidecar(t *testing.T) {
	harness.Parallel(t)
	user, scratch := startOpenMachine(t)
	lock := filepath.Join(user.programs, "lock")
	harness.Shell(t, user.programs, "touch lock")

	// Each attempt takes the lock without waiting. The first one leaves it to a daemon.
	id := strings.TrimSpace(user.run(`cd lab; dfsctl run --detach --no-sandbox -- sh -ec '
		exec 9<`+lock+`; flock -n 9; touch "$TMPDIR/file"
		test -e started || { (setsid sleep 600 &); touch started; sleep 600; }' 2>/dev/null`, 0, ""))
	eventually(t, "the first attempt", func() error {
		_, err := os.Stat(user.peer.Path("lab", "started"))
		return err
	})

	old := user.peer.Sidecar()
	if err := syscall.Kill(old, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	waitUntil(t, "the second attempt has ended", func() bool {
		return strings.Contains(user.run("dfsctl task wait --timeout 1m "+id+" || :", 0, ""), "done")
	})
	waitUntil(t, "the temporary files are gone", func() bool {
		left, _ := os.ReadDir(scratch)
		return len(left) == 0
	})
}
