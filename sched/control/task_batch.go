package control

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"dfs/net/fault"
	"dfs/sched/plane"
)

const (
	batchRequestMax = 64 << 20  // bytes of a request
	batchOpBytesMax = 512 << 10 // of tasks in one op
)

// Batch submits many tasks in one request. Programs holds files that several tasks share, so that each is sent once.
type Batch struct {
	Programs map[string][]byte `json:"programs,omitempty"`
	Tasks    []BatchTask       `json:"tasks"`

	// SharesKey means that all tasks have one Key, and the same program. Either all of them are submitted, or none.
	SharesKey bool `json:"shares_key,omitempty"`
}

// BatchTask is a task of a Batch. A File without a Program names one of the Programs.
type BatchTask struct {
	TaskAsk
	File string `json:"file,omitempty"`
}

// batchSubmitChunk is the Submit op for those neighbours in a batch that have the same program.
type batchSubmitChunk struct {
	*plane.Submit
	confidential bool
	exclusive    bool // no other tasks may join it
	size         int
}

// batch submits tasks in order. If one of them is invalid, none is submitted.
func (s *taskSubmitter) batch(ctx context.Context, batch Batch) (Submitted, error) {
	result := Submitted{Schema: Schema, IDs: []string{}}
	dependencies := newDependencyResolver(s.tasks)
	chunks, err := s.buildBatchOps(ctx, batch, dependencies)
	if err == nil && batch.SharesKey && len(chunks) > 0 {
		chunks, err = joinChunks(chunks)
	}
	if err != nil {
		return result, err
	}
	result.Notes = dependencies.notes()

	unfit := s.newUnfitTasks(ctx)
	for _, chunk := range chunks {
		unfit.add(chunk.Submit, chunk.confidential, s.runtimes.reports(ctx))
	}

	groupMax := plane.TogetherMax
	for len(chunks) > 0 {
		group := leadingGroup(chunks[:min(len(chunks), groupMax)])
		doc, err := s.submitGroup(ctx, group)
		result.IDs = append(result.IDs, doc.IDs...)
		result.Again = batch.SharesKey && doc.Again

		switch {
		case err == nil:
			chunks = chunks[len(group):]
		case mayHaveHappened(err) && len(doc.IDs) == 0:
			return result, adviseOnSubmitted(err, result.IDs, group)
		case len(group) > 1 && len(doc.IDs) == 0: // one refusal refuses the group, but the tasks before it must pass
			groupMax = len(group) / 2
		default:
			return result, adviseOnSubmitted(err, result.IDs, nil)
		}
	}

	result.Unfit = unfit.note()
	return result, nil
}

// joinChunks returns one chunk with all tasks, because an idempotency key covers only one op.
func joinChunks(chunks []batchSubmitChunk) ([]batchSubmitChunk, error) {
	first := &chunks[0]
	for _, c := range chunks[1:] {
		if c.Key != first.Key || c.Owner != first.Owner || c.confidential != first.confidential ||
			!bytes.Equal(c.Program, first.Program) {
			return nil, fault.New("task batch", fault.Invalid, "tasks that share a key must share their program")
		}
		first.Tasks = append(first.Tasks, c.Tasks...)
		first.size += c.size - len(c.Program)
	}

	if len(first.Tasks) > plane.TasksAtOnce || first.size > batchOpBytesMax {
		err := fault.New("task batch", fault.TooBig, "a key covers at most %d tasks, with %d KiB of arguments",
			plane.TasksAtOnce, batchOpBytesMax>>10)
		return nil, fault.Advise(err, "divide the inputs, and give each part its own key")
	}
	return chunks[:1], nil
}

// leadingGroup returns as many of the first chunks as can share an op, and at least one.
func leadingGroup(chunks []batchSubmitChunk) []batchSubmitChunk {
	batch := chunks[0].batchKey()
	tasks := 0
	size := 0
	for i, c := range chunks {
		tasks += len(c.Tasks)
		size += c.size
		mayJoin := !c.confidential && c.Key == "" && c.batchKey() == batch
		if !mayJoin || tasks > plane.TasksAtOnce || size > batchOpBytesMax {
			return chunks[:max(i, 1)]
		}
	}
	return chunks
}

func (c *batchSubmitChunk) batchKey() batchKey { return batchKeyOf(c.Owner, &c.Tasks[0]) }

// submitGroup submits a result of leadingGroup with one op.
func (s *taskSubmitter) submitGroup(ctx context.Context, group []batchSubmitChunk) (Submitted, error) {
	return s.tasks.submitUnlessClosed(ctx, group[0].batchKey(), func() (Submitted, error) {
		switch {
		case group[0].confidential:
			return s.proposeConfidential(ctx, group[0].Submit)
		case len(group) == 1:
			return s.propose(ctx, group[0].Submit)
		}

		op := &plane.SubmitAll{}
		for _, chunk := range group {
			op.All = append(op.All, *chunk.Submit)
		}
		return s.proposeAll(ctx, op)
	})
}

// proposeAll proposes op once, and returns the ids of the tasks in their order.
func (s *taskSubmitter) proposeAll(ctx context.Context, op *plane.SubmitAll) (doc Submitted, err error) {
	ctx, cancel := withTimeoutOrDefault(ctx, 0)
	defer cancel()
	res, err := s.proposeAndMark(ctx, op.All, func() (plane.Result, error) { return s.log.Propose(ctx, op) })

	for i, firstID := range res.Tokens {
		doc.IDs = appendTaskIDs(doc.IDs, firstID, len(op.All[i].Tasks))
	}
	return doc, err
}

// mayHaveHappened reports whether an op that failed with err must not be proposed again.
func mayHaveHappened(err error) bool { return outcomeUnknown(err) || errors.Is(err, fault.Canceled) }

// adviseOnSubmitted adds to the error of a batch which tasks were submitted. uncertain are the chunks after them whose
// outcome is unknown.
func adviseOnSubmitted(err error, ids []string, uncertain []batchSubmitChunk) error {
	count := 0
	for _, chunk := range uncertain {
		count += len(chunk.Tasks)
	}

	switch {
	case len(ids) == 0 && count == 0:
		return err
	case len(ids) == 0:
		return fault.Advise(err, "dfsctl task list: perhaps the first %d of the batch were submitted", count)
	}

	text := fmt.Sprintf("the first %d of the batch were submitted, %s to %s", len(ids), ids[0], ids[len(ids)-1])
	if count > 0 {
		text += fmt.Sprintf(", and perhaps the next %d", count)
	}
	return fault.Advise(err, "dfsctl task list: %s", text)
}

// buildBatchOps returns the ops for a batch. Neighbours with the same program and owner share an op.
func (s *taskSubmitter) buildBatchOps(
	ctx context.Context, batch Batch, dependencies *dependencyResolver,
) (ops []batchSubmitChunk, err error) {
	count := 0
	languages := s.newLanguageChooser()
	for i, t := range batch.Tasks {
		if t.File != "" && len(t.Program) == 0 {
			t.Program = batch.Programs[t.File]
		}

		op, err := s.buildSubmitOp(ctx, t.TaskAsk, languages)
		if err == nil {
			err = dependencies.addTo(ctx, op, t.TaskAsk)
		}
		if err != nil {
			return nil, fault.Wrap(fmt.Sprintf("task %d of the batch", i+1), err)
		}
		count += len(op.Tasks)
		if count > plane.TasksMax && memberOf(ctx) != "" {
			return nil, fault.New("task batch", fault.Quota, "at most %d tasks", plane.TasksMax)
		}

		next := batchSubmitChunk{
			Submit:       op,
			confidential: t.Confidential,
			exclusive:    t.Confidential || t.Array != nil || t.Key != "",
			size:         len(plane.Encode(&plane.Submit{Tasks: op.Tasks})),
		}
		if n := len(ops); n > 0 && ops[n-1].canMerge(&next) {
			ops[n-1].Tasks = append(ops[n-1].Tasks, op.Tasks...)
			ops[n-1].size += next.size
			continue
		}
		next.size += len(op.Program)
		ops = append(ops, next)
	}
	return ops, nil
}

// canMerge reports whether the tasks of next can join those of c.
func (c *batchSubmitChunk) canMerge(next *batchSubmitChunk) bool {
	return !c.exclusive && !next.exclusive && bytes.Equal(c.Program, next.Program) && c.Owner == next.Owner &&
		len(c.Tasks) < plane.TasksAtOnce && c.size+next.size <= batchOpBytesMax
}
