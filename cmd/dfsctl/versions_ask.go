package main

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/human"
	"dfs/net/fault"
)

// offeredVersions is the number of versions that fit on the screen with the question.
const offeredVersions = 15

var versionID = regexp.MustCompile(`^(@\d{1,8}|\w+\.\w+)$`)

// askForVersion lets the user choose a version of a present file.
func (r restoreRun) askForVersion() error {
	doc, err := r.client.Versions(r.c.Context(), r.ask)
	if err != nil {
		return err
	}

	all := doc.Versions
	doc.Versions = all[:min(len(all), offeredVersions)]
	if err := r.show(func(w io.Writer) { fileVersionsText(w, r.drivePath, doc) }); err != nil {
		return err
	}
	if len(all) == 0 {
		return cli.Hint(fault.New("restore", fault.NotExist, "there is no earlier version"), "%s", r.backupAdvice())
	}

	answer, err := r.question("Restore which version? [y for the newest, an ID, or a time]",
		r.retyped("--id "+all[0].ID))
	if err != nil {
		return err
	}
	if isYes(answer) {
		r.ask.ID = all[0].ID
	} else if versionID.MatchString(answer) {
		r.ask.ID = answer
	} else {
		r.ask.At, err = parseRestoreTime(answer)
		if err != nil {
			return err
		}
	}
	return r.run()
}

// askForTime lets the user choose the time for a present folder. The number of a removal sets back no saves.
func (r restoreRun) askForTime(s admin.Sources) error {
	if err := r.show(func(w io.Writer) { r.changesText(w, s) }); err != nil {
		return err
	}
	before := func(c admin.FolderChange) time.Time { return c.Began.Add(-time.Nanosecond) }
	question := "Go back to before which change? [its number, or any time]"
	var next string
	switch {
	case len(s.Changes) == 0:
		question = "Go back to which time?"
		next = r.retyped(`--at "10 minutes ago"`)
	case s.Changes[0].Removal && r.ask.To == "":
		next = r.trashRestoreCommand()
	default:
		next = r.retyped("--at " + exactly(before(s.Changes[0])))
	}

	answer, err := r.question(question, next)
	if err != nil {
		return err
	}

	typed, err := parseRestoreTime(answer)
	r.ask.At = typed
	for i, c := range s.Changes { // the end of the second in the table would be too late
		chosen := answer == strconv.Itoa(i+1)
		if chosen || localTime(typed) == localTime(c.Began) {
			r.ask.At = before(c)
			err = nil
		}
		if chosen {
			r.ask.OnlyMissing = c.Removal && r.ask.To == ""
			break
		}
	}
	if err != nil {
		return err
	}
	return r.run()
}

func (r restoreRun) changesText(w io.Writer, s admin.Sources) {
	if len(s.Changes) == 0 {
		fmt.Fprintf(w, "the trash shows no replaced or removed files in %s\n", r.shown(r.ask.Path))
	} else {
		fmt.Fprintf(w, "the last changes in %s\nNUMBER\tBEGAN\tCHANGE\tFOR EXAMPLE\n", r.shown(r.ask.Path))
	}

	joined := 0
	for i, c := range s.Changes {
		what := "replaced"
		if c.Removal {
			what = "removed"
		}
		if c.Joined > 0 {
			what += fmt.Sprintf(" in a run of %d changes", 1+c.Joined)
			joined += c.Joined
		}
		fmt.Fprintf(w, "%d\t%s\t%d %s\t%s\n", i+1, localTime(c.Began), c.Count, what, r.shown(c.Example))
	}

	if joined > 0 {
		fmt.Fprintf(w, "the list is cut by %s: it offers only the beginning of each run, but any time is an answer\n",
			cli.Count(joined, "row"))
	}
	if slices.ContainsFunc(s.Changes, func(c admin.FolderChange) bool { return c.Removal }) && r.ask.To == "" {
		fmt.Fprintln(w, "a removal's number brings back only missing files; other answers also undo later saves")
	}
	if s.Snapshot != nil {
		fmt.Fprintf(w, "its newest snapshot is %s, of %s\n", cli.Printable(s.Snapshot.Snapshot), localTime(s.Taken))
	}
}

// exactly writes a time for --at.
func exactly(t time.Time) string { return t.Local().Format(time.RFC3339Nano) }

// show prints the choices, which only people get.
func (r restoreRun) show(text func(io.Writer)) error {
	if r.x.json {
		return nil
	}
	return r.x.answer(r.c, nil, text)
}

// retyped returns the user's command with a further flag.
func (r restoreRun) retyped(flag string) string {
	return cli.Retyped(r.c, r.c.CommandPath(), r.local(r.ask.Path)) + " " + flag
}

// trashRestoreCommand returns the command that undoes the last removal in the folder.
func (r restoreRun) trashRestoreCommand() string {
	return "dfsctl trash restore " + cli.Quoted(r.local(r.ask.Path))
}

// question returns the user's answer, unless that is no. next is a command for scripts.
func (r restoreRun) question(text, next string) (string, error) {
	ask := restoreQuestions(r.c)
	if ask == nil || r.x.json {
		return "", cli.Hint(cli.AsUsage(fault.New("restore", fault.Invalid,
			"%s exists, so use a terminal, or give either --at or --id", r.shown(r.ask.Path))), "%s", next)
	}
	answer, _ := ask(r.c.Context(), text) // no answer means no
	if answer == "" || human.Word(answer) == "n" || human.IsOff(answer) {
		return "", cli.Hint(fault.New("restore", fault.Refused, "nothing has changed"), "%s", next)
	}
	return answer, nil
}
