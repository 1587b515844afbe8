package planecmd

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
	"dfs/sched/control"
)

func (x *SubcommandFactory) taskBatchCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "batch FILE",
		Short: "submit many tasks at once",
		Long: `Submit one task for each JSON object in FILE ("-" for standard input), and print their IDs.

The objects follow one another, usually one per line, or form a JSON array:
  {"file": "sq.py", "function": "main", "args": [5], "priority": 2}
  {"program": "print(6 * 7)"}
  {"command": ["echo", "hello"], "timeout": "5s", "memory": "2G"}

"file" names a local file, while "program" holds the program itself, as text or base64. Other fields, such as
"retries", "memory", "env" and "at-most-once", match the flags of "dfsctl run", except that --name is "label". A path
inside a mount means the same as in "dfsctl run". Any other "out" or "log" that starts with / is relative to the
drive's root.`,
		Args: cobra.ExactArgs(1),
	}
	wait := c.Flags().Bool("wait", false,
		"print outputs and results in FILE's order instead of IDs; exits and cancels like dfsctl run")
	maxFailuresText := c.Flags().String("max-failures", "", maxFailuresUsage)
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		var maxFailures uint64
		if c.Flags().Changed("max-failures") {
			if maxFailures, err = parseMaxFailures(*maxFailuresText); err != nil {
				return err
			}
		}

		text, err := readBatchFile(c, args[0])
		if err != nil {
			return err
		}

		builder := x.newRequestBuilder(c, !*wait)
		builder.batchFile = args[0]
		drafts, err := builder.readBatch(text)
		if err != nil {
			return err
		}

		for _, d := range drafts {
			d.req.MaxFailures = cmp.Or(d.req.MaxFailures, maxFailures)
		}

		if *wait {
			return x.runBatch(c, drafts)
		}
		return submitBatch(c, newBatch(drafts), func(w io.Writer, d control.Submitted) {
			for _, id := range d.IDs {
				fmt.Fprintln(w, id)
			}
		})
	}
	return c
}

// runBatch submits the tasks, and prints the output and the result of one after the other.
func (x *SubcommandFactory) runBatch(c *cobra.Command, drafts []*taskDraft) error {
	watchUnsentInput(c, drafts...)
	doc, err := submitUninterrupted(c, "task/batch", newBatch(drafts))
	if err != nil {
		return runError(err)
	}
	printSubmissionNotes(c, doc)

	viewer := newOutputViewer(c)
	return x.showTasks(c, doc.IDs, drafts, viewer, viewer.stream)
}

// submitBatch submits the tasks, and prints the answer.
func submitBatch(c *cobra.Command, b control.Batch, text func(io.Writer, control.Submitted)) error {
	doc, err := callPlane[control.Submitted](c, "task/batch", b)
	if err != nil {
		return err
	}
	printSubmissionNotes(c, doc)
	defer printNote(c, cli.PrintableText(doc.Unfit)) // the ids come first
	return cli.PrintResult(c, doc, func(w io.Writer) { text(w, doc) })
}

// readBatchFile returns the contents of a file, or standard input for "-".
func readBatchFile(c *cobra.Command, name string) (text []byte, err error) {
	if name == "-" {
		text, err = cli.ReadAll(c.Context(), "standard input", c.InOrStdin())
	} else {
		text, err = cli.ReadFile(c.Context(), name)
	}

	if failed, ok := errors.AsType[*os.PathError](err); ok && failed.Op == "open" {
		return nil, fault.New("task batch", fault.NotExist, "%s", name)
	}
	return text, fault.Wrap("task batch", err)
}

// readBatch builds the tasks of a batch file.
func (b *requestBuilder) readBatch(text []byte) (drafts []*taskDraft, err error) {
	text = []byte(cli.DecodeText(string(text)))
	err = forEachJSONObject(text, func(line int, object json.RawMessage) error {
		d, err := parseBatchTask(object)
		if err != nil {
			return err
		}
		d.line = line
		b.findLocalPaths(d)
		drafts = append(drafts, d)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return drafts, b.build(drafts...)
}

// findLocalPaths moves the paths of this machine from the request of a batch's task to d.paths, where the flags of run
// put them. A path that reaches a mount is always one of this machine. Otherwise a path that begins with / is one on
// the drive, as is any other "dir" or "inputs".
func (b *requestBuilder) findLocalPaths(d *taskDraft) {
	req := &d.req
	if !path.IsAbs(req.Out) || b.reachesDrive(req.Out) {
		d.paths.outDir = req.Out
		req.Out = ""
	}
	if !path.IsAbs(req.Log) || b.reachesDrive(req.Log) {
		d.paths.logFile = req.Log
		req.Log = ""
	}
	if b.reachesDrive(req.Dir) {
		d.paths.workDir = req.Dir
		req.Dir = ""
	}

	req.Inputs = slices.DeleteFunc(req.Inputs, func(name string) bool {
		isLocal := b.reachesDrive(name)
		if isLocal {
			d.paths.inputs = append(d.paths.inputs, name)
		}
		return isLocal
	})
}

// isFromBatchFile reports whether "task batch" has read the drafts.
func isFromBatchFile(drafts []*taskDraft) bool { return len(drafts) != 1 || drafts[0].line > 0 }

// forEachJSONObject calls fn for each JSON value in text, and for each element of an array. Errors name the line.
func forEachJSONObject(text []byte, fn func(line int, object json.RawMessage) error) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	counted := 0 // bytes of text, whose line ends are in lineEnds
	lineEnds := 0
	line := func() int {
		next := len(text) - len(bytes.TrimLeft(text[decoder.InputOffset():], " \t\r\n,"))
		lineEnds += bytes.Count(text[counted:next], []byte("\n"))
		counted = next
		return 1 + lineEnds
	}

	inArray := false
	for {
		if inArray && !decoder.More() {
			inArray = false
			if _, err := decoder.Token(); err != nil {
				return fault.New("task batch", fault.Invalid, "line %d: the array does not end", line())
			}
			continue
		}

		if next := bytes.TrimLeft(text[decoder.InputOffset():], " \t\r\n"); !inArray && len(next) > 0 &&
			next[0] == '[' {
			inArray = true
			if _, err := decoder.Token(); err != nil {
				return fault.WrapKind("task batch", fault.Invalid, err)
			}
			continue
		}

		lineNumber := line()
		var object json.RawMessage
		err := decoder.Decode(&object)
		switch {
		case errors.Is(err, io.EOF) && !inArray:
			return nil
		case err == nil:
			err = fn(lineNumber, object)
		}
		if err != nil {
			return fault.New("task batch", fault.Invalid, "line %d: %v", lineNumber, err)
		}
	}
}

// decodeSource returns the program in a field, which is either base64 or the source text itself. A short word such as
// "pass" is valid in both forms. It counts as base64 only if it decodes to valid UTF-8.
func decodeSource(field string) []byte {
	const wordMax = 16
	b, err := base64.StdEncoding.Strict().DecodeString(field)
	if err != nil || strings.ContainsAny(field, "\r\n") || (len(field) <= wordMax && !utf8.Valid(b)) {
		return []byte(field)
	}
	return b
}
