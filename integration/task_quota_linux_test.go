package integration

import (
	"strings"
	"testing"
)

// Ann and Bob submit on different machines, and both machines plan and run tasks.
func TestRunLimitsHoldAcrossPeers(t *testing.T) {
	anns := startLab(t, 1)
	root := anns[0].as(0)
	ann := anns[0]
	bob := anns[1].as(3001)

	// A task fails if another of Ann's runs at the same time.
	root.run("dfsctl quota set 'user:*' cpus=1", 0, "0 of 1")
	ann.run("dfsctl run --array 1-12 -- sh -c 'mkdir running && sync . && rmdir running'", 0, "12 of 12 done")

	sweep := strings.Fields(ann.run("dfsctl run --detach --array 1-100 -- sleep 600 2>/dev/null", 0, ""))
	ann.await("dfsctl task why "+sweep[99], "its owner's tasks use 1 of the quota user:* cpus=1")
	ann.run("dfsctl task why "+sweep[99], 0, "98 tasks are ahead")
	bob.run("dfsctl run -- echo passed", 0, "passed")
	bob.run("dfsctl run --cpus 2 -- true", 125, "at most 1 at once, and the task needs 2")

	root.run("dfsctl quota set user:ann cpus=2", 0, "of 2")
	root.await("dfsctl sched queue", "98 wait, 2 run")
	root.run("dfsctl quota list", 0, "2 of 2")
	ann.run("dfsctl task cancel --batch "+sweep[0], 0, "")
}

func TestTasksGetTheTimeAndMemoryOfTheirQuota(t *testing.T) {
	ann := startLab(t, 0)[0]
	root := ann.as(0)
	bob := ann.as(3001)

	root.run("dfsctl quota set user:3000 time=1s", 0, "1 second")
	for _, flag := range []string{"", "--confidential"} {
		ann.run("dfsctl run "+flag+" -- sleep 600", 124, "the limit time= of its owner's quota")
		ann.run("dfsctl run "+flag+" --timeout 1h -- true", 125, "a task may run for 1s")
	}
	ann.run(`printf '#!/bin/sh\n#SBATCH --time=10\ntrue\n' >job.sh; dfsctl run job.sh`, 125, "asks for 10m")
	root.run("dfsctl quota remove user:3000", 0, "")
	ann.run("dfsctl run --timeout 1h -- true", 0, "")

	const fill = " -- dd if=/dev/zero of=/dev/null bs=100M count=1"
	root.run("dfsctl quota set 'user:*' cpus=4 Default-Memory=64 MiB", 0, "64")
	bob.run("dfsctl run"+fill+" || true", 0, "task retry --memory 128M")
	bob.run("dfsctl run --memory 200M"+fill, 0, "1+0 records out")
}
