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

	output := func(program string, args ...string) string {
		c := exec.Command(program, args...)
		c.Dir = t.TempDir()
		c.Env = []string{"HOME=" + c.Dir, "PATH=" + os.Getenv("PATH")}
		out, err := c.Output()
		if err != nil {
			t.Fatal(c, err)
		}
		return string(out)
	}
	words := func(lines string) string { return output("bash", "-c", `show() { printf '<%s>' "$@"; echo; };`+lines) }

	inputs := []string{":::", "a.jpg", "a.jpg", "d/e f.tar.gz", "/top", "d.e/plain", "../up.", "it's $x *.ü",
		"{#}{}.x", "two\nlines.txt", "./a.b", "photos/album/", "a/", "a.b//c//", "/", "/top/", "a/../b"}
	for _, command := range []string{
		"show", "show {#}", "show {1.}", "show {} trip-{#}.jpg {.} {/} {//} {/.} {#}{#}{} {{#}} {x}",
		"show {1.}.o {1/} {1//} {1/.} {-1.} {-1/.}",
	} {
		args := append(strings.Fields(command), inputs...)
		want := words(output("parallel", append([]string{"--dry-run", "--keep-order", "--null"}, args...)...))
		code, out, errs := s.runCtl(slices.Concat(dryRunArgs, []string{"--"}, args)...)
		if got := words(out); code != 0 || errs != "" || got != want {
			t.Errorf("%s: exit code %d, %s\n%swant\n%s", command, code, errs, got, want)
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
			_, out, errs := s.runCtl(append(dryRunArgs, "--", "echo", form, form, ":::", "a")...)
			if out != "echo '"+form+"' '"+form+"' a\n" || strings.Count(errs, "warning:") != warnings {
				t.Errorf("%s: %s%s", form, out, errs)
			}
		}
	}
}

func TestDryRunUsesGivenNumbersAndSubmitsNothing(t *testing.T) {
	s := newSidecar(t)
	program := writeScript(t, "print(1)")
	rest := []string{program, "--", "{#}", ":::", "a", "b", "c"}
	_, out, errs := s.runCtl(slices.Concat(dryRunArgs, []string{"--json", "--detach", "--numbers", "0,7-8"}, rest)...)
	if !strings.Contains(out, `{"input":"c","number":8,"command":["`+program+`","8"]}`) {
		t.Error(out, errs)
	}

	for _, bad := range []string{"1-2", "1-4", "1,2,2", "3-1", "-1-1", "1-", "x", "0-9223372036854775807", "@none"} {
		s.expectExitCode(runFailed, slices.Concat(dryRunArgs, []string{"--numbers=" + bad}, rest)...)
	}
	s.expectExitCode(runFailed, "run", "--dry-run", program)

	if _, out, _ := s.runCtl("task", "list"); !strings.Contains(out, "0 tasks") {
		t.Error(out)
	}
	if _, out, _ := s.runCtl("task", "history"); strings.Contains(out, "program.py") {
		t.Error(out)
	}
}
