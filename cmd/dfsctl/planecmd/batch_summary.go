package planecmd

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/net/bytetext"
	"dfs/sched/control"
	"dfs/sched/plane"
)

// States of a batchTaskOutcome besides those of ended tasks.
const (
	stateNotSubmitted = "not submitted"
	stateUnknown      = "unknown" // its end was not seen
)

// batchTaskOutcome is the fate of one task.
type batchTaskOutcome struct {
	Input    bytetext.Text `json:"input"`
	ID       string        `json:"id,omitempty"`
	State    string        `json:"state"`
	ExitCode *int          `json:"exit_code"` // as that of "dfsctl run"; null unless the task has ended

	Restarted bool `json:"restarted,omitempty"` // it has had more than one attempt

	Notes []string `json:"notes,omitempty"` // as in control.TaskInfo

	Signal   string `json:"signal,omitempty"`         // likewise
	Replaced uint64 `json:"replaced_files,omitempty"` // likewise

	// With several lists, or with --max-args: all inputs. Input joins those of the lists, or is the first of a group.
	Inputs        bytetext.BinarySafeStrings `json:"inputs,omitempty"`
	unnamedInputs int                        // the Inputs that Input lacks
}

// formatInputs names the inputs of the task for people.
func (o *batchTaskOutcome) formatInputs() string {
	text := cli.Printable(string(o.Input))
	if o.unnamedInputs > 0 {
		text += fmt.Sprintf(" and %d more", o.unnamedInputs)
	}
	return text
}

// batchSummary has the fates of the tasks of --each, --array or "task batch". All of them end by printing it.
type batchSummary struct {
	results      []batchTaskOutcome
	counts       map[string]int    // of results, by state
	firstFailure *control.TaskInfo // the first failed task
	needed       neededLimits

	failures         []batchFailure
	failuresByEnding map[string]int
	replaced         uint64 // files in --out
	maxFailures      uint64 // as in control.TaskInfo
	wasStopped       bool   // --max-failures has cancelled a task
}

// newBatchSummary returns the summary of tasks that are not submitted yet. People know them by these inputs.
func newBatchSummary(inputs []string) *batchSummary {
	s := &batchSummary{
		results: make([]batchTaskOutcome, len(inputs)),
		counts:  map[string]int{stateNotSubmitted: len(inputs)},

		failuresByEnding: map[string]int{},
	}
	for i, input := range inputs {
		s.results[i] = batchTaskOutcome{Input: bytetext.Text(input), State: stateNotSubmitted}
	}
	return s
}

func (s *batchSummary) setState(r *batchTaskOutcome, state string) {
	s.counts[r.State]--
	s.counts[state]++
	r.State = state
}

// record stores the end of a task in r, and names the task if it is one of the first to fail in its way.
func (s *batchSummary) record(c *cobra.Command, r *batchTaskOutcome, t control.TaskInfo) {
	r.ExitCode = new(exitCode(t))
	r.Restarted = hasRestarted(t)
	r.Notes = t.Notes
	r.Signal = t.Signal
	r.Replaced = t.Replaced
	s.setState(r, t.State)
	s.needed.add(t)
	s.replaced += t.Replaced
	s.maxFailures = t.MaxFailures
	s.wasStopped = s.wasStopped || t.Error == plane.StoppedText
	if t.State != "failed" {
		return
	}

	s.failures = append(s.failures, batchFailure{outcome: r, task: t})
	if s.firstFailure == nil {
		s.firstFailure = &t
	}

	ending := describeFailure(t)
	s.failuresByEnding[ending]++
	if s.failuresByEnding[ending] <= namedFailuresMax {
		fmt.Fprintf(c.ErrOrStderr(), "failed: %s (task %s, %s)\n", r.formatInputs(), t.ID, ending)
	}
}

// reachedMaxFailures reports whether the recorded failures stop the batch.
func (s *batchSummary) reachedMaxFailures() bool {
	return s.maxFailures > 0 && uint64(len(s.failures)) >= s.maxFailures
}

// failureGroups reads the output of the failed tasks, and groups them.
func (s *batchSummary) failureGroups(c *cobra.Command) []*failureGroup {
	readLastLines(c, s.failures)
	return groupFailures(s.failures)
}

func (s *batchSummary) formatCounts(states ...string) string {
	text := fmt.Sprintf("%d of %d done", s.counts["done"], len(s.results))
	for _, state := range states {
		if n := s.counts[state]; n > 0 {
			text += fmt.Sprintf(", %d %s", n, state)
		}
	}
	return text
}

// print prints the failures, then the counts to w unless a JSON document has them, and then the notes of the tasks.
func (s *batchSummary) print(c *cobra.Command, w io.Writer, groups []*failureGroup) (err error) {
	printFailureGroups(c.ErrOrStderr(), groups)
	if !cli.WantsJSON(c) {
		_, err = fmt.Fprintln(w, s.formatCounts("failed", "cancelled", stateUnknown, stateNotSubmitted))
	}

	if s.wasStopped || (s.reachedMaxFailures() && s.counts[stateNotSubmitted] > 0) {
		printNote(c, fmt.Sprintf("the batch has stopped because of --max-failures %d", s.maxFailures))
	}
	if s.replaced > 0 {
		printNote(c, fmt.Sprintf("the tasks have replaced %s in --out; a placeholder such as %%j gives each task its "+
			"own directory", cli.Count(int(s.replaced), "file")))
	}
	for _, note := range batchNotes(s.results) {
		printNote(c, note)
	}
	printNote(c, restartNote(s.results))
	return err
}

// exitCode returns the exit code of the first unsuccessful task.
func (s *batchSummary) exitCode() int {
	for _, r := range s.results {
		if r.ExitCode == nil {
			return exitRunFailed
		} else if *r.ExitCode != 0 {
			return *r.ExitCode
		}
	}
	return 0
}

// printRepeat prints the command that runs the unsuccessful tasks again.
func printRepeat(c *cobra.Command, command string) {
	fmt.Fprintln(c.ErrOrStderr(), "to repeat only the rest:", command)
}

// summarizeShown prints the summary of the tasks whose output v has shown. ended has the first of ids, or all of them.
func (x *SubcommandFactory) summarizeShown(
	c *cobra.Command, ids []string, drafts []*taskDraft, ended []control.TaskInfo, v *outputViewer,
) {
	if len(ids) == 0 {
		return
	}
	if !isFromBatchFile(drafts) && drafts[0].req.Array == nil && len(ids) == 1 { // its notes are in the output
		printNote(c, restartNote(outcomesOf(ended...)))
		x.printTaskNotes(c, new(drafts[0].request()), v)
		for _, t := range ended {
			printRetryAdvice(c, t)
		}
		return
	}

	names, sources := nameTasks(drafts, len(ids))
	summary := newBatchSummary(names)
	for i, id := range ids {
		r := &summary.results[i]
		r.ID = id
		summary.setState(r, stateUnknown)
		if i < len(ended) {
			summary.record(c, r, ended[i])
		}
	}
	_ = summary.print(c, c.ErrOrStderr(), summary.failureGroups(c)) // the error could not be printed either

	source := sources[0]
	if summary.firstFailure != nil {
		source = sources[slices.Index(ids, summary.firstFailure.ID)]
	}
	x.printTaskNotes(c, new(source.request()), v)

	switch {
	case summary.counts["done"] == len(ids):
	case isFromBatchFile(drafts) || drafts[0].req.Key != "": // with its key, the same command would submit nothing
		summary.needed.printBatchRetry(c, ids[0])
	default:
		summary.needed.raiseFlags(c)
		printRepeat(c, repeatCommand(c, drafts, summary.results))
	}
}

// nameTasks returns for each of count tasks its name in a summary, and its draft. A key that was used before may have
// yielded other tasks than the drafts describe. Then they are named by their place.
func nameTasks(drafts []*taskDraft, count int) (names []string, sources []*taskDraft) {
	for _, d := range drafts {
		line := ""
		if d.line > 0 {
			line = fmt.Sprintf("line %d", d.line)
		}

		if d.req.Array == nil {
			names = append(names, line)
			sources = append(sources, d)
		}
		for _, number := range arrayNumbers(d.req.Array) {
			names = append(names, strings.TrimSpace(fmt.Sprintf("%s DFS_INDEX=%d", line, number)))
			sources = append(sources, d)
		}
	}

	if len(names) != count {
		names = make([]string, count)
		for i := range names {
			names[i] = fmt.Sprintf("number %d", i+1)
		}
		sources = slices.Repeat(drafts[:1], count)
	}
	return names, sources
}

// repeatCommand returns the command that submits the unsuccessful tasks of an array anew, and so runs a mended script.
func repeatCommand(c *cobra.Command, drafts []*taskDraft, results []batchTaskOutcome) string {
	req := drafts[0].req
	var rest []uint64
	for i, number := range arrayNumbers(req.Array) {
		if results[i].State != "done" {
			rest = append(rest, number)
		}
	}
	for _, variable := range wholeArrayVariables(drafts[0], results[0].ID) {
		_ = c.Flags().Set("env", variable) // it takes any text
	}
	_ = c.Flags().Set("array", formatArray(rest, req.Array.AtOnce)) // it takes any text
	return retypedCommand(c, cli.Arguments(c)...)
}
