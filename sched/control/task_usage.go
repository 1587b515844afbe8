package control

import (
	"cmp"
	"context"
	"slices"
	"time"

	"dfs/net/fault"
	"dfs/sched/plane"
)

const usagePeriodMax = plane.UsageDays * 24 * time.Hour

// UsageAsk selects the period of a UsageReport.
type UsageAsk struct {
	Since time.Duration `json:"since_ns,omitempty"` // before now; default and maximum: 400 days
}

// UsageReport tells how much each owner has used. A member of a task group gets only their own usage.
type UsageReport struct {
	Schema int          `json:"schema"`
	Since  time.Time    `json:"since"`  // the beginning of the period, rounded down to midnight in UTC
	Owners []OwnerUsage `json:"owners"` // the most CPU hours first
}

// OwnerUsage is the sum of one owner's attempts, including the running ones.
type OwnerUsage struct {
	Owner    string  `json:"owner"`
	Login    string  `json:"owner_name,omitempty"` // as in TaskInfo
	Member   bool    `json:"member"`               // of a task group, so Owner is a UID on the drive
	Tasks    uint64  `json:"tasks"`
	CPUHours float64 `json:"cpu_hours"` // run time multiplied by the allocated CPUs
	GPUHours float64 `json:"gpu_hours"` // run time multiplied by the allocated GPUs
}

// usage serves "task/usage".
func (t *taskHandler) usage(ctx context.Context, req UsageAsk) (UsageReport, error) {
	if req.Since < 0 {
		return UsageReport{}, fault.New("task stats", fault.Invalid, "the period cannot be negative")
	}

	now := time.Now().UTC()
	since := now.Add(-min(cmp.Or(req.Since, usagePeriodMax), usagePeriodMax)).Truncate(24 * time.Hour)
	doc := UsageReport{Schema: Schema, Since: since, Owners: []OwnerUsage{}}
	r, err := t.log.askFresh(ctx,
		plane.Ask{What: plane.AskUsage, From: uint64(since.UnixNano()), Number: uint64(now.UnixNano())})

	hours := func(micros uint64) float64 { return float64(micros) / float64(time.Hour.Microseconds()) }
	for _, u := range r.Usage {
		task := plane.Task{Owner: u.Owner, Spec: plane.Spec{Login: u.Login}}
		if !isVisible(ctx, &task) {
			continue
		}
		doc.Owners = append(doc.Owners, OwnerUsage{
			Owner:    plane.OwnerName(u.Owner),
			Login:    t.logins.ofTask(&task),
			Member:   plane.IsMember(u.Owner),
			Tasks:    u.Tasks,
			CPUHours: hours(u.CPU),
			GPUHours: hours(u.GPU),
		})
	}

	slices.SortStableFunc(doc.Owners, func(a, b OwnerUsage) int { return cmp.Compare(b.CPUHours, a.CPUHours) })
	return doc, err
}
