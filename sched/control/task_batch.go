package control

import (
	"bytes"
	"context"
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
}

// BatchTask is a task of a Batch. A File without a Program names one of the Programs.
type BatchTask struct {
	TaskAsk
	File string `json:"file,omitempty"`
}

// batchSubmitChunk is one op of a batch.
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
	ops, err := s.buildBatchOps(ctx, batch, dependencies)
	if err != nil {
		return result, err
	}
	result.Notes = dependencies.notes()

	unfit := s.newUnfitTasks(ctx)
	for _, op := range ops {
		unfit.add(op.Submit, op.confidential, s.runtimes.reports(ctx))
		propose := s.propose
		if op.confidential {
			propose = s.proposeConfidential
		}
		doc, err := s.tasks.submitUnlessClosed(ctx, op.Submit, propose)
		result.IDs = append(result.IDs, doc.IDs...)
		if err != nil {
			if n := len(result.IDs); n > 0 {
				err = fault.Advise(err, "dfsctl task list: the first %d of the batch were submitted, %s to %s",
					n, result.IDs[0], result.IDs[n-1])
			}
			return result, dependencies.advise(err)
		}
	}

	result.Unfit = unfit.note()
	return result, nil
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
