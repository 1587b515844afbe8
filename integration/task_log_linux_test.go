package integration

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"dfs/integration/harness"
)

// A sweep writes a log for each input, in the order of its lines. The merge starts when all of them are whole.
func TestAfterBatchTaskSeesCompleteLogs(t *testing.T) {
	c := harness.Start(t, 2, harness.Options{Args: []string{"--weaker-sandbox"}})
	tasks := taskClient{t, c.Peer(1)}
	const stepScript = `while [ ! -e "$2" ]; do sleep 0.1; done; echo "$1"; echo error >&2; echo end`
	firstID := regexp.MustCompile(`(?m)^\d+$`).FindString
	batchID := firstID(tasks.mustCtl("run", "--each", "--detach", "--output", "4",
		"--log", tasks.peer.Path("logs", "{#}-{}"),
		"--", "sh", "-c", stepScript, "sh", "{}", tasks.peer.Path("go"), ":::", "a", "b", "c"))

	mergeID := firstID(tasks.mustCtl("run", "--detach", "--after-batch", batchID,
		"--log", tasks.peer.Path("merged"), "--", "sh", "-c", `cat "$1"/*`, "sh", tasks.peer.Path("logs")))
	tasks.awaitState(mergeID, "pending", "waits for 3 of its tasks")
	if err := os.WriteFile(tasks.peer.Path("go"), nil, 0o666); err != nil {
		t.Fatal(err)
	}

	tasks.awaitState(mergeID, "done", "")
	got, err := os.ReadFile(c.Peer(2).Path("merged"))
	if want := "a\nerror\nend\nb\nerror\nend\nc\nerror\nend\n"; string(got) != want {
		t.Errorf("%q, %v; want %q", got, err, want)
	}
}

func TestRunValidatesDependencyListsAndLogPaths(t *testing.T) {
	tasks := taskClient{t, harness.Start(t, 1, harness.Options{Args: []string{"--weaker-sandbox"}}).Peer(1)}
	doneID := strings.Fields(tasks.mustCtl("run", "--detach", "--", "true"))[0]
	tasks.awaitState(doneID, "done", "")
	runningID := tasks.submitSleep()
	for _, flag := range []string{"--after", "--after-batch"} {
		tasks.awaitState(tasks.submitSleep(flag, doneID+"\n"+runningID), "pending", "task "+runningID)
	}

	photo := tasks.peer.Path("photo.jpg")
	for want, args := range map[string][]string{
		`--after-batch "" has an empty id`: {"--after-batch", "", "--", "true"},
		`--after "" has an empty id`:       {"--after", "", "--", "true"},
		`--after "1," has an empty id`:     {"--after", "1,", "--", "true"},
		"would append to the input":        {"--each", "--log", "{}", "--", "echo", ":::", photo},
	} {
		out, code := tasks.peer.Ctl(append([]string{"run", "--detach"}, args...)...)
		if code != 125 || !strings.Contains(out, want) {
			t.Error(args, code, out)
		}
	}
}

// A task whose log is cut fails, although its program succeeds.
func TestTaskFailsWhenItsLogExceedsQuota(t *testing.T) {
	tasks := taskClient{t, harness.Start(t, 1, harness.Options{Args: []string{"--weaker-sandbox"}}).Peer(1)}
	harness.Shell(t, tasks.peer.Mount, "mkdir logs")
	tasks.mustCtl("quota", "set", tasks.peer.Path("logs"), "bytes=1M")
	id := strings.Fields(tasks.mustCtl("run", "--detach", "--cpus", "1", "--memory", "64M",
		"--log", tasks.peer.Path("logs", "l"), "--", "seq", "1000000"))[0]

	out, code := tasks.peer.Ctl("task", "wait", id)
	if code != 1 || !strings.Contains(out, "is incomplete: disk quota exceeded") {
		t.Error(code, out)
	}
	want := regexp.MustCompile(`cpus +1\nmemory +64 MiB\nlog +` + regexp.QuoteMeta(tasks.peer.Path("logs", "l")) + `\n`)
	if out := tasks.mustCtl("task", "info", id); !want.MatchString(out) {
		t.Errorf("got %s, want %s", out, want)
	}
}
