package integration

import (
	"os"
	"strings"
	"sync"
	"testing"

	"dfs/integration/harness"
	"dfs/sched/control"
)

// startTaskGroup starts a peer on which Ann and Bob may run tasks. Ann is 3001 there, and 3000 on the drive.
func startTaskGroup(t *testing.T) (c *harness.Cluster, ann, bob shellUser) {
	harness.Parallel(t)
	programs := installForAllUsers(t)
	c = harness.Start(t, 1, harness.Options{})
	p := c.AddWithFlags("--task-group", "4000", "--map-user", "3001=3000")
	harness.Shell(t, c.Peer(1).Mount,
		"install -d -m 700 -o 3000 ann; install -d -m 700 -o 3001 bob; install -d -m 770 -g 4000 family")
	eventually(t, "the members' socket", func() error {
		_, err := os.Stat(control.MemberSocket(p.Data))
		return err
	})
	return c, shellUser{t: t, programs: programs, peer: p, id: 3001, groups: []uint32{4000}},
		shellUser{t: t, programs: programs, peer: p, id: 3000, groups: []uint32{4000}}
}

func TestMembersRunTasksAsThemselves(t *testing.T) {
	c, ann, bob := startTaskGroup(t)
	outsider, annElsewhere, root := ann, ann, ann
	outsider.groups = nil
	annElsewhere.peer = c.Peer(1)
	root.id = 0

	outsider.run("dfsctl run -- true", 125, "only members of 4000")
	annElsewhere.run("dfsctl run -- true", 125, "config set task-group")
	root.run("cd ann; dfsctl run -- true", 126, "config set task-group")

	ann.run(`cd ann; umask 077; dfsctl run --array 1-8 --env DFS_TASK_AS=0:0 -- sh -c 'touch f$DFS_INDEX ../family/f'
		echo $(stat -c '%u %a' f? ../family/f | sort -u).`, 0, "3001 600.")
	ann.run(`cd ann; for mask in 077 002; do umask $mask; echo "files.write('s$mask', 'x')" > s.py
		dfsctl run --runtime starlark s.py; dfsctl run --out o$mask -- touch x; done
		echo $(stat -c %a s077 s002 o077 o002)`, 0, "600 664 700 775")
	bob.run("dfsctl run -- cat ann/f1", 1, "Permission denied")
	bob.run(`echo '{"command": ["true"], "inputs": ["/ann/f1"]}' | dfsctl task batch -`, 4, "permission denied")

	outside := t.TempDir()
	harness.Shell(t, outside, "chmod 777 .")
	bob.run("ln -s "+outside+` bob/link; dfsctl task wait $(echo '{"command": ["true"], "out": "/bob/link/new/o"}' |
		dfsctl task batch -)`, 126, "failed")
	harness.Shell(t, outside, "test ! -e new")

	// Keys and cached results belong to one person.
	for _, flag := range []string{"--key k", "--cached"} {
		line := "dfsctl run " + flag + " -- cat /proc/sys/kernel/random/uuid 2>/dev/null"
		rootResult := root.run(line, 0, "-")
		annResult := ann.run(line, 0, "-")
		ann.run(line, 0, annResult)
		if annResult == rootResult || annResult == bob.run(line, 0, "-") {
			t.Errorf("%s shares a result", flag)
		}
	}

	for _, flag := range []string{"", "--confidential"} {
		id := strings.TrimSpace(ann.run("dfsctl run --detach "+flag+" -- sleep 600 2>/dev/null", 0, ""))
		for _, verb := range []string{"info", "logs", "wait", "cancel", "retry", "cancel --batch"} {
			bob.run("dfsctl task "+verb+" "+id, 3, "")
		}
		bob.run("dfsctl run --after "+id+" -- true", 125, "does not exist")
		waitUntil(t, "the task runs", func() bool {
			return strings.Contains(ann.run("dfsctl task info "+id, 0, "sleep 600"), "is running")
		})
		pid := strings.TrimSpace(ann.run(`dfsctl proc list | awk '$NF == `+id+` {print $1}'`, 0, ""))
		bob.run("dfsctl proc signal "+pid+" TERM", 3, "")
		bob.run("(dfsctl task list; dfsctl task history; dfsctl proc tree) | grep sleep", 1, "")
		bob.run("dfsctl task list", 0, "owner 3000: 0 wait, 1 run")
		ann.run("dfsctl proc signal "+pid+" TERM; dfsctl task wait "+id, 130, "cancelled")
	}

	for _, verb := range []string{"kv get a", "sem list", "task stats", "proc terminate 1", "plane resume"} {
		ann.run("dfsctl "+verb, 4, "their own tasks")
	}

	ann.run(`cd ann; printf 'def main():\n  checkpoint(1)\n  return spawn("kv.get(\\"a\\")")\n' > p.py
		id=$(dfsctl run --function main p.py | tr -d '"'); dfsctl task wait $id || dfsctl task info $id`,
		0, "cannot use kv.get")

	id := strings.Fields(ann.run("dfsctl run --detach --network -- true", 0, "fits no member"))[0]
	ann.run("dfsctl task why "+id, 0, "task-network true")
	c.AddWithFlags("--task-network")
	ann.run("dfsctl task wait --timeout 1m "+id, 0, "done")

	root.run("dfsctl quota set user:3000 tasks=1/1h", 0, "")
	ann.run(`echo '{"command": ["true"], "owner": "x", "array": "1-2"}' | dfsctl task batch - || true`,
		0, "user:3000")
}

func TestJobScriptCannotEmptyFilesOfOthers(t *testing.T) {
	_, ann, bob := startTaskGroup(t)
	bob.run("umask 022; echo kept >family/f", 0, "")
	ann.run("ln -s ../family/f ann/1.out", 0, "")

	for _, options := range []string{"-o ../family/f", "-e ../family/f", "-a 1 -o %a.out"} {
		ann.run("cd ann; printf '%s\\n' '#!/bin/sh' '#SBATCH "+options+"' 'echo x' >job.sh; dfsctl run job.sh",
			126, "permission denied; name a file")
		bob.run("cat family/f", 0, "kept")
	}
}

func TestRunPrintsNotesOnlyForLikelyMistakes(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	ann.run("cd ann; echo kept > f; { dfsctl run -- true; cat; } < f", 0, "kept")

	leaveDrive := "export DFS_DATA=" + ann.peer.Data + "; cd /etc; "
	ann.run(leaveDrive+`dfsctl run -- tar czf out.tgz "$0/ann"`, 1, "start it from a directory of the drive")
	ann.run(leaveDrive+"dfsctl run --json --cached -- touch f", 0, `"error":""`)
	ann.run("A=1; dfsctl run --env A -- true", 0, "export the variable")
	ann.run("dfsctl run -- cat {} ::: a", 1, "run --each")
	ann.run(leaveDrive+"dfsctl run -- cat passwd", 1, "cannot see passwd")

	ann.run("VIRTUAL_ENV=/home/ann/v dfsctl run -- python3 -V", 0, "cannot see the venv")
	ann.run("VIRTUAL_ENV=$0/ann/v dfsctl run -- env python3 -c 'import absent'", 1, "--env PATH")
	ann.run("cd ann; echo pass > x.py; CONDA_PREFIX=/opt/c dfsctl run x.py", 0, "the conda environment /opt/c")
	ann.run("cd ann; dfsctl run --cached -- cat f", 1, "only with --input")

	if failureOut := ann.run(`cd ann; dfsctl run --input x.py --memory 1G x.py -- --input f
		dfsctl run -- cat absent /opt/absent || :
		`+leaveDrive+"dfsctl run -- sh -c 'echo $0; false' passwd", 1, "passwd"); strings.Contains(failureOut, "note") {
		t.Error(failureOut)
	}
	quietOut := ann.run(`A='x y' VIRTUAL_ENV=/v dfsctl run -i --env A -- printenv A < ann/f; dfsctl run -- touch /tmp/f
		`+leaveDrive+"dfsctl run -- sh -c 'touch f; rm f'", 0, "x y\n")
	if strings.Contains(quietOut, "note") {
		t.Error(quietOut)
	}
}

func TestBatchOutlivesAReload(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	var batch sync.WaitGroup
	batch.Go(func() {
		ann.run(`cd ann; dfsctl run --each -- sh -c 'touch began; until test -e go; do sleep 0.1; done' ::: 1 2 3`,
			0, "3 of 3 done")
	})
	defer batch.Wait()
	defer ann.run("touch ann/go", 0, "")
	eventually(t, "a task runs", func() error {
		_, err := os.Stat(ann.peer.Path("ann", "began"))
		return err
	})
	wantConfig(t, ann.peer, 0, "restarting tasks", "set", "--now", "task-network", "true")
}

func TestRunEachStartsOneTaskPerInput(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	names := []string{"a b", "two\nlines", "-n", "\xff", "$(x)'"}
	for _, name := range names {
		if err := os.WriteFile(ann.peer.Path("ann", name+".in"), []byte(name), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	ann.run("cd ann; dfsctl run --each --input {} -- cp {} {.}.out ::: *.in", 0, "5 of 5 done")
	for _, name := range names {
		if got, err := os.ReadFile(ann.peer.Path("ann", name+".out")); string(got) != name {
			t.Errorf("%q: %q, %v", name, got, err)
		}
	}

	out := ann.run(`cd ann; rm a*.out two*.out; find -name '*.in' -print0 |
		TMPDIR=$PWD dfsctl run --each -j 2 -- cmp {} {.}.out`, 2, "failed: ./a b.in")
	_, out, _ = strings.Cut(out, "3 of 5 done, 2 failed\n")
	_, repeatCommand, _ := strings.Cut(out, "to repeat only the rest: ")
	ann.run(`cd ann; for f in ./*.in; do cp "$f" "${f%in}out"; done; `+repeatCommand, 0, "2 of 2 done")
	ann.run("cd ann; seq 450 | dfsctl run --each -- echo | sort -u | wc -l", 0, "450 of 450 done\n450\n")

	id := strings.Fields(ann.run("cd ann; dfsctl run --detach --each -- mkdir ::: d e/f 2>/dev/null", 0, "\n"))[0]
	ann.run("dfsctl task wait --batch "+id, 1, "failed: e/f")
	ann.run("mkdir ann/e; dfsctl task retry --batch "+id+"; dfsctl task wait --batch "+id, 0, "2 of 2 done")
	id = strings.Fields(ann.run("seq 601 1800 | dfsctl run --detach --each -- sleep 2>/dev/null", 0, "\n"))[0]
	ann.run("dfsctl task wait --timeout 1s --batch "+id, 5, "0 of 1200 done")
	ann.run("dfsctl task cancel --batch "+id, 0, "1200 cancelled")

	ann.run(`cd ann; TMPDIR=$PWD dfsctl run --each -- sh -c 'touch began; sleep 600' ::: $(seq 500) &
		until test -e began || ! kill -0 $!; do sleep 0.1; done; kill $!; wait $!`,
		130, "0 of 500 done, 400 cancelled, 100 not submitted")
	ann.run("dfsctl task list", 0, "0 tasks")
}

func TestRepeatedBatchKeepsInputNumbers(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	line := "dfsctl run --each -j 7 --retries 1 -- mv {} 'trip-{#}' ::: $(seq 24)"
	for _, round := range []struct{ arrive, want string }{
		{"$(seq 1 2 24)", "--numbers @"}, {"$(seq 2 2 20)", "--numbers 22,24"},
	} {
		out := ann.run("cd ann; for i in "+round.arrive+"; do echo $i >$i; done; TMPDIR=$PWD "+line, 1, round.want)
		_, line, _ = strings.Cut(out, "to repeat only the rest: ")
	}
	ann.run("cd ann; echo 22 >22; "+line, 1, "1 of 2 done")
	ann.run(`cd ann; echo 24 >24; id=$(dfsctl task history | awk '/failed/ {print $1}' | sort -n | tail -n 1)
		dfsctl task retry --batch $id; dfsctl task wait --batch $id
		for i in $(seq 24); do grep -x $i trip-$i; done`, 0, "23\n24")
}

// The batch is cancelled on another peer, at a moment when none of its tasks waits or runs.
func TestCancelStopsBatchBetweenSubmissions(t *testing.T) {
	c, ann, _ := startTaskGroup(t)
	root := ann
	root.id = 0
	root.peer = c.Peer(1)

	var batch sync.WaitGroup
	batch.Go(func() { // the full pipe blocks dfsctl run
		ann.run(`cd ann; { dfsctl run --each -j 1 -- head -c {} /dev/zero ::: 2M 1 1 || echo code $? >&2; } |
			{ head -c 1 > began; until test -e go; do sleep 0.1; done; cat >/dev/null; }`, 0, "::: 1 1\ncode 130")
	})
	defer batch.Wait()
	defer ann.run("touch ann/go", 0, "")
	waitUntil(t, "the first task has ended", func() bool {
		info, err := os.Stat(ann.peer.Path("ann", "began"))
		return err == nil && info.Size() > 0
	})
	root.run(`dfsctl task cancel --batch $(dfsctl task history | awk '/head/ {print $1}')`, 0, "1 of 1 done")
}

func TestRetryOfABatchKeepsItsCondition(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	ann.run(`cd ann; touch original
		copy=$(dfsctl run --detach -- sh -c 'until test -e go; do sleep 0.1; done')
		id=$(dfsctl run --detach --each --after $copy -- rm ::: original)
		dfsctl task cancel $copy; dfsctl task wait $id || true
		dfsctl task retry --batch $id && exit 8; dfsctl task wait $id || true
		test -e original || exit 9
		touch go; dfsctl task retry $copy; dfsctl task wait $copy
		dfsctl task retry --batch $id; dfsctl task wait $id; test ! -e original`, 0, "has not succeeded")
}
