package integration

import (
	"strings"
	"testing"
)

func TestFailingSweepSaysWhy(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	ann.run(`cd ann; cat >job.py <<-END
		import os, signal, sys
		print("working on", sys.argv[1])
		if sys.argv[1] == "crash": os.kill(os.getpid(), signal.SIGSEGV)
		if sys.argv[1] == "pretend": sys.exit(139)
		import nmupy
	END`, 0, "")
	const sweep = "--each job.py ::: $(seq 8) crash pretend"

	attached := ann.run("cd ann; dfsctl run "+sweep, 1, "0 of 10 done, 10 failed\n")
	detached := ann.run("cd ann; dfsctl run --detach "+sweep+" >ids; dfsctl task wait --batch $(head -1 ids)", 1, "")

	for _, out := range []string{attached, detached} {
		for _, want := range []string{
			"\n8 tasks failed with exit code 1: ",
			"\n    ModuleNotFoundError: No module named 'nmupy'\n",
			"\n1 task failed with exit code 139, killed by SIGSEGV: crash\n",
			"\n1 task failed with exit code 139: pretend\n",
		} {
			if !strings.Contains(out, want) {
				t.Errorf("%q is missing in %s", want, out)
			}
		}
	}
	if n := strings.Count(detached, "ModuleNotFoundError"); n != 1 {
		t.Errorf("the error is shown %d times, want once: %s", n, detached)
	}

	ann.run("cd ann; dfsctl task wait --json --batch $(head -1 ids)", 1, `"signal":"SIGSEGV"`)
	ann.run("cd ann; dfsctl task info --json $(sed -n 9p ids)", 0, `"signal":"SIGSEGV"`)
	ann.run(`dfsctl run -- sh -c 'kill -ABRT $$'`, 134, "killed by SIGABRT\n")
}

func TestMaxFailuresStopsABatchUntilItIsRetried(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	ann.run(`cd ann; printf 'import os\nopen("ran", "a").write("x")\nos.stat("mended")\n' >job.py
		dfsctl run --detach --max-failures 3 --array 1-8%1 job.py >ids
		dfsctl run --after-any $(head -1 ids) -- cat ran`, 0, "xxx")
	const batch = " --batch $(head -1 ann/ids)"
	const stopped = "0 of 8 done, 3 failed, 5 cancelled\nnote: the batch has stopped because of --max-failures 3\n"

	ann.run("dfsctl task wait"+batch, 1, stopped)
	ann.run("dfsctl task retry"+batch+"; dfsctl task wait"+batch, 1, "cancelled\nnote: the batch has stopped")
	ann.run("touch ann/mended; dfsctl task retry"+batch+" && dfsctl task wait"+batch, 0, "8 of 8 done\n")

	const each = "cd ann; rm mended; dfsctl run --each -j 1 --max-failures 2 job.py ::: a b c d"
	out := ann.run(each, 1, "0 of 4 done, 2 failed, 2 not submitted\nnote: the batch has stopped")
	ann.run("cd ann; touch mended; "+commandAfter(t, out, "the rest: "), 0, "4 of 4 done\n")

	ann.run("dfsctl run --max-failures 1 -- true", 125, "needs --each or --array")
	ann.run("dfsctl run --max-failures 0 --array 1-2 -- true", 125, "from 1 on")
}

func TestMaxFailuresCoversAllPartsOfADetachedBatch(t *testing.T) {
	_, ann, _ := startTaskGroup(t)

	// The first task fails. The others wait for a gate, so only the stop can end them.
	ann.run(`cd ann; gate=$(dfsctl run --detach -- sh -c 'until test -e open; do sleep 0.1; done')
		(echo '{"command": ["false"]}'
		for i in 1 2 3; do echo '{"program": "print('$i')", "after": "'$gate'"}'; done) >batch
		id=$(dfsctl task batch --max-failures 1 batch | head -1)
		dfsctl task wait --batch $id; code=$?; touch open; exit $code`,
		1, "0 of 4 done, 1 failed, 3 cancelled\n")
}

func TestAfterAnyOfSlurmFollowsAFailedJob(t *testing.T) {
	_, ann, _ := startTaskGroup(t)

	ann.run(`cd ann; first=$(dfsctl run --detach -- sh -c 'until test -e open; do sleep 0.1; done; touch ended; false')
		printf '#!/bin/sh\n#SBATCH --dependency=afterany:%s\ntest -e ended\n' $first >report.sh
		report=$(dfsctl run --detach report.sh)
		dfsctl task why $report; touch open; dfsctl task wait $report`, 0, "it follows a batch")
}

func TestOutTakesPlaceholdersAndNamesReplacedFiles(t *testing.T) {
	_, ann, _ := startTaskGroup(t)
	const job = ` -- sh -c 'mkdir $DFS_OUT/sub; echo $DFS_INDEX >$DFS_OUT/sub/result.csv'`

	out := ann.run("cd ann; dfsctl run --array 1-3 --out res"+job, 0, "the tasks have replaced 2 files in --out")
	if want := `: --out replaced files in "/ann/res": "sub/result.csv"`; !strings.Contains(out, want) {
		t.Errorf("%q is missing in %s", want, out)
	}
	ann.run("cd ann; dfsctl run --out res"+job, 0, `"sub/result.csv"`)
	ann.run("cd ann; dfsctl run --json --out res"+job, 0, `"replaced_files":1`)

	ann.run("cd ann; dfsctl run --array 1-2 --out 'a{}-%03a/'"+job+"; cat a1-001/sub/* a2-002/sub/*", 0, "1\n2\n")
	ann.run("cd ann; id=$(dfsctl run --detach --name fit --out %x/%j"+job+`); dfsctl task wait $id
		ls fit/$id/sub`, 0, "result.csv")
	ann.run("cd ann; dfsctl run --each --out {}-%j"+job+" ::: 5%j; ls 5%j-[0-9]*/sub", 0, "result.csv")
}
