package integration

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"dfs/integration/harness"
)

// `dfsctl run` with a task that runs on another peer: keystrokes, standard input and cached results reach it there.
func TestRunReachesTaskOnAnotherPeer(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	t.Run("at a terminal", func(t *testing.T) { checkRemoteTerminal(t, c) })
	t.Run("on the peer with its input", func(t *testing.T) { checkInputLocality(t, c) })
	t.Run("cached results follow their input file", func(t *testing.T) { checkCachedResults(t, c) })
}

// lastEndedTask returns the task that ended last.
func lastEndedTask(p *harness.Peer) taskInfo {
	var ended struct{ Tasks []taskInfo }
	p.CtlJSON(&ended, "task", "history", "--limit", "1")
	if len(ended.Tasks) == 0 {
		return taskInfo{}
	}
	return ended.Tasks[0]
}

func checkRemoteTerminal(t *testing.T, c *harness.Cluster) {
	python := harness.NeedProgram(t, "python3", "python3")
	p := c.Peer(1)
	eventually(t, "a shell runs on another peer", func() error {
		if out, err := exec.Command(python, "testdata/terminal.py", harness.Program("dfsctl"),
			p.Data).CombinedOutput(); err != nil || string(out) != "ok\n" {
			t.Fatalf("%v\n%s", err, out)
		}
		if lastEndedTask(p).Peer == p.Name() {
			return errors.New("it ran here")
		}
		return nil
	})

	eventually(t, "standard input goes to another peer", func() error {
		cmd := exec.Command(harness.Program("dfsctl"), "--data", p.Data, "run", "-i", "--", "wc", "-c")
		cmd.Stdin = strings.NewReader(strings.Repeat("x", 3_000_000))
		if out, err := cmd.CombinedOutput(); err != nil ||
			strings.TrimSpace(harness.StripWaitNotices(string(out))) != "3000000" {
			t.Fatalf("%v %s", err, out)
		}
		if lastEndedTask(p).Peer == p.Name() {
			return errors.New("it ran here")
		}
		return nil
	})
}

// Tasks that read a file run on the only peer that has it.
func checkInputLocality(t *testing.T, c *harness.Cluster) {
	owner, submitter := c.Peer(2), c.Peer(1)
	if err := os.Mkdir(owner.Path("in"), 0o755); err != nil {
		t.Fatal(err)
	}
	if out, code := owner.Ctl("layout", "set", owner.Path("in"), "copies=1,policy=local-first"); code != 0 {
		t.Fatal(out)
	}
	if err := os.WriteFile(owner.Path("in", "file"), make([]byte, 5_000_000), 0o644); err != nil {
		t.Fatal(err)
	}

	eventually(t, "its reader runs where it is", func() error {
		if out, code := submitter.Ctl("run", "--input", submitter.Path("in", "file"), "--", "wc", "-c",
			submitter.Path("in", "file")); code != 0 || !strings.HasPrefix(out, "5000000 ") {
			t.Fatalf("%d %s", code, out)
		}
		task := lastEndedTask(submitter)
		explanation, _ := submitter.Ctl("task", "why", task.ID)
		if task.Peer != owner.Name() || !strings.Contains(explanation, "it has 100% of the input") {
			return errors.New(explanation)
		}
		return nil
	})
}

// A cached result is used until its input file changes, whichever mount writes the file.
func checkCachedResults(t *testing.T, c *harness.Cluster) {
	for round := range 10 {
		submitter, writer := c.Peer(round%3+1), c.Peer((round+1)%3+1)
		want := fmt.Sprint("round ", round, "\n")
		if err := os.WriteFile(writer.Path("cached"), []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}

		var resultOf [2]string
		for i := range resultOf {
			if out, code := submitter.Ctl("run", "--cached", "--input", submitter.Path("cached"),
				"--", "cat", "cached"); code != 0 ||
				!strings.HasPrefix(out, want) || strings.Contains(out, "only the --input files") != (i == 1) {
				t.Fatalf("round %d: %d %q", round, code, out)
			}
			var info struct {
				Of string `json:"result_of"`
			}
			submitter.CtlJSON(&info, "task", "info", lastEndedTask(submitter).ID)
			resultOf[i] = info.Of
		}
		if resultOf[0] != "" || resultOf[1] == "" {
			t.Errorf("round %d: results of %q", round, resultOf)
		}
	}
}
