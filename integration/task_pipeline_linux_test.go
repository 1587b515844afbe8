package integration

import (
	"testing"

	"dfs/integration/harness"
)

func TestOneRetryRevivesAPipeline(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	root := ann
	root.id = 0
	const ids = "cd ann; read a b c unwanted <ids; "
	ann.run(`cd ann; a=$(dfsctl run --detach -- sh -c 'test -e mended && echo a >>log')
		dfsctl task wait $a && exit 9
		b=$(dfsctl run --detach --after $a --each -- sh -c 'echo b >>log' ::: 1 2 | head -1)
		c=$(dfsctl run --detach --after-batch $b -- sh -c 'echo c >>log')
		unwanted=$(dfsctl run --detach --after $c -- touch unwanted)
		echo $a $b $c $unwanted >ids; dfsctl task cancel $unwanted`, 0, "also revives the detached ones")
	root.run(ids+"dfsctl run --detach --after $a -- true >foreign", 0, "")

	ann.run(ids+"touch mended; dfsctl task retry $a", 0, "revived 3 followers")

	ann.run(ids+`dfsctl task retry --batch $b; dfsctl task retry $c; dfsctl task wait $c; dfsctl task retry $c
		echo $(cat log).`, 0, "a b b c.")
	ann.run(ids+"! dfsctl task retry --memory 1G $c", 0, "is done")
	ann.run(ids+"! dfsctl task retry --batch --memory 1G $b", 0, "already revived")
	ann.run(ids+"dfsctl task info $unwanted", 0, "is cancelled")
	root.run(ids+"dfsctl task info $(cat foreign)", 0, "is cancelled")
}

func TestRetryRevivesNoFollowerWhoseRunHasEnded(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	const prefix = `cd ann; read a <id; job='echo $0 >>log'; `
	followers := []string{
		`dfsctl run --after $a -- sh -c "$job" single`,
		`dfsctl run --after $a --array 1-2 -- sh -c "$job" array`,
		`dfsctl run --after $a --each -- sh -c "$job" ::: each each`,
		`dfsctl run --after $a --key k -- sh -c "$job" keyed`,
		`dfsctl run --after $a --key e --each -- sh -c "$job" ::: keyed`,
	}
	ann.run(`cd ann; dfsctl run --detach -- test -e mended >id; ! dfsctl task wait $(cat id)`, 0, "")
	for _, follower := range followers {
		ann.run(prefix+follower, 130, "")
	}

	ann.run(prefix+"touch mended; dfsctl task retry $a", 0, "revived 2 followers")
	for _, follower := range followers {
		ann.run(prefix+follower, 0, "")
	}

	ann.run("echo is $(sort ann/log).", 0, "is array array each each keyed keyed single.")
}

func TestPipeGetsOnlyLastOfSeveralRetries(t *testing.T) {
	harness.Parallel(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)

	// The first attempt fails. The second runs $second.
	const script = `mark=$PWD/$RANDOM$RANDOM; cd $local; mkdir tmp; export TMPDIR=$local/tmp
		job='if mkdir "$0" 2>/dev/null; then echo 1; exit 1; fi; eval "$1"'
		eval 'exec "$0/dfsctl" run --retries 1 -- sh -c "$job" $mark "$second" >out 2>err' "$redirect" &
		if test "$interrupt"; then until grep -qsx ready err; do sleep 0.1; done; kill $!; fi
		wait $!; echo $? $(grep -x '[0-9]*' out) $(grep -o discarded err) $(ls tmp)`

	for setting, want := range map[string]string{
		`second='echo 2'`:                 "0 2 discarded\n",
		`second='true'`:                   "0 discarded\n",
		`second='echo 2; exit 3'`:         "3 2 discarded\n",
		`second='echo 2' redirect='2>&1'`: "0 1 2\n",

		`second='echo 2; echo ready >&2; exec sleep 600' interrupt=1`: "130 2 discarded\n",
	} {
		if got := runBeside(t, p, setting+"\n"+script); got != want {
			t.Errorf("%s: got %q, want %q", setting, got, want)
		}
	}
}

func TestEachTakesKeyAndFormsOfGNUParallel(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	const keyed = `cd ann; dfsctl run --each --key k `
	const job = ` -- sh -c 'echo $0 >>log; echo out-$0' {} ::: `

	ann.run(keyed+"--detach"+job+"a b", 0, "")
	ann.run(keyed+job+"a b", 0, "out-b")
	ann.run(keyed+job+"a c", 125, "used for other inputs")
	ann.run("echo $(sort ann/log).", 0, "a b.")
	ann.run("seq 1001 | dfsctl run --each --key large -- true", 125, "at most 1000 tasks")

	ann.run("seq 2 | dfsctl run --each -- echo {1}{2} :::: - ::: x", 0, "2x\n")
	ann.run("dfsctl run --each -- 'wc -l {} >{.}.out' ::: a", 125, "starts no shell")
	ann.run("cd ann; cp /bin/echo 'my echo'; dfsctl run --each -- './my echo' ::: word", 0, "word\n")
	ann.run("yes | head -c 60M | (ulimit -d 1000000; dfsctl run --each --detach -- true)", 125, "too many tasks")
}
