package integration

import (
	"path/filepath"
	"strings"
	"testing"

	"dfs/integration/harness"
)

// wantLargeOutput runs a task on a peer, and reads 23 MB of its output on another with the programs in a directory.
func wantLargeOutput(t *testing.T, programs string, reader, runner *harness.Peer) {
	t.Helper()
	const script = `export DFS_DATA=$1
		job='seq 2500000; for i in $(seq 2000); do echo $i; echo e$i >&2; done; sleep 0.2; seq 600000'
		sh -c "$job" >want 2>want.err
		check() {
			"$0" "$@" </dev/null >got 2>got.err || { echo "$1: $(grep -v ^e got.err)"; exit 1; }
			cmp got want; grep ^e got.err | cmp - want.err
		}
		check run --peer "$2" -- sh -c "$job"
		id=$("$0" run --detach --peer "$2" -- sh -c "$job" </dev/null)
		check task logs --follow $id
		check task logs $id`
	harness.Shell(t, t.TempDir(), script, filepath.Join(programs, "dfsctl"), reader.Data, runner.Name())
}

func TestLargeOutputArrivesWhole(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})

	for _, runner := range c.Peers() {
		wantLargeOutput(t, harness.Program(""), c.Peer(1), runner)
	}
}

func TestLogsFailWhileTheirPeerIsAway(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	reader, runner := c.Peer(1), c.Peer(3)
	failed := submitTask(reader, "--peer", runner.Name(), "--", "sh", "-c", "echo text; exit 3")
	reader.Ctl("task", "wait", failed)
	running := submitTask(reader, "--peer", runner.Name(), "--", "sh", "-c", "echo text; sleep 600")
	awaitRunning(t, reader, running)

	runner.Kill()

	for _, args := range [][]string{{running}, {failed}, {"--follow", failed}} {
		out, code := reader.Ctl(append([]string{"task", "logs"}, args...)...)
		if code == 0 {
			t.Errorf("task logs %v: got exit code 0 and %q, want a failure", args, out)
		}
		if strings.Contains(out, "does not exist") {
			t.Errorf("task logs %v: got %q, although the output exists", args, out)
		}
	}
}

func TestLargeOutputCrossesReleases(t *testing.T) {
	harness.Parallel(t)
	released := harness.LastRelease().Programs(t)
	c := harness.Start(t, 1, harness.Options{ProgramsDir: released})
	older := c.Peer(1)
	updated := c.AddFrom(older.Token(), "")
	c.WaitHealthy()

	wantLargeOutput(t, harness.Program(""), older, updated)
	wantLargeOutput(t, released, older, updated)
	wantLargeOutput(t, harness.Program(""), updated, older)
}
