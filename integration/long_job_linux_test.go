package integration

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"dfs/cmd/dfsd/upsocket"
	"dfs/integration/harness"
)

// countingJob appends "ATTEMPT NUMBER" to the file $1. The host name tells the attempts apart.
const countingJob = `set -e; i=0
while true; do i=$((i+1)); echo "$(uname -n) $i" >>"$1"; sleep 0.05; done`

// holdingJob takes the only permit, and waits for another.
const holdingJob = "sem.wait('licence', 1)\nsem.wait('licence', 1)\n"

// awaitLines waits until a countingJob has written more than so many lines.
func awaitLines(t *testing.T, file string, moreThan int) (lines []string) {
	t.Helper()
	eventually(t, "the job writes", func() error {
		text, err := os.ReadFile(file)
		lines = strings.Split(strings.TrimSpace(string(text)), "\n")
		if len(lines) <= moreThan {
			return errors.Join(err, fmt.Errorf("%d lines", len(lines)))
		}
		return nil
	})
	return lines
}

// countAttempts checks that each attempt has written all its lines, and none after a line of the next.
func countAttempts(t *testing.T, lines []string) int {
	t.Helper()
	seen := map[string]int{}
	last := ""
	for _, line := range lines {
		attempt, number, _ := strings.Cut(line, " ")
		if attempt != last && seen[attempt] > 0 {
			t.Fatalf("%q follows a line of %s", line, last)
		}
		last = attempt
		seen[attempt]++
		if number != fmt.Sprint(seen[attempt]) {
			t.Fatalf("line %d of its attempt is %q", seen[attempt], line)
		}
	}
	return len(seen)
}

// An old job goes on after an outage that is twice as long as its session's TTL. If the mount has failed a call of a
// task, the job starts again, unless it cannot.
func TestLongJobsOutliveACutLink(t *testing.T) {
	harness.NeedNet(t)
	if runtime.NumCPU() < 2 {
		harness.SkipOrFail(t, "two tasks on one peer need two processors")
	}
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{
		Net:  true,
		Env:  []string{"DFS_ADDED_TASK_AGE=24h"},
		Args: []string{"--cut-off-after", "30s"},
	})
	client, host := c.Peer(1), c.Peer(3)
	file := client.Path("lines")

	// A listing fails as soon as the mount is cut off. A close that was under way may wait longer, and then succeed.
	const listings = `while true; do ls "${1%/*}" >/dev/null 2>&1; sleep 0.1; done & `
	jobID := submitTask(client, "--peer", host.Name(), "--input", client.Path(), "--", "sh", "-c",
		listings+countingJob, "sh", file)

	// wantAttempts lets the job write for more than two seconds, in which a renewal extends all attempts.
	wantAttempts := func(want int) {
		t.Helper()
		written := awaitLines(t, file, 0)
		lines := awaitLines(t, file, len(written)+50)
		var info taskInfo
		client.CtlJSON(&info, "task", "info", jobID)
		if got := countAttempts(t, lines); got != want || info.State != "running" {
			t.Fatalf("the job has had %d attempts, want %d: %+v", got, want, info)
		}
	}

	wantAttempts(1)

	// The holder of a permit is killed nevertheless.
	if out, code := client.Ctl("sem", "create", "licence"); code != 0 {
		t.Fatal(out)
	}
	script := client.Path("holder.star")
	if err := os.WriteFile(script, []byte(holdingJob), 0o644); err != nil {
		t.Fatal(err)
	}
	holderID := submitTask(client, "--peer", host.Name(), script)
	awaitRunning(t, client, holderID)
	wantAttempts(1)

	c.Isolate(3)
	time.Sleep(12 * time.Second) // the outage
	c.Heal()
	eventually(t, "the job is thawed", func() error {
		if host.CountInLog("after an outage") == 0 {
			return errors.New("not yet")
		}
		return nil
	})
	wantAttempts(1)

	awaitRunning(t, client, holderID)
	var info taskInfo
	client.CtlJSON(&info, "task", "info", holderID)
	if info.Attempt != 2 {
		t.Errorf("the holder: %+v", info)
	}
	client.Ctl("task", "cancel", holderID)

	atMostOnceID := submitTask(client, "--at-most-once", "--peer", host.Name(), "--", "sleep", "600")
	awaitRunning(t, client, atMostOnceID)
	wantAttempts(1)

	c.Isolate(3)
	eventually(t, "the mount fails", func() error {
		if _, err := os.ReadDir(host.Path()); err == nil {
			return errors.New("it answers")
		}
		return nil
	})
	c.Heal()

	wantAttempts(2)
	awaitRunning(t, client, atMostOnceID)
	if out, _ := client.Ctl("task", "logs", atMostOnceID); !strings.Contains(out, "was disconnected") {
		t.Errorf("the task that cannot start again has the output %q", out)
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

// An update that does not wait names its jobs and gives them their grace. config set can wait for them instead.
func TestReloadNamesJobsAndHonoursGracePeriod(t *testing.T) {
	harness.Parallel(t)
	programs := installInTempDir(t, harness.Program(""))
	p := harness.Start(t, 1, harness.Options{ProgramsDir: programs}).Peer(1)
	const script = `save() { sleep 6; until [ -e "$1/named" ]; do sleep 0.1; done; echo >"$1/saved"; exit 1; }
[ -e "$1/saved" ] || trap 'save "$1"' TERM
echo a >>"$1/started"; echo b >>"$1/started"; while [ ! -e "$1/stop" ]; do sleep 0.1; done`
	id := submitTask(p, "--grace", "30s", "--input", p.Path(), "--", "sh", "-c", script, "sh", p.Path())
	awaitLines(t, p.Path("started"), 1)

	// The job saves its work only after the reload has named it.
	installPrograms(t, harness.Program(""), programs)
	var printed strings.Builder
	err := upsocket.Reload(t.Context(), writerFunc(func(b []byte) (int, error) {
		printed.Write(b)
		return len(b), os.WriteFile(p.Path("named"), nil, 0o644)
	}), p.Data, upsocket.TaskPolicy{Now: true})
	_, statErr := os.Stat(p.Path("saved"))
	if err := errors.Join(err, statErr); err != nil || strings.Count(printed.String(), "tasks: "+id+" (") != 1 {
		t.Fatalf("%v; reload prints: %s", err, &printed)
	}

	awaitLines(t, p.Path("started"), 3)

	stopTimer := time.AfterFunc(3*time.Second, func() { os.WriteFile(p.Path("stop"), nil, 0o644) })
	defer stopTimer.Stop()
	out, code := p.Dfsd("config", "set", "--wait", "task-network", "true")
	var info taskInfo
	p.CtlJSON(&info, "task", "info", id)
	if code != 0 || info.State != "done" || strings.Contains(out, "restarting") || !strings.Contains(out, "reloaded") {
		t.Fatalf("%+v; config set ends with %d: %s", info, code, out)
	}
}
