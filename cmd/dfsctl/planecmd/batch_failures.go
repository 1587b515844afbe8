package planecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/sched/control"
	"dfs/sched/plane"
	"dfs/sched/worker"
)

const (
	namedFailuresMax = 5  // tasks with the same ending that are named as they fail
	failureGroupsMax = 10 // that a summary prints
	exampleLinesMax  = 10
	exampleLineMax   = 300 // bytes

	// A task's output can only be read from its beginning, so the summary of a large batch needs a bound.
	tailReaders  = 8
	tailsTimeout = 15 * time.Second
)

// batchFailure is a failed task of a batch.
type batchFailure struct {
	outcome   *batchTaskOutcome
	task      control.TaskInfo
	lastLines []string
	unread    bool // its output is not available
}

// failureGroup has the tasks that have failed in the same way. The first is the example.
type failureGroup struct {
	Ending    string   `json:"ending"`
	IDs       []string `json:"ids"`
	LastLines []string `json:"last_lines"`

	names  []string
	unread bool
}

// describeFailure says how a failed task has ended.
func describeFailure(t control.TaskInfo) string {
	code := fmt.Sprintf("exit code %d", exitCode(t))
	switch {
	case t.Cause != plane.Exited && t.Cause != "":
		return code + ", " + cli.Printable(t.Cause)
	case t.Signal != "":
		return code + ", " + signalText(t)
	}
	return code
}

// signalText names the signal that has killed a task. It returns "" if there was none, or if dfs has sent it.
func signalText(t control.TaskInfo) string {
	if t.Signal == "" || t.Cause != plane.Exited {
		return ""
	}
	return "killed by " + cli.Printable(t.Signal)
}

// readLastLines reads the end of the output of each failure. After a signal, it reads none.
func readLastLines(c *cobra.Command, failures []batchFailure) {
	ctx, cancel := context.WithTimeout(c.Context(), tailsTimeout)
	defer cancel()
	client, clientErr := newPlaneClient(c)

	var readers sync.WaitGroup
	for first := range tailReaders {
		readers.Go(func() {
			for i := first; i < len(failures); i += tailReaders {
				f := &failures[i]
				tail, ok := "", false
				if clientErr == nil {
					tail, ok = readTail(ctx, client, f.task)
				}
				f.unread = !ok
				f.lastLines = lastLines(tail + "\n" + f.task.Error)
			}
		})
	}
	readers.Wait()
}

// readTail returns the end of a task's standard error, or of its standard output if the former is empty. A program
// often flushes its output after its error message.
func readTail(ctx context.Context, client *control.Client, t control.TaskInfo) (tail string, ok bool) {
	var stdout, stderr []byte
	reader := client.NewOutputReader()
	for req := (control.OutputAsk{ID: t.ID, Attempt: t.Attempt, Now: true}); ; {
		doc, err := reader.Next(ctx, req)
		if err != nil || doc.Missing != "" || doc.Attempt != t.Attempt {
			return "", false
		}

		for _, p := range doc.Pieces {
			if p.Stream == worker.Stdout {
				stdout = appendToTail(stdout, p.Data)
			} else {
				stderr = appendToTail(stderr, p.Data)
			}
		}
		if doc.Task != nil || len(doc.Pieces) == 0 {
			return cmp.Or(withoutNotes(stderr), withoutNotes(stdout)), true
		}
		req.From = doc.Next
	}
}

// appendToTail appends data, and keeps the last lastOutputMax bytes.
func appendToTail(tail, data []byte) []byte {
	tail = append(tail, data[max(0, len(data)-lastOutputMax):]...)
	return tail[max(0, len(tail)-lastOutputMax):]
}

var noteLine = regexp.MustCompile(`(?m)^dfs: note: .*\n?`)

// withoutNotes drops the notes of dfs, which the summary prints anyway.
func withoutNotes(output []byte) string {
	return strings.TrimRight(noteLine.ReplaceAllString(string(output), ""), " \t\r\n")
}

// lastLines returns the last lines of text that are not blank. A carriage return ends a line, as in a progress bar.
func lastLines(text string) []string {
	lines := strings.FieldsFunc(text, func(r rune) bool { return r == '\n' || r == '\r' })
	lines = slices.DeleteFunc(lines, func(line string) bool { return strings.TrimSpace(line) == "" })
	lines = lines[max(0, len(lines)-exampleLinesMax):]
	for i, line := range lines {
		if len(line) > exampleLineMax {
			lines[i] = strings.ToValidUTF8(line[:exampleLineMax], "") + "..."
		}
	}
	return lines
}

var (
	anyNumber = regexp.MustCompile(`0x[0-9a-fA-F]+|\d+(\.\d+)?`)
	anyWord   = regexp.MustCompile(`[\pL\pN_]+`)
)

// gist returns the last line without the parts that vary among equal failures: numbers, and the words of the input.
func (f *batchFailure) gist() string {
	if len(f.lastLines) == 0 {
		return ""
	}

	line := f.lastLines[len(f.lastLines)-1]
	inputWords := anyWord.FindAllString(string(f.outcome.Input)+" "+strings.Join(f.outcome.Inputs, " "), -1)
	line = anyWord.ReplaceAllStringFunc(line, func(word string) string {
		if slices.Contains(inputWords, word) {
			return "0"
		}
		return word
	})
	return anyNumber.ReplaceAllString(line, "0")
}

// groupFailures groups the failures with the same ending and gist. The largest group comes first.
func groupFailures(failures []batchFailure) []*failureGroup {
	type groupKey struct {
		ending, gist string
		unread       bool
	}
	groups := []*failureGroup{}
	byKey := map[groupKey]*failureGroup{}
	for _, f := range failures {
		key := groupKey{describeFailure(f.task), f.gist(), f.unread}
		group := byKey[key]
		if group == nil {
			group = &failureGroup{Ending: key.ending, LastLines: f.lastLines, unread: f.unread}
			byKey[key] = group
			groups = append(groups, group)
		}
		group.IDs = append(group.IDs, f.task.ID)
		group.names = append(group.names, f.outcome.nameInNote())
	}

	slices.SortStableFunc(groups, func(a, b *failureGroup) int { return len(b.IDs) - len(a.IDs) })
	return groups
}

func printFailureGroups(w io.Writer, groups []*failureGroup) {
	for _, g := range groups[:min(len(groups), failureGroupsMax)] {
		fmt.Fprintf(w, "%s failed with %s: %s\n", cli.Count(len(g.IDs), "task"), g.Ending, joinNames(g.names))
		if g.unread {
			fmt.Fprintf(w, "  the output was not read; try dfsctl task logs %s\n", g.IDs[0])
		}
		if len(g.LastLines) > 0 {
			fmt.Fprintf(w, "  last lines of task %s:\n", g.IDs[0])
		}
		for _, line := range g.LastLines {
			fmt.Fprintln(w, "    "+cli.PrintableText(line))
		}
	}
	if more := len(groups) - failureGroupsMax; more > 0 {
		fmt.Fprintf(w, "and %d more kinds of failure (dfsctl task wait --batch --json has all)\n", more)
	}
}
