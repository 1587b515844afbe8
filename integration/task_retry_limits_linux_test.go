package integration

import (
	"os/user"
	"strings"
	"testing"

	"dfs/integration/harness"
)

func TestRetryGivesTasksNewLimits(t *testing.T) {
	if len(harness.CPUs(t)) < 2 {
		t.Skip("a wide task needs two CPUs")
	}
	_, ann, _ := startTaskGroup(t)
	const script = `echo "cpus $DFS_CPUS/$OMP_NUM_THREADS."; test "$OMP_NUM_THREADS" || sleep 600
		head -c 80M /dev/zero | tail -c 80M >/dev/null && exit 3`

	for _, flag := range []string{"", "--confidential"} {
		submit := "dfsctl run --detach --memory 48M --timeout 2s " + flag + " -- sh -c '" + script + "' 2>/dev/null"
		id := strings.TrimSpace(ann.run(submit, 0, ""))
		retry := func(flags string) string { return "dfsctl task retry " + flags + " " + id + "; " }
		wait := "dfsctl task wait " + id
		logs := "dfsctl task logs " + id

		ann.run(wait, 124, "dfsctl task retry --timeout 4s "+id)
		ann.run(retry("--timeout 0 --cpus 1")+wait+" || true", 0, "dfsctl task retry --memory 96M "+id)
		ann.run(logs, 0, "cpus 1/1.")
		ann.run(retry("--memory 256M --cpus 2")+wait, 3, "")
		ann.run(logs, 0, "cpus 2/2.")

		ann.run(retry("--memory 512"), 2, "write a unit")
		ann.run(retry("--memory 900T")+"dfsctl task cancel "+id, 0, "fits no member")
	}
	ann.run("dfsctl run -- sh -c 'echo cpus $DFS_CPUS/$OMP_NUM_THREADS.'", 0, "cpus 1/.")
}

func TestAdviceAfterAnExceededLimitSucceeds(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	const needsMemory = "sh -c 'head -c 80M /dev/zero | tail -c 80M >/dev/null'"

	for _, command := range []string{
		"dfsctl run --memory 64M --array 1-2 -- " + needsMemory,
		"dfsctl run --memory 64M --each -- " + needsMemory + " sh ::: a b",
		"dfsctl run --output 6K --each -- head -c {} /dev/zero ::: 1K 10K 11K",
	} {
		out := ann.run("cd ann; "+command+" >/dev/null || true", 0, "2 failed")
		_, advice, _ := strings.Cut(out, "to repeat only the rest: ")
		ann.run("cd ann; "+advice, 0, "2 of 2 done")
	}
}

func TestNameCoversMemberInQuotasAndLists(t *testing.T) {
	account, err := user.LookupId("1")
	if err != nil {
		t.Skip(err)
	}
	name := account.Username
	_, member, root := startTaskGroup(t)
	member.id = 1
	root.id = 0
	root.run("dfsctl quota set user:"+name+" tasks=3/1h", 0, "")

	id := strings.Fields(member.run("dfsctl run --detach --confidential --array 1-2 -- false 2>/dev/null", 0, ""))[0]
	member.run("dfsctl task wait --batch "+id, 1, "old text")
	out := member.run("dfsctl task retry --batch --memory 1G "+id+" || true", 0, "quota user:"+name)
	if !strings.Contains(out, "1 task will run again") {
		t.Errorf("the retry does not say how far it got: %s", out)
	}
	member.run("dfsctl run -- true", 125, "quota user:"+name)

	member.run("dfsctl task wait --batch "+id, 1, "")
	for _, owner := range []string{name, "1"} {
		root.run("dfsctl task history --owner "+owner+" | grep -c ' "+name+"$'", 0, "2")
	}
	root.run("dfsctl task info "+id, 0, name+" at ")

	root.run("dfsctl quota set user:"+name+" tasks=9/1h", 0, "")
	member.run(`echo '{"command": ["true"], "log": "/family/%u.log"}' | dfsctl task batch --wait -; ls family`,
		0, name+".log")
}
