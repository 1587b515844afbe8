package integration

import (
	"os"
	"strings"
	"testing"

	"dfs/integration/harness"
)

// The two meanings of "cancel FILE COMMAND": the command runs until FILE exists, and is then told to end. In a shell,
// every process of its session gets TERM, as from Slurm or systemd.
const (
	cancelInShell = runInShell + `
cancel() {
	file=$1; shift
	setsid "$@" >/dev/null 2>&1 &
	until [ -e "$file" ]; do sleep 0.05; done
	kill $(ps -o pid= -s $!) 2>&-
	while ps -o stat= -s $! | grep -qv Z; do sleep 0.05; done
}`
	cancelAsTask = runAsTask + `
cancel() {
	file=$1; shift
	id=$("$0" run --detach --grace 5m "$@")
	until [ -e "$file" ]; do sleep 0.05; done
	"$0" task cancel "$id" >/dev/null
	"$0" task wait "$id" >/dev/null 2>&1 || :
}`
)

// timeout puts its command into a process group of its own.
func TestTimeoutWorksAsInAShell(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "ps", "procps")
	const solver = `solve
#!/bin/bash
trap 'trap "" TERM; sleep 0.3; echo state >"checkpoint$1"; exit 3' TERM
: >"started$1"
while :; do sleep 0.05; done 2>&-`
	projects := []project{
		{"cancelled", `cancel started$N ./job.sh $N; cat checkpoint$N`,
			[]string{solver, "job.sh\n#!/bin/bash\ntimeout 1h ./solve $1\necho went on >after$1"}},
		{"expired", `run ./job.sh $N`, []string{solver, `job.sh
#!/bin/bash
timeout 1h ./solve $1 &
# timeout must wait for its command before its timer rings.
until [ -e started$1 ] && grep -q '^State:.S' /proc/$!/status; do sleep 0.05; done
kill -ALRM $!
wait $!
echo "code $?"; cat checkpoint$1`}},
	}

	sites := map[string]func(*testing.T) projectSite{"sandbox": startSandboxSite, "bare": startBareSite}
	for name, startSite := range sites {
		t.Run(name, func(t *testing.T) {
			tasks := startSite(t)
			tasks.runFunc = cancelAsTask
			for _, p := range projects {
				want := p.runAt(t, projectSite{parent: t.TempDir(), runFunc: cancelInShell})
				if got := p.runAt(t, tasks); got != want {
					t.Errorf("%s, as tasks:\n%s\nin a shell:\n%s", p.name, got, want)
				}
			}
		})
	}
}

func TestTaskKeepsOrNamesFilesInItsHome(t *testing.T) {
	harness.Parallel(t)
	site := startSandboxSite(t)
	if err := os.Mkdir(site.parent+"/home", 0o755); err != nil {
		t.Fatal(err)
	}
	const (
		saveArgs  = ` -- sh -c 'mkdir ~/results && echo saved >~/results/table' 2>&1`
		lostError = "the program ended with 0, but files in the task's private home are lost (~/results/table); " +
			"to keep them, "
		ending = "\n--out DIR keeps the files that a task writes into $DFS_OUT; scratch files belong in /tmp, " +
			"and --env HOME=/tmp puts the home there\n1\n"
	)

	for _, tc := range []struct{ script, want string }{
		{`run` + saveArgs + ` || echo $?`, lostError + "write them to the drive" + ending},
		{`HOME=$PWD/home; run` + saveArgs + ` || echo $?`, lostError + "pass your home with --env HOME" + ending},
		{`run --env HOME=/tmp` + saveArgs, ""},
		{`HOME=$PWD/home; run --env HOME` + saveArgs + `; cat ~/results/table`, "saved\n"},
	} {
		got := site.output(t, `cd "$1"; `+site.runFunc+"\n"+tc.script, harness.Program("dfsctl"), site.parent)
		if harness.StripWaitNotices(got) != tc.want {
			t.Errorf("%s\nprinted %q, want %q", tc.script, got, tc.want)
		}
	}
}

func TestTaskHasFileLimitOfSubmitterAndSlurmScriptItsHome(t *testing.T) {
	harness.Parallel(t)
	site := startSandboxSite(t)
	harness.Shell(t, site.parent, `mkdir home; echo mine >home/file
printf '#!/bin/sh\n#SBATCH -n 1\ncat ~/file 2>&- || echo $HOME\n' >job.sh
printf '#!/bin/sh\n#SBATCH -n 1\ngetent hosts $SLURM_JOB_NODELIST | wc -l\n' >node.sh`)

	for _, tc := range []struct{ script, want string }{
		{`ulimit -Sn 700; ulimit -Hn 900; run -- sh -c 'ulimit -Sn; ulimit -Hn'`, "700\n900\n"},
		{`HOME=$PWD/home; run job.sh`, "mine\n"},
		{`HOME=$PWD/home; run --env HOME=/tmp job.sh`, "/tmp\n"},
		{`HOME=/usr; run job.sh`, "/task-home\n"},
		{`run node.sh`, "1\n"},
	} {
		got := site.output(t, `cd "$1"; `+site.runFunc+"\n"+tc.script, harness.Program("dfsctl"), site.parent)
		if harness.StripWaitNotices(got) != tc.want {
			t.Errorf("%s\nprinted %q, want %q", tc.script, got, tc.want)
		}
	}
}

func TestTaskThatLosesFilesFailsOnceAndStopsItsFollowers(t *testing.T) {
	harness.Parallel(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)

	for _, flag := range []string{"--confidential=false", "--confidential"} {
		id := submitTask(p, flag, "--retries", "2", "--", "sh", "-c", "echo 42 >table")
		follower := submitTask(p, "--after", id, "--", "true")

		var info taskInfo
		code := p.CtlJSON(&info, "task", "wait", id)
		if code != 1 || info.Attempt != 1 || !strings.Contains(info.Error, "(table)") {
			t.Errorf("%s: exit code %d and %+v, want one failed attempt that names the file", flag, code, info)
		}
		if out, code := p.Ctl("task", "wait", follower); code == 0 {
			t.Errorf("%s: the follower has run: %s", flag, out)
		}
	}

	out, code := p.Ctl("run", "--out", p.Path("out"), "--", "sh", "-c", "touch ~/scratch result")
	if code != 0 || !strings.Contains(out, "note: files in the task's private home are lost (~/scratch)") {
		t.Errorf("with --out: exit code %d and %q, want 0 and a note", code, out)
	}
}
