package job

import (
	"context"
	"sync/atomic"
)

type workCounterContextKey struct{}

// Count returns the outcome of a piece of work, and counts a success for the job whose step has ctx. The ops of
// fs/repair and fs/rewrite count by themselves.
func Count(ctx context.Context, outcome error) error {
	if count, ok := ctx.Value(workCounterContextKey{}).(*atomic.Int64); ok && outcome == nil {
		count.Add(1)
	}
	return outcome
}

// withWorkCounter returns the context for the steps of a job.
func (r *Runner) withWorkCounter(ctx context.Context, j *Job) context.Context {
	count, _ := r.workCounts.LoadOrStore(j.Name, new(atomic.Int64))
	return context.WithValue(ctx, workCounterContextKey{}, count)
}

// WorkCounts returns the pieces of work of all jobs, by their names. It tells tests whether they have reached a job.
func (r *Runner) WorkCounts() map[string]int64 {
	work := map[string]int64{}
	for name, count := range r.workCounts.Range {
		work[name.(string)] = count.(*atomic.Int64).Load()
	}
	return work
}
