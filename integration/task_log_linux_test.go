package integration

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"dfs/integration/harness"
)

// A sweep writes a log for each input, in the order of its lines. The merge starts when all of them are whole.
func TestMergeOfTheLogsOfABatch(t *testing.T) {
	c := harness.Start(t, 2, harness.Options{Args: []string{"--weaker-sandbox"}})
	s := sizedTasks{t, c.Peer(1)}
	const step = `while [ ! -e "$2" ]; do sleep 0.1; done; echo "$1"; echo error >&2; echo end`
	firstID := regexp.MustCompile(`(?m)^\d+$`).FindString
	first := firstID(s.run("run", "--each", "--detach", "--output", "4", "--log", s.p.Path("logs", "{#}-{}"),
		"--", "sh", "-c", step, "sh", "{}", s.p.Path("go"), ":::", "a", "b", "c"))

	merge := firstID(s.run("run", "--detach", "--after-batch", first, "--log", s.p.Path("merged"), "--",
		"sh", "-c", `cat "$1"/*`, "sh", s.p.Path("logs")))
	s.await(merge, "pending", "waits for 3 of its tasks")
	if err := os.WriteFile(s.p.Path("go"), nil, 0o666); err != nil {
		t.Fatal(err)
	}

	s.await(merge, "done", "")
	got, err := os.ReadFile(c.Peer(2).Path("merged"))
	if want := "a\nerror\nend\nb\nerror\nend\nc\nerror\nend\n"; string(got) != want {
		t.Errorf("%q, %v; want %q", got, err, want)
	}
}

func TestDependenciesAndLogsAsScriptsWriteThem(t *testing.T) {
	s := sizedTasks{t, harness.Start(t, 1, harness.Options{Args: []string{"--weaker-sandbox"}}).Peer(1)}
	done := strings.Fields(s.run("run", "--detach", "--", "true"))[0]
	s.await(done, "done", "")
	running := s.sleeper()
	for _, flag := range []string{"--after", "--after-batch"} {
		s.await(s.sleeper(flag, done+"\n"+running), "pending", "task "+running)
	}

	photo := s.p.Path("photo.jpg")
	for want, args := range map[string][]string{
		`--after-batch "" has an empty id`: {"--after-batch", "", "--", "true"},
		`--after "" has an empty id`:       {"--after", "", "--", "true"},
		`--after "1," has an empty id`:     {"--after", "1,", "--", "true"},
		"would append to the input":        {"--each", "--log", "{}", "--", "echo", ":::", photo},
	} {
		out, code := s.p.Ctl(append([]string{"run", "--detach"}, args...)...)
		if code != 125 || !strings.Contains(out, want) {
			t.Error(args, code, out)
		}
	}
}

// A task whose log is cut fails, although its program succeeds.
func TestLogInAFullQuota(t *testing.T) {
	s := sizedTasks{t, harness.Start(t, 1, harness.Options{Args: []string{"--weaker-sandbox"}}).Peer(1)}
	harness.Shell(t, s.p.Mount, "mkdir logs")
	s.run("quota", "set", s.p.Path("logs"), "bytes=1M")
	id := strings.Fields(s.run("run", "--detach", "--cpus", "1", "--memory", "64M", "--log", s.p.Path("logs", "l"),
		"--", "seq", "1000000"))[0]

	out, code := s.p.Ctl("task", "wait", id)
	if code != 1 || !strings.Contains(out, "is incomplete: disk quota exceeded") {
		t.Error(code, out)
	}
	if out := s.run("task", "info", id); !regexp.MustCompile(`cpus +1\nmemory +64 MiB\n`).MatchString(out) {
		t.Error(out)
	}
}

func TestLogsAndAwaitedBatchesBesideOlderPeers(t *testing.T) {
	older := harness.Releases[slices.IndexFunc(harness.Releases, func(r *harness.Release) bool {
		return r.Version == "0.8.0"
	})]
	c := harness.Start(t, 1, harness.Options{From: older.Programs(t), Args: []string{"--weaker-sandbox"}})
	s := sizedTasks{t, c.AddFrom(c.Peer(1).Token(), "")}
	for _, flags := range [][]string{
		{"--log", s.p.Path("log")}, {"--log", s.p.Path("log"), "--confidential"}, {"--after-batch", s.sleeper()},
	} {
		out, code := s.p.Ctl(slices.Concat([]string{"run", "--detach"}, flags, []string{"--", "true"})...)
		if code == 0 || !strings.Contains(out, "level 24") {
			t.Error(flags, code, out)
		}
	}
}
