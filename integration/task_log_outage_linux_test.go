package integration

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"dfs/integration/harness"
)

// numberingJob prints "NAME NUMBER" for the numbers up to $2.
const numberingJob = `for i in $(seq "$2"); do echo "$1 $i"; sleep 0.05; done`

// wantEachLineOnce checks that a log has the lines of these numberingJobs in order, and nothing else.
func wantEachLineOnce(t *testing.T, file string, lines int, names ...string) {
	t.Helper()
	text, err := os.ReadFile(file)
	must(t, err)

	counts := map[string]int{}
	for line := range strings.Lines(string(text)) {
		name, _, _ := strings.Cut(line, " ")
		counts[name]++
		if want := fmt.Sprintln(name, counts[name]); line != want {
			t.Fatalf("%s has %q in place of %q", file, line, want)
		}
	}
	for _, name := range names {
		if counts[name] != lines || len(counts) != len(names) {
			t.Errorf("%s has the lines %v, want %d of each of %q", file, counts, lines, names)
		}
	}
}

// Jobs that only print outlive an outage in which their mount fails calls. One of them has a log in a new directory,
// which is renamed before the outage. The other shares its log with a job that goes on meanwhile.
func TestLogsOutliveACutLink(t *testing.T) {
	harness.NeedNet(t)
	if runtime.NumCPU() < 2 {
		harness.SkipOrFail(t, "two tasks on one peer need two processors")
	}
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{Net: true, Env: []string{"DFS_ADDED_TASK_AGE=2h"}})
	client, host := c.Peer(1), c.Peer(3)
	const lines = 400

	startJob := func(name string, peer *harness.Peer, log string) string {
		id := submitTask(client, "--peer", peer.Name(), "--log", client.Path(log), "--",
			"sh", "-c", numberingJob, "sh", name, fmt.Sprint(lines))
		awaitRunning(t, client, id)
		return id
	}

	ids := []string{startJob("alone", host, "new/own.log"), startJob("cut", host, "shared.log")}
	awaitLines(t, client.Path("shared.log"), 50) // by now a renewal has extended the attempts
	ids = append(ids, startJob("other", client, "shared.log"))
	must(t, os.Rename(client.Path("new"), client.Path("renamed")))

	c.Isolate(3)
	time.Sleep(30 * time.Second) // the outage
	c.Heal()

	for _, id := range ids {
		var info taskInfo
		client.CtlJSON(&info, "task", "wait", id, "--timeout", "3m")
		if info.State != "done" || info.Attempt != 1 {
			t.Errorf("%+v", info)
		}
	}
	wantEachLineOnce(t, client.Path("renamed/own.log"), lines, "alone")
	wantEachLineOnce(t, client.Path("shared.log"), lines, "cut", "other")
	if host.CountInLog("after an outage") == 0 {
		t.Error("the jobs had ended before the outage")
	}
}
