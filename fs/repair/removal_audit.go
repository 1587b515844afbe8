package repair

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"dfs/fs/meta"
	"dfs/net/clock"
)

const auditRetryPause = 500 * time.Millisecond // minimum delay before a failed check is retried

// PreRemovalReplicaAudit verifies that each replica on a peer or disk exists elsewhere, before that peer or disk is
// removed.
type PreRemovalReplicaAudit struct {
	DropCheck *ReplicaDropSafetyCheck
	View      func() (*meta.StateView, error)
	// Find returns the next page of drop requests after the cursor. It pages like meta.StateView.Replicas.
	Find func(
		*meta.StateView, meta.ExtentScanCursor,
	) (list []*DropRequest, next meta.ExtentScanCursor, done bool, err error)
	// MaxTries is the number of attempts per page before Run fails. 0 means no limit.
	MaxTries int

	mu       sync.Mutex
	progress AuditProgress
}

// AuditProgress is the progress of a PreRemovalReplicaAudit.
type AuditProgress struct {
	Bytes, Total int64
	LastErr      error // why the audit is blocked; nil while it advances
	Done         bool
}

// Progress returns the current progress. It is safe for concurrent use.
func (a *PreRemovalReplicaAudit) Progress() AuditProgress {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.progress
}

func (a *PreRemovalReplicaAudit) updateProgress(change func(*AuditProgress)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change(&a.progress)
	a.progress.Total = max(a.progress.Total, a.progress.Bytes)
}

// Run audits all replicas, and returns nil once every request has passed the drop check.
func (a *PreRemovalReplicaAudit) Run(ctx context.Context) error {
	// The first walk only computes the total for progress reports.
	err := a.walk(ctx, func(list []*DropRequest) error {
		a.updateProgress(func(p *AuditProgress) {
			for _, r := range list {
				p.Total += r.Extent.Span.Bytes()
			}
		})
		return nil
	})
	if err != nil {
		return err
	}

	passedKeys := map[string]bool{} // requests of the current page that have passed
	err = a.walk(ctx, func(list []*DropRequest) error { return a.checkRequests(ctx, list, passedKeys) })
	a.updateProgress(func(p *AuditProgress) { p.Done = err == nil })
	return err
}

// walk calls work for each page of requests. After an error it reloads the same page from a new view, because its files
// may have been deleted or repaired in the meantime.
func (a *PreRemovalReplicaAudit) walk(ctx context.Context, work func([]*DropRequest) error) error {
	var pos meta.ExtentScanCursor
	for tries := 1; ctx.Err() == nil; tries++ {
		began := time.Now()
		list, next, done, err := a.findRequests(pos)
		if err == nil {
			err = work(list)
		}
		a.updateProgress(func(p *AuditProgress) { p.LastErr = err })
		switch {
		case err == nil && !done:
			pos = next
			tries = 0
		case err == nil || tries == a.MaxTries:
			return err
		case tries == 1:
			clock.Sleep(ctx, auditRetryPause)
		default:
			clock.Sleep(ctx, max(auditRetryPause, time.Since(began))) // keep the disks free for healing half the time
		}
	}
	return ctx.Err()
}

func (a *PreRemovalReplicaAudit) findRequests(
	pos meta.ExtentScanCursor,
) ([]*DropRequest, meta.ExtentScanCursor, bool, error) {
	v, err := a.View()
	if err != nil {
		return nil, pos, false, err
	}
	defer v.Close()
	return a.Find(v, pos)
}

// checkRequests checks the requests that are not in passedKeys, and returns the first failure. Once the whole page has
// passed, it clears passedKeys.
func (a *PreRemovalReplicaAudit) checkRequests(
	ctx context.Context, list []*DropRequest, passedKeys map[string]bool,
) (refusal error) {
	key := func(r *DropRequest) string { return fmt.Sprint(r.Extent.Span, r.Keep) }
	list = slices.DeleteFunc(list, func(r *DropRequest) bool { return passedKeys[key(r)] })
	for len(list) > 0 && ctx.Err() == nil {
		n := dropBatchSize(list)
		a.DropCheck.Check(ctx, list[:n]...)
		for _, r := range list[:n] {
			refusal = cmp.Or(refusal, r.Err)
			if r.Err == nil {
				passedKeys[key(r)] = true
				a.updateProgress(func(p *AuditProgress) {
					p.Bytes += r.Extent.Span.Bytes()
					p.LastErr = nil
				})
			}
		}
		list = list[n:]
	}
	if refusal == nil {
		clear(passedKeys)
	}
	return cmp.Or(ctx.Err(), refusal)
}
