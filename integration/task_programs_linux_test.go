package integration

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestLargeModulesRunFromTheDrive(t *testing.T) {
	c, ann, bob := startTaskGroup(t)
	build := exec.Command("go", "build", "-buildvcs=false", "-o", c.Peer(1).Path("ann/m.wasm"), "./testdata/module")
	build.Env = append(os.Environ(), "GOOS=wasip1", "GOARCH=wasm")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	ann.run("cd ann; umask 027; dfsctl run m.wasm a/f 1; echo $(stat -c '%a %u' a a/f)", 0, "750 3001 640 3001")
	ann.run("cd ann; dfsctl run -- ./m.wasm b 0", 0, "wrote b")
	ann.run(`cd ann; echo '{"command": ["./m.wasm", "c", "0"]}' | dfsctl task batch --wait -`, 0, "wrote c")
	ann.run("cd ann/a; dfsctl run ../m.wasm ../f 0; test -e ../f -a -s f", 0, "wrote ../f")
	ann.run("cd ann; ln -s $PWD/m.wasm link; dfsctl run --each link {} 0 ::: d", 0, "wrote d")
	ann.run("cd /; dfsctl run $0/ann/m.wasm $0/ann/e 0; test -e $0/ann/e", 0, "wrote /")
	ann.run("cd /; dfsctl run $0/ann/m.wasm beside 0 || test ! -e $0/ann/beside", 0, "No such file")
	ann.run("cd ann; dfsctl run --memory 8M m.wasm f 0", 137, "more than 8 MiB of memory")
	ann.run("cd ann; cat m.wasm | dfsctl run /dev/stdin", 125, "put it on the drive")

	ann.run("mkdir ann/small", 0, "")
	root := bob
	root.id = 0
	root.run("dfsctl quota set ann/small bytes=1M,files=2", 0, "")
	ann.run("cd ann; dfsctl run m.wasm small/f 9", 3, "Quota exceeded")
	ann.run("cd ann; dfsctl run m.wasm small/a/b/f 0", 3, "Quota exceeded")

	ann.run(`cd ann; first=$(dfsctl run --detach -- sh -c 'until test -e go; do sleep 0.1; done')
		id=$(dfsctl run --detach --after $first m.wasm g 0); cp m.wasm n.wasm; echo >>n.wasm; mv -f n.wasm m.wasm
		touch go; dfsctl task wait $id || dfsctl task info $id`, 0, "m.wasm has changed since it was submitted")
}

func TestLargeBinariesRunFromTheirOwnPlace(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	ann.run("cd ann; cp /bin/bash shell; dfsctl run shell -- -c 'echo $0; exit 3'", 3, "./shell\n")
	ann.run("cd ann; dfsctl run --each ./shell -- -c 'echo got $0' ::: a", 0, "got a")
	ann.run("cd /; dfsctl run .$0/ann/shell -- -c 'readlink /proc/$$/exe; :'", 0, "/ann/shell\n")
	ann.run("cd ann; dfsctl run --cached shell", 125, "a program may have at most")
	ann.run("cd ann; dfsctl run /bin/bash", 125, "put it on the drive")
}

func TestRunAcceptsScriptsOfOtherBatchSystems(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	ann.run(`cd ann; printf '#SBATCH --mem=100M -t 10\necho ${BASH_VERSION:+bash} $1\n' >job.sh
		dfsctl run job.sh ran`, 0, "bash ran")
	ann.run(`cd ann; echo '{"file": "job.sh", "command": ["ran"]}' | dfsctl task batch --wait -`, 0, "bash ran")
	ann.run("cd ann; sed -i '1a #SBATCH -o %u.out' job.sh; dfsctl run -- bash job.sh; cat $(id -u).out", 0,
		"bash\nbash")

	ann.run(`cd ann; echo 'def main(x): return 6 // x' >f.py
		for x in 1 2 0 3; do echo '{"file": "f.py", "function": "main", "args": ['$x']}'; done >batch
		dfsctl task batch --wait batch 2>/dev/null`, 1, "6\n3\n2\n")
	ann.run("cd ann; head -1 batch | dfsctl task batch --wait --json -", 0, `"tasks":[`)
}

func TestBatchSummaryNamesRestartedInputs(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	const failsOnce = ` -- sh -c 'test -e $0$DFS_INDEX || ! touch $0$DFS_INDEX' `
	ann.run("cd ann; touch old; dfsctl run --retries 1 --each"+failsOnce+"::: old new", 0, "started again: new;")
	ann.run("cd ann; dfsctl run --retries 1 --each --json"+failsOnce+"::: other", 0, `"restarted":true`)
	ann.run("cd ann; dfsctl run --retries 1 --array 1-2"+failsOnce+"part", 0, "started again: DFS_INDEX=1, ")
	ann.run("cd ann; dfsctl task wait $(dfsctl run --retries 1 --detach"+failsOnce+"alone)", 0, "started again: task ")
	if out := ann.run("cd ann; dfsctl run --each"+failsOnce+"::: old", 0, "1 of 1"); strings.Contains(out, "again") {
		t.Errorf("a first attempt is named: %s", out)
	}
}
