package manual

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
	protocol "dfs/sched/client"
)

// trustShell begins each step of the next test. Its function linger starts a task that leaves a daemon behind, and its
// function ended waits for the end of that daemon.
const trustShell = `set -xo pipefail; export DFS_DATA=$PWD/run/1/data
	fails() { want=$1; shift; "$@" >said 2>&1 && code=0 || code=$?; cat said; test $code = $want; }
	ready() { until dfsctl kv set a b "$@"; do sleep 0.2; done; }
	linger() {
		rm -f out
		dfsctl run "$@" -- sh -c 'setsid sleep 600 & echo ${DFS_TASK%.*} $!; sleep 600' >out 2>/dev/null &
		until read task daemon <out; do sleep 0.1; done
	}
	ended() { read task daemon <out; while test -e /proc/$daemon; do sleep 0.1; done; }
`

// In a container, `make run` runs the tasks of its user, and no others.
func TestMakeRunTrustsOnlyItsUser(t *testing.T) {
	testenv.NeedAll(t, "starts a cluster three times")
	harness.Parallel(t)
	c := newRepoClone(t, userProfile{uid: nobodyUID, inContainer: true})
	runStep := func(lines string) {
		t.Helper()
		c.run(trustShell + lines)
	}

	_, stop := c.startDev(makeRun + " PEERS=2")
	runStep(`ready; ready --data run/2/data
		printf 'import math\nprint(math.isqrt(49))\n' >root.py
		fails 0 dfsctl run root.py; grep -x 7 said; grep 'note: this task runs with little or no sandbox' said
		grep 'ok .*your own commands run with little' <(dfsd doctor)
		dfsctl run --confidential root.py | grep -x 7
		test $(dfsctl run --array 1-6 -- pwd | sort -u | wc -l) = 6
		dfsctl run --each -- echo ::: a b | grep -x b
		for peer in 1 2; do echo echo typed | dfsctl run --peer peer-$peer -i -- sh | grep -x typed; done
		echo 'print(spawn("#!/bin/sh", "", []))' >parent.star
		dfsctl task wait $(dfsctl run parent.star)
		fails 127 dfsctl run -- absent
		dfsctl run --detach -- sh -c 'exit 3' >own
		fails 3 dfsctl task wait $(<own); dfsctl task retry $(<own); fails 3 dfsctl task wait $(<own)`)
	runStep(`linger; dfsctl task cancel $task; ended
		linger --timeout 3s; fails 124 wait $!; ended`)

	// Another user, whose task stays foreign after the owner's retry.
	data := filepath.Join(c.dir, "run/1/data")
	id, err := exec.Command(harness.Program("dfsctl"), "run", "--data", data, "--detach", "--", "true").Output()
	if err != nil {
		t.Fatal(err)
	}
	runStep("id=" + string(id) +
		`fails 126 dfsctl task wait $id; dfsctl task retry $id; fails 126 dfsctl task wait $id`)

	// The JSON protocol, although its tasks have the same user.
	token, err := protocol.Token(data)
	if err != nil {
		t.Fatal(err)
	}
	status := c.run(trustShell + `until dfsctl status --json | grep '"plane": *"127'; do sleep 0.2; done`)
	client, err := protocol.Dial(t.Context(),
		regexp.MustCompile(`"plane": *"([\d.]+:\d+)`).FindStringSubmatch(status)[1], token)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for program, want := range map[string]string{"#!/bin/sh\necho ran": "sandbox", "import os": "gets python3"} {
		result, err := client.Run(t.Context(), protocol.Task{Program: program})
		if result.Output != "" || !strings.Contains(fmt.Sprint(result, err), want) {
			t.Errorf("%q by the JSON protocol: %+v, %v", program, result, err)
		}
		if !strings.Contains(fmt.Sprint(result, err), "dfsctl run") {
			t.Errorf("the error of %q does not name dfsctl run: %+v, %v", program, result, err)
		}
	}

	// A peer that the user has started again has the permission. Its tasks end with its sidecar.
	runStep(`export DFS_DATA=$PWD/run/2/data
		dfsd stop; TMPDIR=$PWD dfsd up >>run/2/log 2>&1 & ready
		linger --confidential --at-most-once; kill -KILL $(<$DFS_DATA/plane.lock); ended
		ready; linger --confidential --at-most-once`)
	// That peer outlives a killed dev, but the permission does not.
	t.Cleanup(func() { c.shell(context.Background(), "dfsd stop --data run/2/data").Run() })
	runStep(`kill -KILL $(<run/dev.lock); ended; dfsd stop --data run/2/data; flock run/1/data/up.lock true`)
	stop()

	_, stop = c.startDev(makeRun + " PEERS=2")
	runStep(`ready; dfsctl task retry $(<own); fails 126 dfsctl task wait $(<own); linger --at-most-once`)
	stop()
	runStep("ended")

	if output, _ := c.startDev("dfsd dev --peers 2"); !strings.Contains(output, "--trust-own-tasks") {
		t.Error("the start does not name the flag")
	}
	runStep(`ready; fails 126 dfsctl run -- true; test $(grep -c weaker-sandbox said) = 0
		grep 'PROBLEM .*do not run here' <(dfsd doctor)
		fails 125 dfsctl run root.py; grep 'has python3 and a sandbox' said`)
}

// Without namespaces, a task uses its submitter's mount. While that peer stops or starts, the path is on a local disk.
func TestTaskWithoutNamespacesWritesToTheDrive(t *testing.T) {
	testenv.NeedAll(t, "starts a cluster")
	harness.Parallel(t)
	c := newRepoClone(t, userProfile{fuseMode: "666"})
	c.run(`cat >steps <<'END'
		` + trustShell + `
		echo 0 >/proc/sys/user/max_user_namespaces
		env -u DFS_DATA dfsd dev --peers 2 --trust-own-tasks >log 2>&1 &
		until grep Ctrl-C log; do kill -0 $!; sleep 0.2; done
		grep 'little or no sandbox' log; ready; ready --data run/2/data
		first=$(cd run/1/mnt; dfsctl run --detach --peer peer-1 -- sh -c 'until test -e go; do sleep 0.1; done')
		second=$(cd run/2/mnt; dfsctl run --detach --peer peer-1 --after $first -- touch result)
		dfsd stop --data run/2/data
		until mkdir run/2/mnt; do sleep 0.1; done
		touch run/1/mnt/go; dfsctl task wait $second; ls run/1/mnt/result
		kill $!; wait
END
		exec unshare --map-root-user --pid --kill-child --mount-proc bash -e steps`)
}
