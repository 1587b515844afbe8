package integration

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"dfs/integration/browser"
	"dfs/integration/harness"
	"dfs/sched/control"
)

// twoCards stands in for nvidia-smi. Each peer gets UUIDs of its own, because they name locks of the whole machine.
const twoCards = `id=$(printf %08x $PPID)-9a3c-41d7-8b2e-5f60c1d2e3a
echo "0, GPU-${id}0, Disabled, NVIDIA A100-SXM4-40GB"
echo "1, GPU-${id}1, Enabled, NVIDIA A100-SXM4-40GB"
echo "2, GPU-${id}2, [N/A], Tesla T4"`

// startGPUPeer adds a peer with a stand-in for nvidia-smi to a cluster of n others. It returns a user whom that peer
// admits outside the sandbox, and who owns the directory "work" of the drive.
func startGPUPeer(t *testing.T, n int, smi string) (*harness.Cluster, shellUser) {
	if len(harness.CPUs(t)) < 2 {
		harness.SkipOrFail(t, "two tasks must run at once")
	}
	account, err := user.Lookup("daemon")
	if err != nil {
		harness.SkipOrFail(t, "the tasks need an account: "+err.Error())
	}
	uid, _ := strconv.Atoi(account.Uid)
	gid, _ := strconv.Atoi(account.Gid)

	harness.Parallel(t)
	programs := installForAllUsers(t)
	for name, script := range map[string]string{"nvidia-smi": smi, "nvidia-modprobe": ""} {
		must(t, os.WriteFile(filepath.Join(programs, name), []byte("#!/bin/sh\n"+script), 0o755))
	}

	c := harness.Start(t, n, harness.Options{
		ProgramsDir: programs, // srun is the binary of dfsplane
		Env:         []string{"PATH=" + programs + ":" + os.Getenv("PATH")},
	})
	p := c.AddWithFlags("--task-group", account.Gid, "--task-sandbox", "optional", "--task-cpus", "2")
	harness.Shell(t, c.Peer(1).Mount, "install -d -o "+account.Uid+" work")
	eventually(t, "the members' socket", func() error {
		_, err := os.Stat(control.MemberSocket(p.Data))
		return err
	})
	return c, shellUser{t: t, programs: programs, peer: p, id: uint32(uid), groups: []uint32{uint32(gid)}}
}

func TestTasksGetTheCardsThatTheyAskFor(t *testing.T) {
	c, ann := startGPUPeer(t, 1, twoCards)
	admin := taskClient{t, c.Peer(1)}
	const show = ` -- sh -c 'echo "[${CUDA_VISIBLE_DEVICES-unset}] $CUDA_DEVICE_ORDER"'`

	ann.run("dfsctl run --gpus 2 --env CUDA_VISIBLE_DEVICES=1"+show, 0, "[0,2] PCI_BUS_ID")
	ann.run("dfsctl run --gpus t4:1 --confidential"+show, 0, "[2]")
	ann.run("dfsctl run --no-sandbox"+show, 0, "[]")
	ann.run("dfsctl run"+show, 0, "[unset]")
	ann.run("dfsctl run --gpus a10:1"+show, 125, "it offers 2 GPUs (NVIDIA A100-SXM4-40GB, Tesla T4)")
	ann.run("dfsctl run --gpus 1 --sandbox"+show, 125, "--sandbox")
	ann.run("dfsctl run --gpus half"+show, 125, "TYPE:N")
	ann.run(`dfsctl task info $(echo '{"command": ["true"], "gpus": 1, "gpu_type": "T4"}' | dfsctl task batch -)`,
		0, "T4:1")

	const script = `#!/bin/bash
#SBATCH --gres=gpu:2 --cpus-per-gpu=1 --mem-per-gpu=100M --export=CUDA_VISIBLE_DEVICES=1
echo $CUDA_VISIBLE_DEVICES $SLURM_JOB_GPUS $SLURM_GPUS_ON_NODE $SLURM_CPUS_ON_NODE $SLURM_MEM_PER_GPU \
	$(srun -G1 srun --overlap --gres=none env | grep ^CUDA_V) $(srun -G1 srun -G1 printenv CUDA_VISIBLE_DEVICES)`
	ann.run("cd work; cat >job.sh <<'END'\n"+script+"\nEND\ndfsctl run job.sh", 0,
		"0,2 0,2 2 2 100 CUDA_VISIBLE_DEVICES= 2")
	ann.run("cd work; dfsctl run --gpus 0 job.sh", 1, "needs more GPUs (1) than its job has (0)")

	submit := func(flags string) string {
		return strings.TrimSpace(ann.run("dfsctl run --detach "+flags+" -- sleep 999 2>/dev/null", 0, ""))
	}
	first := submit("--gpus a100:1")
	admin.awaitState(first, "running", "")
	both := submit("--gpus 2 --cpus 2")
	later := submit("--gpus 1")
	admin.awaitState(both, "pending", "its tasks use 1 of 2 suitable GPUs (index 0)")
	admin.awaitState(later, "pending", "it waits behind task "+both)
	ann.run("dfsctl run --no-sandbox -- echo no CPU is kept", 0, "no CPU is kept")
	ann.run("dfsctl task info "+first, 0, "a100:1 (index 0 on peer-2)")

	top := strings.Join(strings.Fields(admin.mustCtl("top")), " ")
	if want := "peer-2 0 NVIDIA A100-SXM4-40GB " + first + " peer-2 2 Tesla T4 free"; !strings.Contains(top, want) {
		t.Errorf("top prints %q, want %q", top, want)
	}
	if got := c.Peer(1).Metric("dfs_gpus"); got != 2 {
		t.Errorf("the metrics count %v cards, want 2", got)
	}
	if out, _ := ann.peer.Dfsd("doctor"); !strings.Contains(out, "2 (Tesla T4); GPU 1 is in MIG mode") {
		t.Errorf("doctor does not list the cards:\n%s", out)
	}

	admin.mustCtl("task", "cancel", first)
	admin.awaitState(both, "running", "")
}

func TestDashboardShowsCards(t *testing.T) {
	c, ann := startGPUPeer(t, 1, twoCards)
	b := browser.Open(t)
	id := strings.TrimSpace(ann.run("dfsctl run --detach --gpus t4:1 -- sleep 999 2>/dev/null", 0, ""))

	b.Navigate(openPage(t, "dashboard", "--data", c.Peer(1).Data)())
	b.Wait("health", showsTextJS("is healthy"))
	b.Eval(fmt.Sprintf("location.hash = '#/jobs/%s'", id), nil)

	b.Wait("the task's card", showsTextJS("on peer-2 with GPU 2"))
	b.Wait("the table of cards", fmt.Sprintf(
		"[...document.querySelectorAll('tr')].some(r => r.textContent === 'peer-22Tesla T4%s')", id))
}

// useCard locks a file for its card, which a process that ignores TERM keeps locked. It notes each start, and whether
// the card was in use.
const useCard = `exec 9>$0/card$CUDA_VISIBLE_DEVICES
if flock -n 9; then echo free; else echo SHARED; fi >>$0/starts
(trap '' TERM; exec sleep 999) & wait`

func TestNoCardIsSharedThroughFailures(t *testing.T) {
	harness.NeedProgram(t, "flock", "util-linux")
	c, ann := startGPUPeer(t, 2, twoCards)
	c.WaitHealthy()
	dir := t.TempDir()
	must(t, os.Chmod(dir, 0o777))
	admin := taskClient{t, ann.peer}

	starts := 0
	awaitStarts := func(after string, more int) {
		t.Helper()
		starts += more
		var text []byte
		waitUntil(t, fmt.Sprint(starts, " starts after ", after), func() bool {
			text, _ = os.ReadFile(filepath.Join(dir, "starts"))
			return strings.Count(string(text), "\n") >= starts
		})
		if strings.Contains(string(text), "SHARED") {
			t.Fatalf("after %s, two tasks had one card:\n%s", after, text)
		}
		starts = strings.Count(string(text), "\n")
	}
	submit := "dfsctl run --detach --grace 2s --gpus 1 -- sh -c \"$(cat <<'END'\n" + useCard + "\nEND\n)\" " + dir
	ids := strings.Fields(ann.run("for i in $(seq 8); do "+submit+" 2>/dev/null; done", 0, ""))

	// With time slices the peer has capacity for all tasks, and freezes them in turn.
	taskClient{t, c.Peer(1)}.mustCtl("sched", "discipline", "set", "rr")
	ann.run("dfsctl run --detach --no-sandbox --array 1-2 -- sleep 999", 0, "")
	awaitStarts("the submission", 2)

	admin.mustCtl("task", "cancel", ids[0])
	awaitStarts("a cancellation", 1)

	must(t, syscall.Kill(ann.peer.Sidecar(), syscall.SIGKILL))
	awaitStarts("a crash of the sidecar", 2)

	ann.peer.Reload()
	leader := c.Leader(t, ann.peer)
	leader.Kill()
	leader.Restart()
	leader.WaitReady()
	c.WaitHealthy()
	awaitStarts("a reload and a new leader", 0)

	ann.peer.Kill()
	ann.peer.Restart()
	awaitStarts("a restart", 2)
}

func TestPeerWorksWithoutCardsIfNvidiaSmiFailsOrHangs(t *testing.T) {
	for _, c := range []struct{ name, smi, reason string }{
		{"fails", "echo NVIDIA-SMI has failed; exit 9", `(exit status 9): "NVIDIA-SMI has failed"`},
		{"hangs", "while kill -0 $PPID; do sleep 1; done >/dev/null 2>&1", "answer"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, ann := startGPUPeer(t, 1, c.smi)

			ann.run("dfsctl run --peer peer-2 -- echo ran", 0, "ran")
			ann.run("dfsctl run --gpus 1 -- true", 125, "it offers no GPUs")
			if out, _ := ann.peer.Dfsd("doctor"); !strings.Contains(out, c.reason) {
				t.Errorf("doctor does not say %q:\n%s", c.reason, out)
			}
		})
	}
}

func TestDevGivesTheCardsToItsFirstPeer(t *testing.T) {
	harness.NeedFUSE(t)
	harness.Parallel(t)
	dir := t.TempDir()

	// Both peers find the same card, and the first one needs longer for that.
	smi := fmt.Sprintf(`#!/bin/sh
		grep -q run/1/data /proc/$PPID/cmdline && sleep 3
		echo "0, GPU-%08x-9a3c-41d7-8b2e-5f60c1d2e3ff, Disabled, Tesla T4"`, os.Getpid())
	for name, script := range map[string]string{"nvidia-smi": smi, "nvidia-modprobe": "#!/bin/sh"} {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(script), 0o755))
	}

	out := harness.Shell(t, dir, `export PATH="$0:$PWD:$PATH" DFS_DATA=$PWD/run/1/data
		dfsd dev --peers 2 --trust-own-tasks --dir run >log 2>&1 & trap "kill $!; wait" EXIT
		timeout 120 sh -c 'until dfsctl wait ready && dfsctl top | grep "Tesla T4"; do sleep 0.2; done' >/dev/null 2>&1
		(cd run/1/mnt; dfsctl run --gpus 1 -- printenv DFS_PEER CUDA_VISIBLE_DEVICES)`, harness.Program(""))

	if want := "peer-1\n0\n"; harness.StripWaitNotices(out) != want {
		t.Errorf("got %q, want %q", out, want)
	}
}
