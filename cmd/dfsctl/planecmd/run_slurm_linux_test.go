package planecmd

import (
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"dfs/sched/control"
)

// buildJobScript builds the request of "dfsctl run FLAGS job.sh" in the current directory.
func buildJobScript(t *testing.T, factory *SubcommandFactory, script string, args ...string) (control.TaskAsk, error) {
	t.Helper()
	if err := os.WriteFile("job.sh", []byte("#!/bin/sh\n"+script+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	cmd := &cobra.Command{}
	cmd.SetContext(t.Context())
	cmd.SetErr(io.Discard)
	flags := &taskFlags{}
	flags.register(cmd)
	if err := cmd.ParseFlags(args); err != nil {
		t.Fatal(err)
	}

	draft, err := flags.draft(cmd, []string{"job.sh"})
	if err != nil {
		t.Fatal(err)
	}
	err = factory.newRequestBuilder(cmd, true).build(draft)
	return draft.req, err
}

func TestFlagsOverruleSbatchLines(t *testing.T) {
	factory, home := newLinkedDrive(t)
	t.Chdir(home + "/mnt/a")
	const script = "#SBATCH -t 1:30:00 --no-requeue -w host-a -d afterok:7 -c 4 --mem-per-cpu=1G -o out -e err"

	lines, linesErr := buildJobScript(t, factory, script)
	flags, flagsErr := buildJobScript(t, factory, script, "--timeout=0", "--at-most-once=false", "--peer=host-b",
		"--after=8", "--cpus=2", "--log=log")

	if linesErr != nil || lines.Timeout != 90*time.Minute || !lines.Once || lines.Peer != "host-a" ||
		len(lines.AfterBatch) != 1 || lines.Memory != 4<<30 || lines.Log != "/a/out" || lines.ErrorLog != "/a/err" {
		t.Errorf("without flags: %+v, %v", lines, linesErr)
	}
	if flagsErr != nil || flags.Timeout != control.Unlimited || flags.Once || flags.Peer != "host-b" ||
		len(flags.AfterBatch) != 0 || flags.Memory != 2<<30 || flags.Log != "/a/log" || flags.ErrorLog != "" ||
		flags.LogMode.EmptyLog {
		t.Errorf("with flags: %+v, %v", flags, flagsErr)
	}
}

func TestSbatchPathsPassTheChecksOfFlags(t *testing.T) {
	factory, home := newLinkedDrive(t)

	for _, c := range []struct{ dir, script, want string }{
		{"/mnt/a", "#SBATCH -o " + home + "/%j.out", "not on a drive"},
		{"/mnt/a", "#SBATCH -e ../../err", "not on a drive"},
		{"/mnt/a", "#SBATCH -o %j/../../out", "behind a symbol"},
		{"/mnt/a", "#SBATCH -o .", "not a regular file"},
		{"/mnt/a", "#SBATCH -o %x", "replace the script"},
		{"/mnt/a", "#SBATCH -D " + home, "not on a drive"},
		{"/mnt/a", "#SBATCH -D missing", "missing"},
		{"/mnt/a", "#SBATCH -D f", "no directory"},
		{"", "#SBATCH -o %j.out", "not on a drive"},
	} {
		t.Chdir(home + c.dir)

		_, err := buildJobScript(t, factory, c.script)

		if err == nil || !strings.Contains(err.Error(), "line 2") || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want line 2 and %q", c.script, err, c.want)
		}
	}
}

func TestSbatchOutputFollowsLinksAndQuotesDirectories(t *testing.T) {
	factory, home := newLinkedDrive(t)
	if err := os.Mkdir(home+"/mnt/5%a", 0o700); err != nil {
		t.Fatal(err)
	}
	t.Chdir(home + "/mnt/5%a")

	req, err := buildJobScript(t, factory, "#SBATCH -o %A/%a.out -e "+home+"/drive/a/%j.err")

	if err != nil || req.Log != "/5%%a/%A/%a.out" || req.ErrorLog != "/a/%j.err" {
		t.Errorf("got %q and %q, %v", req.Log, req.ErrorLog, err)
	}
}
