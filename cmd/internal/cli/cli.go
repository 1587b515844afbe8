// Package cli has the common parts of the three programs: commands, their manual, results, errors and exit codes.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
)

// Exit codes.
const (
	OK       = 0
	Failed   = 1
	Usage    = 2
	NotFound = 3
	Refused  = 4
	TimedOut = 5
	Degraded = 6
	Conflict = 7
)

// exitCodes maps kinds of errors to exit codes. All other kinds are Failed.
var exitCodes = map[fault.Kind]int{
	fault.Invalid:    Usage,
	fault.NotExist:   NotFound,
	fault.Permission: Refused,
	fault.Refused:    Refused,
	fault.ReadOnly:   Refused,
	fault.Quota:      Refused,
	fault.Timeout:    TimedOut,
	fault.Conflict:   Conflict,
	fault.Exist:      Conflict,
	fault.Busy:       Conflict,
	fault.Stale:      Conflict,
	fault.NotEmpty:   Conflict,

	// The named object has the wrong type, or the name is impossible.
	fault.NotDir:      Usage,
	fault.IsDir:       Usage,
	fault.NameTooLong: Usage,
}

// SilentExitCode is an error that is only an exit code, because its message was already printed.
type SilentExitCode int

func (e SilentExitCode) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// WithExitCode gives err its own exit code, whatever its kind. WithExitCode of nil is nil.
func WithExitCode(err error, code int) error {
	if err == nil {
		return nil
	}
	return &errorWithExitCode{err, code}
}

type errorWithExitCode struct {
	error
	code int
}

func (c *errorWithExitCode) Unwrap() error { return c.error }

// ExitCode returns the exit code of err.
func ExitCode(err error) int {
	var exit SilentExitCode
	var coded *errorWithExitCode
	switch {
	case err == nil:
		return OK
	case errors.As(err, &coded):
		return coded.code
	case errors.As(err, &exit):
		return int(exit)
	}
	if code, ok := exitCodes[fault.KindOf(err)]; ok {
		return code
	}
	return Failed
}

// Hint adds a next step to an error: a command to try. Hint of nil is nil.
func Hint(err error, format string, args ...any) error { return fault.Advise(err, format, args...) }

// PrintError prints err for people, first the cause and last one next step. It prints nothing for a SilentExitCode.
// args are the user's arguments, which err may repeat.
func PrintError(w io.Writer, program string, err error, args ...string) {
	var exit SilentExitCode
	if err == nil || errors.As(err, &exit) {
		return
	}
	cause := strings.TrimPrefix(fault.Text(err), program+": ") // errors of the program itself begin with this word
	next := fault.NextStep(err)
	if next == "" {
		next = defaultNextStep(program, err)
	}
	fmt.Fprintf(w, "%s: %s\nnext: %s\n", program, PrintableText(quoteMultilineNames(cause, args)),
		PrintableText(quoteMultilineNames(next, args)))
}

// defaultNextStep returns a next step for errors without one.
func defaultNextStep(program string, err error) string {
	switch fault.KindOf(err) {
	case fault.Invalid:
		return program + " --help"
	case fault.NotExist, fault.NotDir, fault.IsDir, fault.NameTooLong:
		return "check the name"
	case fault.CutOff, fault.Unreachable, fault.NotLeader:
		return "dfsctl status"
	case fault.Timeout:
		return "dfsctl status, then try again"
	case fault.Corrupt, fault.Damaged:
		if program == "dfsd" {
			return "restore the file from a backup, then dfsd up; or save the files with dfsd salvage DATA --to DIR"
		}
		return "dfsctl where PATH"
	case fault.NoSpace:
		if program == "dfsd" {
			return "free some space on that disk, then try again"
		}
		return "dfsctl peer list"
	case fault.ReadOnly:
		if program == "dfsd" {
			return "look for errors of the disk (dmesg), then dfsd up; or join again with another data directory"
		}
	}
	return lastResortCommand
}

// Main runs root and returns the exit code. Errors that cobra finds (unknown command, unknown flag) are usage errors.
func Main(ctx context.Context, root *cobra.Command, stderr io.Writer) int {
	root.SilenceErrors = true
	root.SilenceUsage = true
	root.Version = Version // cobra adds --version
	root.SetVersionTemplate(versionLine(root.Name()))
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		if args := c.Flags().Args(); len(args) > 0 && c.HasAvailableSubCommands() { // the flag is that command's
			return unknownCommandError(c, args[0])
		}
		return Hint(AsUsage(err), "%s --help", c.CommandPath())
	})

	root.AddCommand(manualCommand())
	installHelp(root)
	explainArgErrors(root)
	human.ApplyDefaultSyntaxes(root)

	started := false
	trackStart(root, &started)
	executedCmd, err := root.ExecuteContextC(ctx)
	if err != nil && !started && fault.KindOf(err) == fault.Other {
		var exit SilentExitCode
		if !errors.As(err, &exit) {
			err = Hint(AsUsage(err), "%s --help", executedCmd.CommandPath())
		}
	}

	if fault.KindOf(err) == fault.Invalid && fault.NextStep(err) == "" {
		if executedCmd.Hidden { // people do not call it
			executedCmd = root
		}
		err = Hint(err, "%s --help", executedCmd.CommandPath())
	}

	if ctx.Err() != nil && fault.KindOf(err) == fault.Canceled && fault.NextStep(err) == "" {
		err = Hint(err, "see whether it was done before the interruption, and if not try again")
	}

	PrintError(stderr, root.Name(), avoidCircularHint(executedCmd, err), executedCmd.Flags().Args()...)
	return ExitCode(err)
}

// avoidCircularHint replaces the next step of err if that step is the command that has just failed.
func avoidCircularHint(executedCmd *cobra.Command, err error) error {
	if err == nil {
		return nil
	}
	next := fault.NextStep(err)
	if next == "" {
		next = defaultNextStep(executedCmd.Root().Name(), err)
	}
	command, _, _ := strings.Cut(strings.NewReplacer(";", ",", ":", ",").Replace(next), ",")
	if command != executedCmd.CommandPath() {
		return err
	}
	if command == lastResortCommand {
		return Hint(err, "see the log of dfsd up")
	}
	return Hint(err, "%s", lastResortCommand)
}

// lastResortCommand is the command that finds out what is wrong. It advises only repairs, so following its advice never
// leads back to it.
const lastResortCommand = "dfsd doctor"

// AsUsage turns err into a usage error with the same text.
func AsUsage(err error) error { return &usageError{err} }

type usageError struct{ error }

func (u *usageError) Is(target error) bool { return target == fault.Invalid }

func (u *usageError) Unwrap() error { return fault.Invalid }

// trackStart records when a command's own code begins. Earlier failures are usage errors.
func trackStart(c *cobra.Command, started *bool) {
	if run := c.RunE; run != nil {
		c.RunE = func(cmd *cobra.Command, args []string) error {
			*started = true
			return run(cmd, args)
		}
	}
	for _, sub := range c.Commands() {
		trackStart(sub, started)
	}
}

// aliases has the other word under which each Group accepts a subcommand.
var aliases = map[string]string{"list": "ls", "remove": "delete"}

// groupAnnotation marks the commands of Group, which do nothing without a subcommand.
const groupAnnotation = "group"

// Group makes c a command with subcommands only. Any other argument is a usage error.
func Group(c *cobra.Command, subs ...*cobra.Command) *cobra.Command {
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			err := fault.New(c.Name(), fault.Invalid, "a command is missing: %s", subcommandNames(c))
			return Hint(err, "%s --help", c.CommandPath())
		}
		return unknownCommandError(c, args[0], args[1:]...)
	}
	c.Args = cobra.ArbitraryArgs
	if c.Annotations == nil {
		c.Annotations = map[string]string{}
	}
	c.Annotations[groupAnnotation] = "true"
	for _, sub := range subs {
		if alias, ok := aliases[sub.Name()]; ok {
			sub.Aliases = append(sub.Aliases, alias)
		}
	}
	c.AddCommand(subs...)
	return c
}

// GroupWithOverview is Group for a program with too many commands to name them all. Without arguments it shows
// overview, which has a line for each of the usual commands.
func GroupWithOverview(c *cobra.Command, overview string) *cobra.Command {
	rejectWord := Group(c).RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) > 0 {
			return rejectWord(c, args)
		}
		err := errors.New("a command is missing. Most people need these:\n\n" + overview + "\n")
		return Hint(AsUsage(err), "%s --help lists all commands", c.CommandPath())
	}
	return c
}
