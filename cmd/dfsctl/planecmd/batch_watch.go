package planecmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/net/clock"
	"dfs/sched/control"
)

// pausePerOpenTask paces the questions for ended tasks. Each question makes the peer read all open tasks of the batch,
// so a question after every end would cost as much as the tasks themselves.
const pausePerOpenTask = time.Millisecond

// batchWatcher collects the results of a batch as its tasks end, and shows the progress.
type batchWatcher struct {
	*batchSummary
	cmd           *cobra.Command
	client        *control.Client
	signalCtx     context.Context // ends with the first signal
	output        *outputViewer   // nil: the output of the tasks is not shown
	showProgress  func(string)
	clearProgress func()

	preventsRevival bool // see preventRevival

	waitExplained bool      // it has said why nothing runs
	nextQuestion  time.Time // see pausePerOpenTask

	mu               sync.Mutex
	pendingIndexByID map[string]int // places in results, by the ids of the tasks that have not ended
}

func (x *SubcommandFactory) newBatchWatcher(c *cobra.Command, inputs []string) (b *batchWatcher, err error) {
	b = &batchWatcher{batchSummary: newBatchSummary(inputs), cmd: c, pendingIndexByID: map[string]int{}}
	b.signalCtx = c.Context()
	b.showProgress, b.clearProgress = x.Progress(c.ErrOrStderr())
	b.client, err = newPlaneClient(c)
	return b, err
}

// add watches the tasks of the next inputs. pendingIDs waits meanwhile, so that a cancellation misses none.
func (b *batchWatcher) add(submit func() (ids []string, err error)) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	ids, err := submit()
	for _, id := range ids {
		next := len(b.results) - b.counts[stateNotSubmitted]
		b.pendingIndexByID[id] = next
		b.results[next].ID = id
		b.setState(&b.results[next], stateUnknown)
	}
	return err
}

// pendingIDs may be called by any goroutine.
func (b *batchWatcher) pendingIDs() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Sorted(maps.Keys(b.pendingIndexByID))
}

func (b *batchWatcher) markEnded(id string) *batchTaskOutcome {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer delete(b.pendingIndexByID, id)
	return &b.results[b.pendingIndexByID[id]]
}

// collect waits a short time, and reports the tasks that have ended.
func (b *batchWatcher) collect(ctx context.Context) error {
	clock.Sleep(ctx, time.Until(b.nextQuestion)) // if ctx ends, the question fails

	var doc control.Ended
	ids := b.pendingIDs()
	err := b.client.Ask(ctx, "task/ended", control.TaskSet{IDs: ids}, &doc)
	b.clearProgress()
	if ctx.Err() == nil && awaitRestart(b.signalCtx, err) {
		return nil
	}
	if err != nil {
		return addPlaneHint(err)
	}

	if ended := len(doc.Tasks) + len(doc.Forgotten); ended > 0 { // otherwise the sidecar has waited
		b.nextQuestion = time.Now().Add(time.Duration(len(ids)-ended) * pausePerOpenTask)
	}

	if b.preventsRevival {
		if err := preventRevival(b.cmd, doc.Tasks...); err != nil {
			return err
		}
	}

	for _, id := range doc.Forgotten {
		b.markEnded(id)
	}
	for _, t := range doc.Tasks {
		if err := b.reportEnded(t); err != nil {
			return err
		}
	}

	if doc.Running+len(doc.Tasks)+len(doc.Forgotten) == 0 && !b.waitExplained {
		b.waitExplained = true
		explainWait(b.cmd, b.client, ids[0])
	}
	b.showProgress(fmt.Sprintf("%s, %d running", b.formatCounts("failed", "cancelled"), doc.Running))
	return nil
}

// reportEnded prints the whole output of an ended task, and names its input if it has failed.
func (b *batchWatcher) reportEnded(t control.TaskInfo) (err error) {
	if b.output != nil && t.Attempt > 0 {
		if t, err = b.output.streamFrom(b.cmd, control.OutputAsk{ID: t.ID, Attempt: t.Attempt}); err != nil {
			return err
		}
	}

	isInSummary := t.State == "failed" && b.output == nil
	if t.Error != "" && t.State != "cancelled" && !isInSummary {
		fmt.Fprintln(b.cmd.ErrOrStderr(), cli.PrintableText(strings.TrimSuffix(t.Error, "\n")))
	}
	b.record(b.cmd, b.markEnded(t.ID), t)
	return nil
}

// summarize prints the counts to w, or all results with --json. missing is the number of further tasks in the batch, of
// which nothing is known.
func (b *batchWatcher) summarize(w io.Writer, missing int) error {
	b.clearProgress()
	groups := b.failureGroups(b.cmd)
	if cli.WantsJSON(b.cmd) {
		doc := map[string]any{"schema": control.Schema, "tasks": b.results, "missing": missing, "failures": groups}
		if err := cli.PrintResult(b.cmd, doc, nil); err != nil {
			return err
		}
	}
	return b.print(b.cmd, w, groups)
}
