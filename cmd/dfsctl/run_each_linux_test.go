package main

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"dfs/net/testenv"
)

var dryRunArgs = []string{"run", "--each", "--dry-run"}

// The two programs quote differently, so a shell divides their lines into words.
func TestDryRunAgreesWithGNUParallel(t *testing.T) {
	testenv.NeedAll(t, "it starts GNU parallel many times")
	if version, _ := exec.Command("parallel", "--version").Output(); !strings.HasPrefix(string(version), "GNU") {
		t.Skip("needs GNU parallel")
	}
	s := newSidecar(t)

	outputOf := func(program string, args ...string) string {
		cmd := exec.Command(program, args...)
		cmd.Dir = t.TempDir()
		cmd.Env = []string{"HOME=" + cmd.Dir, "PATH=" + os.Getenv("PATH")}
		out, err := cmd.Output()
		if err != nil {
			t.Fatal(cmd, err)
		}
		return string(out)
	}
	splitWords := func(lines string) string {
		return outputOf("bash", "-c", `show() { printf '<%s>' "$@"; echo; };`+lines)
	}

	inputs := []string{":::", "a.jpg", "a.jpg", "d/e f.tar.gz", "/top", "d.e/plain", "../up.", "it's $x *.ü",
		"{#}{}.x", "two\nlines.txt", "./a.b", "photos/album/", "a/", "a.b//c//", "/", "/top/", "a/../b"}
	for _, command := range []string{
		"show", "show {#}", "show {1.}", "show {} trip-{#}.jpg {.} {/} {//} {/.} {#}{#}{} {{#}} {x}",
		"show {1.}.o {1/} {1//} {1/.} {-1.} {-1/.}",
	} {
		args := append(strings.Fields(command), inputs...)
		want := splitWords(outputOf("parallel", append([]string{"--dry-run", "--keep-order", "--null"}, args...)...))
		code, out, stderr := s.runCtl(slices.Concat(dryRunArgs, []string{"--"}, args)...)
		if got := splitWords(out); code != 0 || stderr != "" || got != want {
			t.Errorf("%s: exit code %d, %s\n%swant\n%s", command, code, stderr, got, want)
		}
	}
}

func TestEachKeepsUnsupportedPlaceholdersAsText(t *testing.T) {
	s := newSidecar(t)
	for warnings, forms := range [][]string{
		{"${#}", "${1}", "${1/.}", "${1#}", "{print $1}", "a{1,2}", "50%>", "<b>"},
		{"{1}", "[a-z]{2}", "{2.}", "{%}", "{0#}", "{..}", "{= s/a/b/ =}", ">", ">>", "2>&1", "<", "|", "&&", ";",
			"{= s/a{1,2}/b/ =}", "{=", "{%.jpeg}.jpg", "{#IMG_}", "{/a/b}"},
	} {
		for _, form := range forms {
			_, out, stderr := s.runCtl(append(dryRunArgs, "--", "echo", form, form, ":::", "a")...)
			if out != "echo '"+form+"' '"+form+"' a\n" || strings.Count(stderr, "warning:") != warnings {
				t.Errorf("%s: %s%s", form, out, stderr)
			}
		}
	}
}

func TestDryRunUsesGivenNumbersAndSubmitsNothing(t *testing.T) {
	s := newSidecar(t)
	program := writeScript(t, "print(1)")
	trailingArgs := []string{program, "--", "{#}", ":::", "a", "b", "c"}
	_, out, stderr := s.runCtl(slices.Concat(dryRunArgs, []string{"--json", "--detach", "--numbers", "0,7-8"},
		trailingArgs)...)
	if !strings.Contains(out, `{"input":"c","number":8,"command":["`+program+`","8"]}`) {
		t.Error(out, stderr)
	}

	for _, bad := range []string{"1-2", "1-4", "1,2,2", "3-1", "-1-1", "1-", "x", "0-9223372036854775807", "@none"} {
		s.expectExitCode(runFailed, slices.Concat(dryRunArgs, []string{"--numbers=" + bad}, trailingArgs)...)
	}
	s.expectExitCode(runFailed, "run", "--dry-run", program)

	if _, out, _ := s.runCtl("task", "list"); !strings.Contains(out, "0 tasks") {
		t.Error(out)
	}
	if _, out, _ := s.runCtl("task", "history"); strings.Contains(out, "program.star") {
		t.Error(out)
	}
}
