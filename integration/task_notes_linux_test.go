package integration

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/sched/control"
)

// leaveProcessScript ends with 0, and leaves a process behind unless $1 is "clean". That process never changes its
// name.
const leaveProcessScript = `echo "$1"; [ "$1" = clean ] || { while :; do :; done & }`

const leftProcessNote = "the program left processes behind"

func TestTaskNotesAndLabelsAreReported(t *testing.T) {
	c := harness.Start(t, 2, harness.Options{Args: []string{"--weaker-sandbox"}})
	submitter := taskClient{t, c.Peer(1)}
	other := taskClient{t, c.Peer(2)}
	submitDetached := func(args ...string) string {
		return regexp.MustCompile(`(?m)^\d+$`).FindString(
			submitter.mustCtl(append([]string{"run", "--detach"}, args...)...))
	}

	t.Run("a note reaches the log, wait and info", func(t *testing.T) {
		id := submitDetached("--grace", "0", "--log", submitter.peer.Path("log"), "--", "sh", "-c",
			leaveProcessScript, "sh", "one")

		waitOutput := other.mustCtl("task", "wait", id)
		log, _ := os.ReadFile(other.peer.Path("log"))
		info := other.mustCtl("task", "info", id)

		if !strings.Contains(waitOutput, "note: "+leftProcessNote) ||
			!strings.Contains(string(log), "one\nnote: "+leftProcessNote) {
			t.Errorf("wait prints %q, and the log has %q", waitOutput, log)
		}
		if !regexp.MustCompile(`(?m)^note +` + leftProcessNote).MatchString(info) {
			t.Error(info)
		}
	})

	t.Run("the summary of a batch names the inputs with a note", func(t *testing.T) {
		id := submitDetached("--each", "--name", "sweep {}", "--grace", "0", "--", "sh", "-c",
			leaveProcessScript, "sh", "{}", ":::", "a", "clean", "b")

		summary := other.mustCtl("task", "wait", "--batch", id)
		history := other.mustCtl("task", "history", "--name", "sweep {}")

		if !strings.Contains(summary, "note: a, b: "+leftProcessNote) || strings.Count(history, "sweep {}") != 3 {
			t.Errorf("%s\n%s", summary, history)
		}
	})

	t.Run("an attached array names the tasks with a note", func(t *testing.T) {
		out := submitter.mustCtl("run", "--array", "1-2", "--grace", "0", "--", "sh", "-c",
			leaveProcessScript, "sh", "one")

		if !strings.Contains(out, "note: DFS_INDEX=1, DFS_INDEX=2: "+leftProcessNote) {
			t.Error(out)
		}
	})

	t.Run("those of a confidential task stay on its peer", func(t *testing.T) {
		id := submitDetached("--confidential", "--name", "payroll", "--grace", "0", "--",
			"sh", "-c", leaveProcessScript, "sh", "one")

		for client, wantKnown := range map[taskClient]bool{submitter: true, other: false} {
			output := client.mustCtl("task", "wait", id) + client.mustCtl("task", "info", "--json", id) +
				client.mustCtl("task", "history")
			if strings.Contains(output, leftProcessNote) != wantKnown ||
				strings.Contains(output, "payroll") != wantKnown {
				t.Errorf("%s says: %s", client.peer.Name(), output)
			}
		}
	})

	t.Run("a label changes neither the runtime nor the cached result", func(t *testing.T) {
		script := submitter.peer.Path("length.py")
		must(t, os.WriteFile(script, []byte("def main(): return len('café')\n"), 0o644))

		var first, second control.TaskInfo
		submitter.peer.CtlJSON(&first, "run", "--cached", "--name", "x.star", "--function", "main", script)
		submitter.peer.CtlJSON(&second, "run", "--cached", "--name", "<b>y</b>.sh", "--function", "main", script)

		if first.Name != "length.py" || first.Label != "x.star" || string(first.Result) != "4" {
			t.Errorf("%+v", first)
		}
		if second.Label != "<b>y</b>.sh" || second.Of != first.ID {
			t.Errorf("%+v", second)
		}
		if info := submitter.mustCtl("task", "info", first.ID); first.Memory > 0 &&
			!strings.Contains(info, " of memory") {
			t.Error(info)
		}
	})

	t.Run("a label is one short line", func(t *testing.T) {
		for _, label := range []string{"two\nlines", "\x1b[2J", strings.Repeat("x", 129)} {
			out, code := submitter.peer.Ctl("run", "--confidential", "--name", label, "--", "true")
			if code != 125 || !strings.Contains(out, "label") {
				t.Errorf("%q: exit code %d: %s", label, code, out)
			}
		}
	})
}
