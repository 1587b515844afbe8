package integration

import (
	"errors"
	"regexp"
	"testing"
)

func TestRetriedMergeWaitsForAllParts(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	ann.run(`cd ann; touch broken
		dfsctl run --detach --array 1-4 -- sh -c 'until test -e go; do sleep 0.1; done
			if test $DFS_INDEX = 3; then test ! -e broken || exit 1; until test -e go3; do sleep 0.1; done; fi
			echo $DFS_INDEX >part$DFS_INDEX' | head -1 >batch
		dfsctl run --detach --after-batch $(cat batch) -- sh -c 'cat part? >all' >merge
		dfsctl run --detach --after $(cat merge) -- echo report >report
		touch go; dfsctl task wait --batch $(cat batch) || dfsctl task wait $(cat report)`, 130, "cancelled")

	ann.run("cd ann; dfsctl task retry $(cat merge) || :", 0, "dfsctl task retry --now ")
	ann.run("cd ann; dfsctl task retry --batch $(cat merge) || :", 0, "dfsctl task retry --now --batch ")
	ann.run("cd ann; dfsctl task retry --now $(cat report); dfsctl task wait $(cat report)", 0, "is done")

	ann.run(`cd ann; rm broken; dfsctl task retry --batch $(cat batch); dfsctl task retry --batch $(cat merge)
		dfsctl task why $(cat merge)`, 0, "waits for 1 of its tasks")
	ann.run("cd ann; touch go3; dfsctl task wait $(cat merge); echo $(cat all)", 0, "1 2 3 4")
}

func TestLargeProgramDoesNotRunInItsOwnDirectory(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	ann.run("cd ann; mkdir tools data; cp /bin/bash tools/shell; touch data/in", 0, "")
	const runPrefix = `cd /; a=$0/ann; dfsctl run `

	ann.run(runPrefix+`$a/tools/shell -- -c 'touch .made; pwd'; test ! -e $a/tools/.made`, 0, "/task-work\n")
	ann.run(runPrefix+`--each --log $a/{}.log $a/tools/shell -- -c pwd ::: x`, 0, "/task-work\n")
	ann.run(runPrefix+`--each --input {} $a/tools/shell -- -c pwd ::: $a/data/in`, 0, "/ann/data\n")
	ann.run(runPrefix+`--out $a/out $a/tools/shell -- -c 'touch made'; test -e $a/out/made`, 0, "")
}

func TestCommandFileExampleOfHelpReportsFailures(t *testing.T) {
	_, ann, _ := startTaskGroup(t)

	ann.run(`cd ann; echo 'false &>log' >commands.txt
		eval "$(dfsctl help run-each | grep ':::: commands.txt')"`, 1, "1 failed")
}

func TestDetachedRunWarnsIfTaskFitsNoMember(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	eventually(t, "gossip of the other member's size", func() error { // until then, any task may fit there
		out, _ := ann.peer.Ctl("run", "--detach", "--cpus", "999", "--", "true")
		if !regexp.MustCompile(`peer-1: .*needs 999`).MatchString(out) {
			return errors.New(out)
		}
		return nil
	})

	ann.run("dfsctl task info $(dfsctl run --detach --cpus 999 -- true 2>ann/note)", 0, "is pending")
	ann.run("grep 'the task fits no member' ann/note; cat ann/note", 0, "and the task needs 999")
	ann.run("dfsctl run --detach --confidential --cpus 999 -- true", 0, "and the task needs 999")
	ann.run("dfsctl run --detach --network --each -- echo ::: a b", 0, "2 tasks fit no member")
	ann.run(`printf '{"command": ["true"], "memory": "%s"}' 1M 900T | dfsctl task batch -`, 0, "the task fits no")
	ann.run("dfsctl run --detach --cpus 1 -- true 2>&1 | grep member", 1, "")
}

func TestHugeFileIsRefusedAsProgramOrInputList(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	const limited = "cd ann; truncate -s 4G film; ulimit -d 1000000; dfsctl "

	ann.run(limited+"run film", 125, "a program may have at most")
	ann.run(limited+"run --each -- echo :::: film", 125, "film has more than 256 MiB")
	ann.run(limited+"run --each -- echo <film", 125, "standard input has more than 256 MiB")
	ann.run(limited+"run --each --numbers @film -- echo ::: a", 125, "film has more than 256 MiB")
	ann.run(limited+"task batch film || :", 0, "film has more than 256 MiB")
	ann.run("yes | dfsctl task batch - || :", 0, "standard input has more than 256 MiB")
}
