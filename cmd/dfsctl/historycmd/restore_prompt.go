package historycmd

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
)

// offeredVersionsMax is the number of versions that fit on the screen with the question.
const offeredVersionsMax = 15

var versionIDPattern = regexp.MustCompile(`^(@\d{1,8}|\w+\.\w+)$`)

// promptForVersion lets the user choose a version of a present file.
func (r versionRestoreCommand) promptForVersion() error {
	doc, err := r.Client.Versions(r.cmd.Context(), r.req)
	if err != nil {
		return err
	}

	versions := doc.Versions
	doc.Versions = versions[:min(len(versions), offeredVersionsMax)]
	if err := r.printChoices(func(w io.Writer) { printFileVersions(w, r.DrivePath, doc) }); err != nil {
		return err
	}
	if len(versions) == 0 {
		return cli.Hint(fault.New("restore", fault.NotExist, "there is no earlier version"), "%s", r.backupAdvice())
	}

	answer, err := r.prompt("Restore which version? [y for the newest, an ID, or a time]",
		r.commandWithFlag("--id "+versions[0].ID))
	if err != nil {
		return err
	}
	if isYes(answer) {
		r.req.ID = versions[0].ID
	} else if versionIDPattern.MatchString(answer) {
		r.req.ID = answer
	} else {
		r.req.At, err = parseRestoreTime(answer)
		if err != nil {
			return err
		}
	}
	return r.run()
}

// promptForTime lets the user choose the time for a present folder. The number of a removal sets back no saves.
func (r versionRestoreCommand) promptForTime(sources admin.Sources) error {
	if err := r.printChoices(func(w io.Writer) { r.printChanges(w, sources) }); err != nil {
		return err
	}
	timeBefore := func(c admin.FolderChange) time.Time { return c.Began.Add(-time.Nanosecond) }
	question := "Go back to before which change? [its number, or any time]"
	var scriptCommand string
	switch {
	case len(sources.Changes) == 0:
		question = "Go back to which time?"
		scriptCommand = r.commandWithFlag(`--at "10 minutes ago"`)
	case sources.Changes[0].Removal && r.req.To == "":
		scriptCommand = r.trashRestoreCommand()
	default:
		scriptCommand = r.commandWithFlag("--at " + formatExactTime(timeBefore(sources.Changes[0])))
	}

	answer, err := r.prompt(question, scriptCommand)
	if err != nil {
		return err
	}

	typedTime, err := parseRestoreTime(answer)
	r.req.At = typedTime
	for i, c := range sources.Changes { // the end of the second in the table would be too late
		chosen := answer == strconv.Itoa(i+1)
		if chosen || formatLocalTime(typedTime) == formatLocalTime(c.Began) {
			r.req.At = timeBefore(c)
			err = nil
		}
		if chosen {
			r.req.OnlyMissing = c.Removal && r.req.To == ""
			break
		}
	}
	if err != nil {
		return err
	}
	return r.run()
}

func (r versionRestoreCommand) printChanges(w io.Writer, sources admin.Sources) {
	if len(sources.Changes) == 0 {
		fmt.Fprintf(w, "the trash shows no replaced or removed files in %s\n", r.DisplayPath(r.req.Path))
	} else {
		fmt.Fprintf(w, "the last changes in %s\nNUMBER\tBEGAN\tCHANGE\tBY\tFOR EXAMPLE\n", r.DisplayPath(r.req.Path))
	}

	joinedChanges := 0
	for i, c := range sources.Changes {
		what := "replaced"
		if c.Removal {
			what = "removed"
		}
		if c.Joined > 0 {
			what += fmt.Sprintf(" in a run of %d changes", 1+c.Joined)
			joinedChanges += c.Joined
		}
		fmt.Fprintf(w, "%d\t%s\t%d %s\t%s\t%s\n", i+1, formatLocalTime(c.Began), c.Count, what, formatRemovers(c),
			r.DisplayPath(c.Example))
	}

	if joinedChanges > 0 {
		fmt.Fprintf(w,
			"the list is shortened by %s: it shows only the start of each run of changes, but accepts any time\n",
			cli.Count(joinedChanges, "row"))
	}
	if slices.ContainsFunc(sources.Changes, func(c admin.FolderChange) bool { return c.Removal }) && r.req.To == "" {
		fmt.Fprintln(w, "choosing a removal restores only missing files; other answers also undo later saves")
	}
	if sources.Snapshot != nil {
		fmt.Fprintf(w, "its newest snapshot is %s, of %s\n", cli.Printable(sources.Snapshot.Snapshot),
			formatLocalTime(sources.Taken))
	}
}

// formatRemovers names those who have made a change.
func formatRemovers(c admin.FolderChange) string {
	if len(c.By) == 0 {
		return "-"
	}

	var names []string
	for _, by := range c.By {
		names = append(names, by.String())
	}
	if c.ByMore {
		names = append(names, "and others")
	}
	return strings.Join(names, ", ")
}

// formatExactTime writes a time for --at.
func formatExactTime(t time.Time) string { return t.Local().Format(time.RFC3339Nano) }

// printChoices prints the choices, which only people get.
func (r versionRestoreCommand) printChoices(text func(io.Writer)) error {
	if cli.WantsJSON(r.cmd) {
		return nil
	}
	return cli.PrintResult(r.cmd, nil, text)
}

// commandWithFlag returns the user's command with a further flag.
func (r versionRestoreCommand) commandWithFlag(flag string) string {
	return cli.CorrectedCommand(r.cmd, r.cmd.CommandPath(), r.LocalPath(r.req.Path)) + " " + flag
}

// trashRestoreCommand returns the command that undoes the last removal in the folder.
func (r versionRestoreCommand) trashRestoreCommand() string {
	return "dfsctl trash restore " + cli.ShellQuote(r.LocalPath(r.req.Path))
}

// prompt returns the user's answer, unless that is no. scriptCommand is a command for scripts.
func (r versionRestoreCommand) prompt(text, scriptCommand string) (string, error) {
	if cli.TerminalOf(r.cmd.InOrStdin()) == nil || cli.WantsJSON(r.cmd) {
		return "", cli.Hint(cli.AsUsage(fault.New("restore", fault.Invalid,
			"%s exists, so use a terminal, or give either --at or --id", r.DisplayPath(r.req.Path))), "%s",
			scriptCommand)
	}
	answer, _ := cli.Prompt(r.cmd.Context(), r.cmd, text) // no answer means no
	if answer == "" || human.NormalizeWord(answer) == "n" || human.IsOff(answer) {
		return "", cli.Hint(fault.New("restore", fault.Refused, "nothing has changed"), "%s", scriptCommand)
	}
	return answer, nil
}
