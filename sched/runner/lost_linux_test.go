package runner

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/sched/runner/jail"
)

func TestHomeIsEmptyAndApartFromTemporaryFiles(t *testing.T) {
	const script = `mktemp >/dev/null; ls -A ~; stat -c %a ~; echo kept >~/.f; cat ~/.f; ls -A "$TMPDIR" | wc -l`
	withAndWithoutNamespaces(t, func(t *testing.T, r *Runner) {
		for range 2 {
			got, outcome := runForOutput(t, r, Job{Command: []string{"sh", "-c", script}, Trusted: true})
			if got != "700\nkept\n1\n" {
				t.Errorf("%q %+v", got, outcome)
			}
		}
	})
}

func TestPasswdEntryNamesHomeOfTask(t *testing.T) {
	r := startSandboxRunner(t)
	for _, user := range []*Identity{nil, {UID: 54321, GID: 54321}} {
		for variable, want := range map[string]string{
			"A=b":          jail.HomeDir,
			"HOME=/dfs/a":  "/dfs/a",
			"HOME=/a:b\nc": jail.HomeDir,
		} {
			got, outcome := runForOutput(t, r, Job{
				Command:            []string{"sh", "-c", "getent passwd $(id -u) | cut -d: -f6"},
				ProgramEnvironment: ProgramEnvironment{As: user, Env: []string{variable}},
			})
			if got != want+"\n" {
				t.Errorf("user %v with %q has the home %q: %+v", user, variable, got, outcome)
			}
		}
	}
}

func TestNoteNamesFilesLostWithSandbox(t *testing.T) {
	homeNote := func(files, advice string) []string {
		return []string{"files in the task's private home are lost (" + files + "); to keep them, " + advice}
	}
	workDirNote := func(files string) []string {
		return []string{"files in the task's temporary working directory are lost (" + files +
			"); to keep them, start it from a directory of the drive"}
	}
	drive := t.TempDir()
	if err := os.WriteFile(drive+"/safe", nil, 0o644); err != nil {
		t.Fatal(err)
	}

	withAndWithoutNamespaces(t, func(t *testing.T, r *Runner) {
		for _, tc := range []struct {
			script, homeFlag string
			worksOnDrive     bool
			want             []string
		}{
			{script: "mkdir -p .a empty ~/.m2 ~/empty; touch .a/b .c ~/.m2/d ~/empty/.e; mkfifo pipe"},
			{script: "mktemp; mkdir -p ~/go/pkg/mod; touch ~/go/pkg/mod/a"},
			{script: "mktemp", worksOnDrive: true},
			{script: "mkdir -p ~/go/bin; touch ~/go/bin/a", want: homeNote("~/go/bin/a", "write them to the drive")},
			{script: "mkdir -p go/pkg; touch go/pkg/a", want: workDirNote("go/pkg/a")},
			{script: "mkdir ~/r; touch ~/r/table", want: homeNote("~/r/table", "write them to the drive")},
			{
				script:       "touch ~/a; exit 1",
				homeFlag:     "--env HOME",
				worksOnDrive: true,
				want:         homeNote("~/a", "pass your home with --env HOME"),
			},
			{script: "ln -s /usr link", want: workDirNote("link")},
			{script: "touch a b c d e f g", want: workDirNote("a, b, c, d, e, and more")},
			{script: "touch " + strings.Repeat("x", 200), want: workDirNote("..." + strings.Repeat("x", 60))},
		} {
			job := Job{Command: []string{"sh", "-c", tc.script}, HomeFlag: tc.homeFlag, Trusted: true}
			job.MayLoseFiles = true
			job.Drive = &Bind{Host: drive, Inside: drive}
			if tc.worksOnDrive {
				job.Binds = []Bind{*job.Drive}
				job.Drive = nil
			}

			if outcome := runJob(t, r, job); !slices.Equal(outcome.Notes, tc.want) {
				t.Errorf("%s: %+v, want the notes %q", tc.script, outcome, tc.want)
			}
		}
	})
}

func TestProgramThatLosesFilesFails(t *testing.T) {
	withAndWithoutNamespaces(t, func(t *testing.T, r *Runner) {
		for _, tc := range []struct {
			script    string
			wantCode  int
			wantNames string // in the error; "": it does not fail for lost files
		}{
			{"echo 42 >table", 1, "(table)"},
			{"touch ~/kept", 1, "(~/kept)"},
			{"touch 'a\nb'", 1, "(a\uFFFDb)"},
			{"touch table; exit 3", 3, ""},
			{"touch table .hidden ~/.hidden; mktemp; rm table", 0, ""},
		} {
			got := runJob(t, r, Job{Command: []string{"sh", "-c", tc.script}, Trusted: true})

			if got.ExitCode != tc.wantCode || got.LostFiles != (tc.wantNames != "") {
				t.Errorf("%s: %+v, want exit code %d", tc.script, got, tc.wantCode)
			}
			for _, want := range []string{tc.wantNames, "--out", "--env HOME=/tmp"} {
				if got.LostFiles && !strings.Contains(got.Err, want) {
					t.Errorf("%s: the error %q lacks %q", tc.script, got.Err, want)
				}
			}
		}
	})
}

func TestStoppedProgramKeepsExitCodeDespiteLostFiles(t *testing.T) {
	var output syncBuffer
	p := startJob(t, startSandboxRunner(t),
		Job{Command: []string{"sh", "-c", "trap 'exit 0' TERM; touch state; echo; while sleep 1; do :; done"},
			Stdout: &output})
	waitUntil(t, "its start", func() bool { return output.String() != "" })

	p.Stop(time.Hour)

	if got := p.Wait(); got.ExitCode != 0 || got.LostFiles || !strings.Contains(strings.Join(got.Notes, ""), "state") {
		t.Errorf("%+v, want exit code 0 and a note", got)
	}
}

func TestKilledTaskNamesItsLostFiles(t *testing.T) {
	var output syncBuffer
	p := startJob(t, startSandboxRunner(t),
		Job{Command: []string{"sh", "-c", "touch ~/state; echo; sleep 3600"}, Stdout: &output})
	waitUntil(t, "its start", func() bool { return output.String() != "" })

	p.Kill()

	if outcome := p.Wait(); !strings.Contains(strings.Join(outcome.Notes, ""), "~/state") {
		t.Errorf("%+v", outcome)
	}
}
