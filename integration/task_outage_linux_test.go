package integration

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"dfs/integration/harness"
)

// printingJob is countingJob for the standard output.
const printingJob = `i=0; while true; do i=$((i+1)); echo "$(uname -n) $i"; sleep 0.05; done`

// awaitFailingMount runs ls on a peer that is cut off, until it fails.
func awaitFailingMount(t *testing.T, p *harness.Peer) {
	t.Helper()
	eventually(t, "ls fails", func() error {
		if exec.Command("ls", p.Path()).Run() == nil {
			return errors.New("the mount answers")
		}
		return nil
	})
}

// holdOpen starts a program that keeps a file open for reading.
func holdOpen(t *testing.T, file string) {
	t.Helper()
	cmd := exec.Command("sh", "-c", `exec <"$0"; echo; exec sleep 600`, file)
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})

	_, err = stdout.Read(make([]byte, 1))
	must(t, err)
}

// A person's calls and flushes fail in the first outage, and so do those of the log's writer. A task's call fails in
// the second.
func TestOnlyFailuresOfTasksRestartTasks(t *testing.T) {
	harness.NeedNet(t)
	if runtime.NumCPU() < 2 {
		harness.SkipOrFail(t, "two tasks on one peer need two processors")
	}
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{Net: true, Env: []string{"DFS_ADDED_TASK_AGE=24h"}})
	client, host := c.Peer(1), c.Peer(3)
	log := client.Path("job.log")
	id := submitTask(client, "--peer", host.Name(), "--log", log, "--", "sh", "-c", printingJob)

	// wantAttempt lets the job print for more than two seconds, in which a renewal extends all attempts.
	wantAttempt := func(want int) (lines []string) {
		t.Helper()
		lines = awaitLines(t, log, len(awaitLines(t, log, 0))+200)
		var info taskInfo
		client.CtlJSON(&info, "task", "info", id)
		if info.Attempt != want || info.State != "running" {
			t.Fatalf("the job is not in attempt %d: %+v", want, info)
		}
		return lines
	}
	wantAttempt(1)

	letter, err := os.Create(host.Path("letter"))
	must(t, err)
	defer letter.Close()
	holdOpen(t, host.Path("job.log"))

	c.Isolate(3)
	_, err = letter.WriteString("dear")
	must(t, err)
	awaitFailingMount(t, host)

	if letter.Sync() == nil {
		t.Error("an fsync succeeds without the cluster")
	}
	c.Heal()

	if attempts := countAttempts(t, wantAttempt(1)); attempts != 1 {
		t.Errorf("the log has lines of %d attempts", attempts)
	}

	lines := client.Path("lines")
	submitTask(client, "--peer", host.Name(), "--input", client.Path(), "--", "sh", "-c", countingJob, "sh", lines)
	awaitLines(t, lines, 50)
	c.Isolate(3)
	awaitFailingMount(t, host)
	c.Heal()

	wantAttempt(2)
}

// writingJob writes its results for ever, unless it is the second attempt.
const writingJob = `cd "$1"; : >appended.csv
if [ -e ../begun ]; then echo final | tee b.csv >>appended.csv; exit; fi
echo >../begun; while echo early; do sleep 0.05; done | tee b.csv >>appended.csv`

func TestCopiesOfALostAttemptGoToLostFound(t *testing.T) {
	harness.NeedNet(t)
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{Net: true})
	first := c.Peer(1)
	must(t, os.Mkdir(first.Path("results"), 0o755))
	id := submitTask(first, "--input", first.Path(), "--", "sh", "-c", writingJob, "sh", first.Path("results"))
	lostPeer := awaitRunning(t, first, id)
	host, client := c.Peer(lostPeer), c.Peer(lostPeer%3+1)
	awaitLines(t, client.Path("results", "b.csv"), 1)

	letter, err := os.Create(host.Path("letter"))
	must(t, err)
	defer letter.Close()

	c.Isolate(lostPeer)
	_, err = letter.WriteString("late")
	must(t, err)

	var info taskInfo
	client.CtlJSON(&info, "task", "wait", id, "--timeout", "60s")
	if info.State != "done" || info.Attempt != 2 {
		t.Fatalf("%+v", info)
	}
	must(t, writeFile(client.Path("letter"), []byte("newer")))
	c.Heal()

	lostFound := fmt.Sprint("lost+found-", os.Getuid())
	awaitText(t, client.Path(lostFound, "b.csv"), "early\n")
	awaitText(t, client.Path(lostFound, "appended.csv"), "early\n")
	awaitText(t, client.Path("letter.conflict-1"), "late")
	results, err := filepath.Glob(client.Path("results", "*"))
	must(t, err)
	if !slices.Equal(results, []string{client.Path("results", "appended.csv"), client.Path("results", "b.csv")}) {
		t.Errorf("the results are %q", results)
	}
	for _, file := range results {
		if text, err := os.ReadFile(file); string(text) != "final\n" {
			t.Errorf("%s has %q: %v", file, text, err)
		}
	}
}

// awaitText waits until a file ends with text.
func awaitText(t *testing.T, file, text string) {
	t.Helper()
	eventually(t, "the copy is made", func() error {
		got, err := os.ReadFile(file)
		if err == nil && !strings.HasSuffix(string(got), text) {
			return fmt.Errorf("%s has %q", file, got)
		}
		return err
	})
}
