package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"dfs/net/fault"
)

// explainArgErrors makes c and all commands below it say which argument is missing, or one too many.
func explainArgErrors(c *cobra.Command) {
	if check := c.Args; check != nil {
		c.Args = func(c *cobra.Command, args []string) error {
			err := check(c, args)
			if err == nil || fault.NextStep(err) != "" { // the command's own check knows more
				return err
			}
			if problem := describeArgProblem(c.Use, args); problem != "" {
				err = fault.New(SubcommandPath(c), fault.Invalid, "%s", problem)
			}
			next := strings.TrimSuffix(c.UseLine(), " [flags]")
			if next == c.CommandPath() { // the command takes no arguments
				next += " --help"
			}
			return Hint(AsUsage(err), "%s", next)
		}
	}
	for _, sub := range c.Commands() {
		explainArgErrors(sub)
	}
}

// SubcommandPath returns the path of c without the program's name, which PrintError adds to each error.
func SubcommandPath(c *cobra.Command) string {
	_, path, _ := strings.Cut(c.CommandPath(), " ")
	return path
}

// describeArgProblem compares args with a usage line such as "set PATH LAYOUT" or "list [PATH]". It returns "" for
// usage lines that offer a choice.
func describeArgProblem(use string, args []string) string {
	words := strings.Fields(use)[1:]
	if slices.Contains(words, "|") {
		return ""
	}
	variadic := false
	for i, w := range words {
		variadic = variadic || strings.HasSuffix(w, "...")
		if i >= len(args) && !strings.HasPrefix(w, "[") {
			return w + " is missing"
		}
	}
	if len(args) <= len(words) || variadic {
		return ""
	}
	return "unexpected argument " + Printable(args[len(words)])
}

// programCommands lists the first words of the two programs that people type, because they mix them up.
var programCommands = map[string][]string{
	"dfsd": {"up", "join", "lock", "leave", "salvage", "stop", "reload", "config", "service", "dev", "doctor",
		"setup"},
	"dfsctl": {"where", "stat", "layout", "lock", "lsof", "fsck", "du", "watch", "status", "wait", "events", "explain",
		"peer", "disk", "token", "snapshot", "trash", "pin", "sync", "serve", "activity", "people", "file",
		"versions", "restore", "session", "repair", "rebalance", "scrub", "cluster", "dashboard", "top", "bundle",
		"run", "task", "sched", "quota", "shared", "plane", "kv", "queue", "sem", "bank", "deadlock", "proc", "mem",
		"sim", "lab", "backup"},
}

// programOf returns the program that has a command, or "".
func programOf(command string) string {
	for program, words := range programCommands {
		if slices.Contains(words, command) {
			return program
		}
	}
	return ""
}

// UnlistedCommands returns the commands of root that the other program would not recommend.
func UnlistedCommands(root *cobra.Command) (missing []string) {
	for _, c := range root.Commands() {
		if c.IsAvailableCommand() && c.Name() != "version" && !slices.Contains(programCommands[root.Name()], c.Name()) {
			missing = append(missing, c.Name())
		}
	}
	return missing
}

// subcommandNames lists the commands below c, for people.
func subcommandNames(c *cobra.Command) string {
	var names []string
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() && sub.Name() != "help" && sub.Name() != "completion" {
			names = append(names, sub.Name())
		}
	}
	return strings.Join(names, ", ")
}

// AddSection adds commands to c that stand together in its help, below a title.
func AddSection(c *cobra.Command, title string, subs ...*cobra.Command) {
	c.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, sub := range subs {
		sub.GroupID = title
	}
	c.AddCommand(subs...)
}
