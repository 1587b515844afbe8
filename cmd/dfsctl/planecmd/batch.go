package planecmd

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
	"dfs/sched/control"
	"dfs/sched/plane"
)

func (x *SubcommandFactory) taskBatchCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "batch FILE",
		Short: "submit many tasks at once",
		Long: `batch submits a task for each JSON object in FILE, and prints their ids. FILE may be "-" for standard
input. The objects stand one after the other, usually one on a line, or in a JSON array:

  {"file": "sq.py", "function": "main", "args": [5], "priority": 2}
  {"program": "print(6 * 7)"}
  {"command": ["echo", "hello"], "timeout": "5s", "memory": "2G"}

A file is read here; a program is its text, or base64. Other fields, such as "retries", "memory",
"env" and "at-most-once", have the names and values of the flags of "dfsctl run". But an "out" or
"log" that begins with / is a path on the drive, and the field for --name is "label".`,
		Args: cobra.ExactArgs(1),
	}
	wait := c.Flags().Bool("wait", false,
		"in place of the ids, print the outputs and results in the order of FILE; ends and cancels like dfsctl run")
	c.RunE = func(c *cobra.Command, args []string) error {
		text, err := readBatchFile(c, args[0])
		if err != nil {
			return err
		}

		batch, err := x.readBatch(c, text)
		if err != nil {
			return err
		}

		x.choosePeerByFile(c, args[0])
		x.setBatchEnv(batch.Tasks)
		x.setScripts(c, batch.Tasks)
		if err := x.referToModules(c, batch); err != nil {
			return err
		}

		if *wait {
			return x.runBatch(c, batch)
		}
		return submitBatch(c, batch, func(w io.Writer, d control.Submitted) {
			for _, id := range d.IDs {
				fmt.Fprintln(w, id)
			}
		})
	}
	return c
}

// referToModules replaces the modules that are too large for the log by references.
func (x *SubcommandFactory) referToModules(c *cobra.Command, batch control.Batch) (err error) {
	for file, program := range batch.Programs {
		batch.Programs[file], err = x.referToModule(c, file, program)
		if err != nil {
			return err
		}
	}
	for i, t := range batch.Tasks {
		showLargeProgram(&batch.Tasks[i].TaskAsk, modulePath(batch.Programs[t.File]))
	}
	return nil
}

// runBatch submits the tasks, and prints the output and the result of one after the other.
func (x *SubcommandFactory) runBatch(c *cobra.Command, batch control.Batch) error {
	for i := range batch.Tasks {
		joinStreams(c, &batch.Tasks[i].TaskAsk)
	}

	doc, err := submitUninterrupted(c, "task/batch", batch)
	if err != nil {
		return runError(err)
	}
	printLanguageNotes(c, doc)

	viewer := &outputViewer{explainAfter: explainWaitAfter}
	return x.showTasks(c, doc.IDs, nil, viewer, viewer.stream)
}

// submitBatch submits the tasks, and prints the answer.
func submitBatch(c *cobra.Command, b control.Batch, text func(io.Writer, control.Submitted)) error {
	doc, err := callPlane[control.Submitted](c, "task/batch", b)
	if err != nil {
		return err
	}
	printLanguageNotes(c, doc)
	defer printNote(c, cli.PrintableText(doc.Unfit)) // the ids come first
	return cli.PrintResult(c, doc, func(w io.Writer) { text(w, doc) })
}

// setBatchEnv lets the tasks inherit from the caller, and makes them one batch.
func (x *SubcommandFactory) setBatchEnv(tasks []control.BatchTask) {
	size := len(tasks)
	for _, t := range tasks {
		if t.Array != nil {
			size += int(t.Array.Last - t.Array.First)
		}
	}
	batch := append(newBatchEnv(size), x.homeEnv()...)
	for i := range tasks {
		tasks[i].Env = append(inheritEnv(tasks[i].Env), batch...)
	}
}

// setScripts tells the tasks where their programs lie. It looks up each file once.
func (x *SubcommandFactory) setScripts(c *cobra.Command, tasks []control.BatchTask) {
	locations := map[[2]string]control.TaskAsk{}
	for i, t := range tasks {
		key := [2]string{t.File, t.Dir}
		location, ok := locations[key]
		if !ok && t.File != "" {
			location.Dir = t.Dir
			x.setScriptPath(c, &location, t.File)
			locations[key] = location
		}
		tasks[i].Mount = cmp.Or(t.Mount, location.Mount)
		tasks[i].Env = append(t.Env, location.Env...)
	}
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

// readBatch reads all tasks. It reads each program file once.
func (x *SubcommandFactory) readBatch(c *cobra.Command, text []byte) (batch control.Batch, err error) {
	batch.Programs = map[string][]byte{}
	var notes []string
	err = forEachJSONObject(text, func(object json.RawMessage) error {
		t, files, err := parseBatchTask(object)
		if err != nil {
			return err
		}

		if t.File == "" && t.Program == nil && t.Dir == "" && len(t.Command) > 0 && x.namesModule(t.Command[0]) {
			t.File, t.Command = t.Command[0], t.Command[1:]
		}
		if t.File != "" && batch.Programs[t.File] == nil {
			batch.Programs[t.File], err = readProgram(c.Context(), t.File)
			if err != nil {
				return err
			}
		}
		if t.File != "" {
			t.Program = batch.Programs[t.File]
			t.Name = t.File[strings.LastIndex(t.File, "/")+1:]
		}

		if t.Owner == "" {
			t.Owner = currentUserName()
		}
		liftDefaultLimits(&t.TaskAsk)
		if dir := t.Dir; dir == "" || len(files.inputs) > 0 || files.outDir != "" || files.logFile != "" {
			if err := files.setPaths(x, c, &t.TaskAsk); err != nil {
				return err
			}
			t.Dir = cmp.Or(dir, t.Dir)
		}

		if t.Log != "" { // see joinStreams
			t.Env = append(t.Env, plane.RunOptions{OneStream: true}.Variables(nil)...)
		}

		req := &t.TaskAsk
		taskNotes := append(requestWarnings(req, len(t.Args) > 0), adaptSlurmScript(req),
			x.confidentialNote(t.File, req))
		if note := addShebang(req); note != "" {
			taskNotes = append(taskNotes, "note: "+note)
		}
		for _, note := range taskNotes {
			if note != "" && !slices.Contains(notes, note) {
				notes = append(notes, note)
				fmt.Fprintln(c.ErrOrStderr(), note)
			}
		}

		if t.File != "" {
			batch.Programs[t.File] = t.Program
			t.Program = nil // the program is sent once, in Programs
		}
		batch.Tasks = append(batch.Tasks, t)
		return nil
	})

	for _, file := range slices.Sorted(maps.Keys(batch.Programs)) {
		x.choosePeerByFile(c, file)
	}
	return batch, err
}

// forEachJSONObject calls fn for each JSON value in text, and for each element of an array. Errors in the JSON text
// name the line.
func forEachJSONObject(text []byte, fn func(json.RawMessage) error) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	line := func() int {
		offset := int(decoder.InputOffset())
		rest := text[offset:]
		return 1 + bytes.Count(text[:len(text)-len(bytes.TrimLeft(rest, " \t\r\n,"))], []byte("\n"))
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
			err = fn(object)
		}

		// Only mistakes in the JSON or in a task's description get the number of the line. Other errors keep their
		// kind.
		if specErr := taskSpecError(""); err != nil && (object == nil || errors.As(err, &specErr)) {
			return fault.New("task batch", fault.Invalid, "line %d: %v", lineNumber, err)
		}
		if err != nil {
			return err
		}
	}
}

// taskSpecError is a mistake in the description of a task.
type taskSpecError string

func (e taskSpecError) Error() string { return string(e) }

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
