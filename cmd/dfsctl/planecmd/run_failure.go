package planecmd

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/sched/control"
)

// failedTask is a failed task with the end of its output.
type failedTask struct {
	control.TaskInfo
	lastOutput string
}

// explainFailure prints the likely reasons why a task has failed although its command works in the caller's shell.
func (x *SubcommandFactory) explainFailure(c *cobra.Command, req *control.TaskAsk, t *failedTask) {
	messages := t.lastOutput + "\n" + t.Error
	printNote(c, x.sandboxNote(req, t.Peer, messages))
	if !startsPython(req) && missingModule.MatchString(messages) { // otherwise the note came before the start
		printNote(c, x.unusedVenvNote(req))
	}
	if slices.ContainsFunc(req.Command, isSeparator) {
		printNote(c, "the program got ::: as an argument; for a task for each input, use dfsctl run --each")
	}
	if os.Getuid() == 0 && strings.Contains(t.Error, "working directory") &&
		strings.Contains(t.Error, "permission denied") {
		printNote(c, "root's tasks cannot enter the private folders of others; "+
			"dfsd config set task-group GROUP lets people run tasks as themselves, without sudo")
	}
}

var (
	notFoundMessage = regexp.MustCompile(
		`(?i)no such file|not found|(cannot|can't) (open|find)|does not exist|that tasks can see`)
	absolutePath   = regexp.MustCompile(`(?:^|\s)(/[^\s:,'"]+)`)
	missingProgram = regexp.MustCompile(`(\S+): (?:command )?not found|there is no program (\S+)|env: ‘(.+)’`)
	missingModule  = regexp.MustCompile(`No module named '(\w+)'`)
	systemPath     = regexp.MustCompile(`^/(usr|s?bin|lib\w*|proc|dev)(/|$)`)
)

// sandboxNote returns a note if the sandbox is the likely reason for a task's messages.
func (x *SubcommandFactory) sandboxNote(req *control.TaskAsk, peer, messages string) string {
	if req.NoSandbox {
		return ""
	}

	note := cmp.Or(x.hiddenFileNote(req, peer, messages), refusedSocketNote(req, messages))
	cannotLeave := runtime.GOOS != "linux" || trustsCache(req) || isModule(req.Program) || req.Runtime == "starlark"
	if note == "" || cannotLeave {
		return note
	}
	return note + "; or use --no-sandbox, on machines that allow it"
}

// missingFileNames returns the names that a program's messages may call missing.
func missingFileNames(messages string) (names []string) {
	for line := range strings.Lines(messages) {
		if m := missingModule.FindStringSubmatch(line); m != nil {
			names = append(names, m[1]+".py", m[1])
		}

		if !notFoundMessage.MatchString(line) {
			continue
		}
		if m := missingProgram.FindStringSubmatch(line); m != nil {
			if file, err := exec.LookPath(cmp.Or(m[1:]...)); err == nil {
				names = append(names, file)
			}
		}

		if strings.Count(line, ": ") > 1 { // it begins with the name of the program that complains
			_, line, _ = strings.Cut(line, ": ")
		}
		for _, part := range strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(`:'"‘’`, r) }) {
			names = append(names, strings.TrimPrefix(strings.TrimSpace(part), "cannot open "))
		}
		for _, m := range absolutePath.FindAllStringSubmatch(line, -1) {
			names = append(names, m[1])
		}
	}
	return names
}

// hiddenFileNote returns a note if a task has missed a file that the caller has, and that the sandbox hides.
func (x *SubcommandFactory) hiddenFileNote(req *control.TaskAsk, peer, messages string) string {
	mounts, _ := x.Mounts() // after an error, nothing is on the drive
	for _, name := range missingFileNames(messages) {
		file, err := filepath.EvalSymlinks(name)
		if err != nil || name == "" || name == "." || systemPath.MatchString(file) {
			continue
		}
		notePrefix := "the task cannot see " + cli.ShellQuote(name)
		switch onDrive := x.isOnDrive(file); {
		case onDrive && trustsCache(req) && len(req.Inputs) == 0:
			return notePrefix + ", because --cached shows the drive only with --input"
		case onDrive:
			if note := x.otherNameNote(name); note != "" {
				return note
			}
		case len(mounts) == 0 && (!filepath.IsAbs(name) || strings.HasPrefix(file, "/tmp/")):
			return notePrefix + ", because it sees only the drive, which is not mounted here; " +
				"dfsctl run -i sends a file as standard input"
		case !filepath.IsAbs(name) && !x.isOnDrive("."):
			return notePrefix + ", because this directory is not on the drive; " +
				"copy the files there, and start it from there"
		case strings.HasPrefix(file, "/tmp/"):
			return notePrefix + ", because it has its own /tmp; copy it to the drive"
		default:
			return notePrefix + "; copy it to the drive, or on " + cli.Printable(peer) +
				", dfsd config set task-paths DIR shows more, except to root's tasks"
		}
	}
	return ""
}

func refusedSocketNote(req *control.TaskAsk, messages string) string {
	messages = strings.ToLower(messages)
	if !req.Network || !strings.Contains(messages, "permission denied") || !strings.Contains(messages, "socket") {
		return ""
	}
	return "with --network, the sandbox refuses unix sockets with abstract names, or outside the task's own /tmp"
}
