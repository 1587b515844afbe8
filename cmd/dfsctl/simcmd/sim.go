// Package simcmd has the commands below `dfsctl sim`. They solve textbook problems with the models of osmodel and
// cluster/redundancy, and print the solutions as text, JSON or pictures. They need no daemon. The lab in the browser
// runs them too.
package simcmd

import (
	"bytes"
	"cmp"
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
	"github.com/spf13/pflag"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/fault"
	"dfs/osmodel/draw"
	"dfs/osmodel/exercises"
	"dfs/osmodel/trace"
)

// simulator is a sim command: it turns the text of a problem into a solution.
type simulator struct {
	kind, short, long string
	addFlags          func(f *pflag.FlagSet)
	traceFlags        traceFlagRules
	solve             func(f *pflag.FlagSet, text string) (*simulationOutput, error)
}

// simulationOutput is a simulated problem, with everything that the flags can ask for.
type simulationOutput struct {
	jsonDoc        any                  // the JSON document
	writeText      func(w io.Writer)    // tables, with tabs
	textOnly       bool                 // text is for another program: nothing else is printed
	writeChart     func(w io.Writer)    // for --gantt; nil: there is no such flag
	drawPicture    func() *draw.Picture // --svg
	stepCount      int                  // for --step: the number of steps
	writeStep      func(w io.Writer, i int)
	question       string // --quiz
	expectedAnswer string
	answerInUnits  string // expectedAnswer in the units of the question; "": it is the same
	checkAnswer    func(answer string) bool
	notes          []string // guesses about the trace

	inputTable func() *problemInputTable // --scenes: the problem as a table; nil: it has none
	addScenes  func(*solutionAnimation)  // --scenes: draws the steps; nil: there are none
}

// simChoices has the values of flags with a fixed list, for completion in the shell.
var simChoices = map[string][]string{
	"discipline": {"fcfs", "sjf", "srtf", "priority", "rr", "mlfq", "lottery", "stride", "cfs", "eevdf"},
	"fit":        {"first", "best", "worst", "next", "buddy", "tlsf", "slab"},
	"prevent":    {"wait-die", "wound-wait"},
	"object":     {"monitor", "posix", "sysv"},
	"signal":     {"mesa", "hoare"},
	"policy":     {"fifo", "lru", "clock", "opt", "lfu", "second-chance", "working-set"},
}

// chartWidth is the width of drawings in text.
const chartWidth = 78

// Command makes the command and its simulators. None of them needs a daemon.
func Command() *cobra.Command {
	c := &cobra.Command{
		Use:   "sim",
		Short: "simulate operating system algorithms and redundancy",
		Long: `Solve textbook problems without a daemon. A problem comes from a trace file (--trace FILE, or - for
standard input), a built-in exercise (--exercise NAME; see "dfsctl sim list") or a random seed (--seed N).

--gantt draws the result as text, --svg FILE draws it as a picture, and --step walks through it in both directions.
--quiz prints the problem with a question, and --answer checks your answer.

A trace has lines of words separated by spaces, commas or semicolons, and # starts a comment. Files saved by a
spreadsheet or editor work, including a title and a header. The header names the columns in any order by their usual
names, and other columns are ignored. A comment such as "# flags: --discipline rr --quantum 4" sets flags, which the
command line overrides.`,
	}

	var subs []*cobra.Command
	for _, s := range []simulator{schedSimulator(), memSimulator(), pagingSimulator(), bankerSimulator(),
		deadlockSimulator(), ipcSimulator()} {
		subs = append(subs, newSimulatorCmd(s))
	}
	return cli.Group(c, append(subs, classicCmd(), redundancyCmd(), listCmd())...)
}

func newSimulatorCmd(s simulator) *cobra.Command {
	c := &cobra.Command{Use: s.kind, Short: s.short, Long: s.long, Args: cobra.NoArgs}
	f := c.Flags()
	f.SortFlags = false

	peerconf.PathFlag(f, "trace", "", "trace file, - is standard input")
	f.String("exercise", "", "a built-in exercise (see dfsctl sim list)")
	f.Uint64("seed", 0, "generate a problem from this seed; for sched with a given problem, the lottery's seed")
	s.addFlags(f)
	f.Bool("gantt", false, "draw the result as text")
	f.Bool("step", false,
		"step through the result: Enter, b (back), a number, q (quit); with --json: one text per step")
	peerconf.PathFlag(f, "svg", "", "write a picture to this file; - is standard output")
	f.Bool("quiz", false, "print the problem and a question")
	f.String("answer", "", "check this answer to the question of --quiz")
	addScenesFlag(f)
	f.Bool("settings", false, "print only the settings of the problem as JSON, for dfsctl lab")
	_ = f.MarkHidden("settings")

	for name, values := range simChoices {
		if f.Lookup(name) != nil {
			_ = c.RegisterFlagCompletionFunc(name, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp))
		}
	}
	_ = c.RegisterFlagCompletionFunc("exercise", func(*cobra.Command, []string, string) ([]string,
		cobra.ShellCompDirective) {
		var names []string
		all, _ := exercises.All()
		for _, e := range all {
			if e.Kind == s.kind {
				names = append(names, e.Name+"\t"+e.Title)
			}
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	})

	c.RunE = func(c *cobra.Command, _ []string) error {
		text, err := loadProblem(c, s.kind)
		if err != nil {
			return asUsageError(c, err)
		}
		if err := s.traceFlags.apply(f, text); err != nil {
			return asUsageError(c, err)
		}
		if only, _ := f.GetBool("settings"); only {
			return writeJSONWith(c.OutOrStdout(), s.traceFlags.changedSettings(f), nil)
		}

		sol, err := s.solve(f, trace.WithoutFullStops(text))
		if err != nil {
			return asUsageError(c, withEncodingAdvice(err, text))
		}
		for _, note := range sol.notes {
			fmt.Fprintf(c.ErrOrStderr(), "note: %s\n", cli.PrintableText(note))
		}
		return showSolution(c, text, sol)
	}
	return c
}

// asUsageError turns an error of the models into a usage error. Other errors, such as those about files, stay as they
// are.
func asUsageError(c *cobra.Command, err error) error {
	if _, ok := errors.AsType[*trace.Error](err); ok || fault.KindOf(err) == fault.Other {
		next := cmp.Or(fault.NextStep(err), c.CommandPath()+" --help")
		return cli.Hint(fault.WrapKind(cli.SubcommandPath(c), fault.Invalid, err), "%s", next)
	}
	return err
}

func usageError(c *cobra.Command, format string, args ...any) error {
	return cli.Hint(fault.New(cli.SubcommandPath(c), fault.Invalid, format, args...), "%s --help", c.CommandPath())
}

// loadProblem returns the text of the selected problem.
func loadProblem(c *cobra.Command, kind string) (string, error) {
	f := c.Flags()
	name, _ := f.GetString("exercise")
	file, _ := f.GetString("trace")
	seed, _ := f.GetUint64("seed")

	if f.Changed("trace") && f.Changed("exercise") {
		return "", usageError(c, "--trace and --exercise exclude each other")
	}
	// sched uses the seed for the lottery
	if f.Changed("seed") && kind != "sched" && (f.Changed("trace") || f.Changed("exercise")) {
		return "", usageError(c, "--seed makes a problem, so it cannot be combined with --trace or --exercise")
	}
	asJSON, _ := f.GetBool("json")
	if step, _ := f.GetBool("step"); step && !asJSON && file == "-" {
		return "", usageError(c, "--step reads keys from standard input, so the trace must be a file")
	}

	switch {
	case f.Changed("exercise"):
		e, err := exercises.Find(name)
		if err != nil {
			return "", err
		}
		if e == nil || e.Kind != kind {
			err := fault.New(cli.SubcommandPath(c), fault.NotExist, "exercise %s", name)
			return "", cli.Hint(err, "dfsctl sim list")
		}
		return e.Trace, nil
	case f.Changed("trace"):
		return readTrace(c, file)
	case f.Changed("seed"):
		if object, err := f.GetString("object"); err == nil {
			kind += "-" + object // the calls depend on the object
		}
		return exercises.Generate(kind, seed), nil
	}

	err := fault.New(cli.SubcommandPath(c), fault.Invalid,
		"choose a problem with --exercise NAME, --trace FILE or --seed N")
	return "", cli.Hint(err, "%s --seed 1", cli.CorrectedCommand(c, c.CommandPath()))
}

// readTrace returns the text of a file, or of standard input for "-".
func readTrace(c *cobra.Command, name string) (string, error) {
	if name == "-" {
		return trace.Text(cli.TextReader(cli.Input(c)))
	}
	return cli.AwaitRead(c.Context(), func() (string, error) { return readTraceFile(c, name) })
}

func readTraceFile(c *cobra.Command, name string) (string, error) {
	file, err := os.Open(name)
	if errors.Is(err, os.ErrNotExist) {
		return "", fault.New(cli.SubcommandPath(c), fault.NotExist, "%s", name)
	} else if err != nil {
		return "", fault.WrapKind(cli.SubcommandPath(c), fault.Other, err)
	}
	defer file.Close()
	return trace.Text(cli.TextReader(file))
}

// withEncodingAdvice adds advice on saving to a mistake in a trace that is not UTF-8, or in which a decoder has put
// U+FFFD for invalid bytes. Such a trace is not refused at once, because those bytes may all be in titles and comments.
func withEncodingAdvice(err error, text string) error {
	if _, ok := errors.AsType[*trace.Error](err); ok && strings.ContainsRune(text, utf8.RuneError) {
		return cli.Hint(err, "save the trace as UTF-8, because it has another encoding")
	}
	return err
}

// showSolution prints a solution in the form that the flags ask for.
func showSolution(c *cobra.Command, text string, s *simulationOutput) error {
	f := c.Flags()
	out := c.OutOrStdout()
	svg, _ := f.GetString("svg")
	quiz, _ := f.GetBool("quiz")
	step, _ := f.GetBool("step")
	gantt, _ := f.GetBool("gantt")
	quiz = quiz || f.Changed("answer")

	if step && quiz {
		return usageError(c, "--step cannot be combined with --quiz")
	}
	if quiz && (gantt || svg != "") {
		return usageError(c, "--quiz cannot be combined with drawings, which would show the answer")
	}

	if svg == "-" {
		if cli.WantsJSON(c) || step || gantt {
			return usageError(c, "--svg - prints the picture and nothing else")
		}
		_, err := s.drawPicture().WriteTo(out)
		return err
	}
	if f.Changed("svg") {
		if err := WritePicture(c, svg, s.drawPicture()); err != nil {
			return err
		}
	}

	switch {
	case quiz:
		return showQuiz(c, text, s)
	case step && !cli.WantsJSON(c):
		return stepThrough(cli.Input(c), out, s)
	}

	generated := f.Changed("seed") && !f.Changed("trace") && !f.Changed("exercise")
	if cli.WantsJSON(c) {
		extraFields := map[string]any{}
		if generated {
			extraFields["problem"] = text
		}
		if step {
			extraFields["step_texts"] = stepTexts(s)
		}
		addLabField(extraFields, f, text, s)
		return writeJSONWith(out, s.jsonDoc, extraFields)
	}

	if generated && !s.textOnly {
		fmt.Fprintf(out, "%s\n", text)
	}
	if gantt && !s.textOnly {
		s.writeChart(out)
		fmt.Fprintln(out)
	}

	err := cli.PrintResult(c, nil, s.writeText)
	if err == nil && svg != "" && !s.textOnly {
		_, err = fmt.Fprintf(out, "picture: %s\n", cli.Printable(svg))
	}
	return err
}

// writeJSONWith prints doc with more fields at its end.
func writeJSONWith(w io.Writer, doc any, extraFields map[string]any) error {
	b, err := json.Marshal(doc)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(extraFields)) {
		value, err := json.Marshal(extraFields[name])
		if err != nil {
			return err
		}

		// Each field replaces the closing brace of the object, and brings a new one.
		b = append(fmt.Appendf(b[:len(b)-1], ",%q:", name), append(value, '}')...)
	}
	_, err = fmt.Fprintf(w, "%s\n", b)
	return err
}

// WritePicture writes p into the file name.
func WritePicture(c *cobra.Command, name string, p *draw.Picture) error {
	var b bytes.Buffer
	_, err := p.WriteTo(&b)
	if err == nil {
		err = os.WriteFile(name, b.Bytes(), 0o644)
	}
	return fault.WrapKind(cli.SubcommandPath(c), fault.Other, err)
}

func listCmd() *cobra.Command {
	c := &cobra.Command{Use: "list", Short: "list the built-in exercises", Args: cobra.NoArgs}
	c.RunE = func(c *cobra.Command, _ []string) error {
		all, err := exercises.All()
		if err != nil {
			return err
		}

		type exerciseEntry struct {
			Name   string `json:"name"`
			Kind   string `json:"kind"`
			Title  string `json:"title"`
			Source string `json:"source"`
		}
		doc := struct {
			Schema    int             `json:"schema"`
			Exercises []exerciseEntry `json:"exercises"`
		}{Schema: 1}
		for _, e := range all {
			doc.Exercises = append(doc.Exercises, exerciseEntry{e.Name, e.Kind, e.Title, e.Source})
		}

		if cli.WantsJSON(c) {
			return cli.PrintResult(c, doc, nil)
		}
		return cli.PrintResult(c, doc, func(w io.Writer) {
			fmt.Fprintf(w, "%d exercises; run one with dfsctl sim KIND --exercise NAME\n", len(all))
			for _, e := range all {
				fmt.Fprintf(w, "%s\t%s\t(%s)\n", e.Name, e.Title, e.Source)
			}
		})
	}
	return c
}
