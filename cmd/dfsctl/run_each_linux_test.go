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
	var commands [][]string
	for _, command := range []string{
		"show", "show {#}", "show {1.}", "show {} trip-{#}.jpg {.} {/} {//} {/.} {#}{#}{} {{#}} {x}",
		"show {1.}.o {1/} {1//} {1/.} {-1.} {-1/.} {1} {-1}",
	} {
		commands = append(commands, append(strings.Fields(command), inputs...))
	}

	list := writeScript(t, "x.1\x00d/y z.2\x00")
	for _, command := range []string{"show", "show {2}", "show {} {.} {/} {#}", "show {2/.}-{1}.{#} {-1} {-2//} {1.}"} {
		commands = append(commands, slices.Concat(strings.Fields(command), inputs[:9], []string{":::", "{1}", "e/f.g"}))
		for _, lists := range []string{
			"::: a b c ::: 1 2 ::: p.q r", "::: a b :::+ 1 2 ::: x y z", "::: x y z ::: a b :::+ 1 2 :::+ 3 4",
			":::: LIST LIST", "::: a b ::::+ LIST :::: LIST",
		} {
			commands = append(commands, strings.Fields(command+" "+strings.ReplaceAll(lists, "LIST", list)))
		}
	}

	for _, args := range commands {
		want := splitWords(outputOf("parallel", append([]string{"--dry-run", "--keep-order", "--null"}, args...)...))
		code, out, stderr := s.runCtl(slices.Concat(dryRunArgs, []string{"--"}, args)...)
		if got := splitWords(out); code != 0 || stderr != "" || got != want {
			t.Errorf("%q: exit code %d, %s\n%swant\n%s", args, code, stderr, got, want)
		}
	}
}

func TestEachKeepsUnsupportedPlaceholdersAsText(t *testing.T) {
	s := newSidecar(t)
	for warnings, forms := range [][]string{
		{"${#}", "${1}", "${1/.}", "${1#}", "{print $1}", "a{1,2}", "50%>", "<b>"},
		{"{-2}", "[a-z]{2}", "{2.}", "{%}", "{0#}", "{..}", "{= s/a/b/ =}", ">", ">>", "2>&1", "<", "|", "&&", ";",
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

func TestGridRefusesAllInputsInOneName(t *testing.T) {
	s := newSidecar(t)
	for command, want := range map[string]string{
		"-- echo out/{}.txt":   "the number of its list",
		"--out {.} -- echo":    "the number of its list",
		"--log {2} -- echo":    "would append to the input",
		"-- sh -c cat<{2}":     "a part of its script",
		"--max-args 2 -- echo": "one list",
	} {
		code, _, stderr := s.runCtl(slices.Concat(dryRunArgs, strings.Fields(command+" ::: a ::: b"))...)
		if code != runFailed || !strings.Contains(stderr, want) {
			t.Errorf("%s: exit code %d, %s", command, code, stderr)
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
