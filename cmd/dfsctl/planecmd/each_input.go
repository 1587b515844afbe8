package planecmd

import (
	"context"
	"io"
	"iter"
	"os"
	"slices"
	"strings"

	"golang.org/x/term"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
	"dfs/sched/plane"
)

// As in GNU parallel, these words end the command of "run --each", and begin a list of inputs. With linkSuffix, the
// list is paired with the one before it. Otherwise all combinations run.
const (
	inputsSeparator   = ":::"
	listFileSeparator = "::::"
	linkSuffix        = "+"
)

const combinationsMax = 1_000_000 // of several lists; dfsctl keeps the result of each

func isSeparator(word string) bool {
	word = strings.TrimSuffix(word, linkSuffix)
	return word == inputsSeparator || word == listFileSeparator
}

// inputList is one list of inputs.
type inputList struct {
	inputs   []string
	isLinked bool // to the list before it
}

func eachUsageError(format string, args ...any) error {
	return cli.Hint(refusal(format, args...),
		"dfsctl run --each -- COMMAND {} ::: INPUT..., or :::: FILE with an input on each line")
}

// listReader reads the lists of inputs.
type listReader struct {
	stdin     io.Reader
	inputsMax int // of one list, with --detach; 0: no limit
}

func tooManyDetachedError() error {
	return cli.Hint(fault.New("run", fault.TooBig, "too many tasks: the cluster remembers the results of %d",
		plane.TasksRemembered), "the same command without --detach, for example under nohup")
}

// splitInputs divides the arguments of "run --each". Without a separator, the inputs are the lines of stdin.
func (r listReader) splitInputs(ctx context.Context, args []string) (command []string, lists []inputList, err error) {
	start := slices.IndexFunc(args, isSeparator)
	switch {
	case start < 0:
		if f, ok := r.stdin.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
			return nil, nil, eachUsageError("--each needs inputs")
		}
		inputs, err := r.readFile(ctx, "-")
		return args, []inputList{{inputs: inputs}}, err
	case start == 0:
		return nil, nil, eachUsageError("--each needs a command before its inputs")
	case strings.HasSuffix(args[start], linkSuffix):
		return nil, nil, eachUsageError("%s needs an earlier list", args[start])
	}

	for rest := args[start:]; len(rest) > 0; {
		end := 1 + slices.IndexFunc(rest[1:], isSeparator)
		if end == 0 {
			end = len(rest)
		}

		more, err := r.readLists(ctx, rest[0], rest[1:end])
		if err != nil {
			return nil, nil, err
		}
		lists = append(lists, more...)
		rest = rest[end:]
	}
	return args[:start], lists, nil
}

// readLists returns the list of the words after a separator, or a list for each file that they name.
func (r listReader) readLists(ctx context.Context, separator string, words []string) (lists []inputList, err error) {
	separator, isLinked := strings.CutSuffix(separator, linkSuffix)
	if separator == inputsSeparator {
		return []inputList{{words, isLinked}}, nil
	}
	if len(words) == 0 {
		return nil, eachUsageError("%s needs the name of a file", separator)
	}

	for _, file := range words {
		inputs, err := r.readFile(ctx, file)
		if err != nil {
			return nil, err
		}
		lists = append(lists, inputList{inputs, isLinked})
	}
	return lists, nil
}

// readFile returns the inputs in a file. "-" is standard input.
func (r listReader) readFile(ctx context.Context, name string) (inputs []string, err error) {
	var text []byte
	if name == "-" {
		text, err = cli.ReadAll(ctx, "standard input", r.stdin)
	} else {
		text, err = cli.ReadFile(ctx, name)
	}
	if err != nil {
		return nil, fault.Wrap("list of inputs", err)
	}

	for input := range listEntries(string(text)) {
		if r.inputsMax > 0 && len(inputs) == r.inputsMax {
			return nil, tooManyDetachedError()
		}
		inputs = append(inputs, input)
	}
	return inputs, nil
}

// combine returns the inputs of each task, one from each list. The last list changes fastest.
func combine(lists []inputList) ([][]string, error) {
	count, err := countCombinations(lists)
	if err != nil {
		return nil, err
	}

	rows := slices.Collect(slices.Chunk(make([]string, count*len(lists)), len(lists)))
	period := count // tasks in a row that have the same input from the list
	for column, list := range lists {
		if !list.isLinked && count > 0 {
			period /= len(list.inputs)
		}
		for i, row := range rows {
			row[column] = list.inputs[i/period%len(list.inputs)]
		}
	}
	return rows, nil
}

// countCombinations returns the number of tasks. It refuses lists of which some inputs would never run.
func countCombinations(lists []inputList) (int, error) {
	if len(lists) == 1 {
		return len(lists[0].inputs), nil
	}

	count := 1
	for i, list := range lists {
		size := len(list.inputs)
		switch {
		case size == 0:
			return 0, eachUsageError("list %d has no inputs", i+1)
		case list.isLinked && size != len(lists[i-1].inputs):
			return 0, cli.Hint(refusal("list %d is linked to list %d, but they have %d and %d inputs", i+1, i, size,
				len(lists[i-1].inputs)), "give both the same length, or leave out the + to run all combinations")
		case list.isLinked:
		case size > combinationsMax/count:
			return 0, cli.Hint(fault.New("run", fault.TooBig, "the lists have more than %d combinations",
				combinationsMax), "run a part of one list at a time")
		default:
			count *= size
		}
	}
	return count, nil
}

func parseList(list string) []string { return slices.Collect(listEntries(list)) }

// listEntries yields the lines of a text that are not blank. A list with zero bytes, as from "find -print0", is divided
// at those instead, and keeps all other bytes. A bare CR ends a line only in a text without LF, because the name of a
// file may contain one.
func listEntries(list string) iter.Seq[string] {
	// No editor saves a list with zero bytes as UTF-8, so a mark there is part of the first name.
	if !strings.HasPrefix(list, "\ufeff") || !strings.Contains(list, "\x00") {
		list = cli.DecodeText(list)
	}

	if strings.Contains(list, "\x00") {
		return strings.FieldsFuncSeq(list, func(r rune) bool { return r == 0 })
	}
	if !strings.Contains(list, "\n") {
		list = strings.ReplaceAll(list, "\r", "\n")
	}

	return func(yield func(string) bool) {
		for line := range strings.Lines(list) {
			if strings.TrimSpace(line) != "" && !yield(strings.TrimRight(line, "\r\n")) {
				return
			}
		}
	}
}

// formatList is the inverse of parseList. The first zero keeps a name from looking like a byte order mark.
func formatList(inputs []string) string {
	if lines := strings.Join(inputs, "\n") + "\n"; slices.Equal(parseList(lines), inputs) {
		return lines
	}
	return "\x00" + strings.Join(inputs, "\x00")
}
