package admin

import (
	"context"
	"time"
)

// UnmetLayouts describes the data whose layouts ask for more copies than all members can hold.
type UnmetLayouts struct {
	Schema    int   `json:"schema"`
	Bytes     int64 `json:"bytes"`
	CopiesMax int   `json:"copies_max"` // that the members can hold, absent ones included
	Lowered   int   `json:"lowered"`    // layouts that FitLayouts has just changed

	Pending int `json:"pending,omitempty"` // layouts that FitLayouts would change with a confirmation

	Files      []UnmetFile `json:"files,omitempty"`      // some of those that the caller may see
	Incomplete bool        `json:"incomplete,omitempty"` // the time for the search was over
}

// UnmetFile is a file in the drive, in a snapshot or in the trash.
type UnmetFile struct {
	Path    Path `json:"path"`
	InTrash bool `json:"in_trash,omitempty"`
}

// FitLayoutsCommand ends all unmet layouts.
const FitLayoutsCommand = "dfsctl layout fit"

// unmetSearchTime limits the search of a command that only mentions unmet layouts.
const unmetSearchTime = 2 * time.Second

// UnmetLayoutHandler finds and lowers the layouts for which the cluster has too few members.
type UnmetLayoutHandler interface {
	// UnmetLayouts finds the data that asks for more copies than all members can hold. It searches for at most the
	// given time; 0 is no limit.
	UnmetLayouts(ctx context.Context, limit time.Duration) (UnmetLayouts, error)
	// DrainBlockers names some files that keep data on a draining peer, because the other members are too few for their
	// copies. It searches for at most the given time.
	DrainBlockers(ctx context.Context, peer string, limit time.Duration) ([]UnmetFile, error)
	// FitLayouts lowers all such layouts to what the members can hold, also in the trash and in snapshots. Without
	// yes it only counts them.
	FitLayouts(ctx context.Context, yes bool) (UnmetLayouts, error)
}

var unmetLayoutsVerb = registerVerb(verbSpec[UnmetLayoutHandler, UnmetLayouts]{
	name:      "unmet-layouts",
	access:    checkedByNode,
	isPassive: always,
	answer:    func(h UnmetLayoutHandler, r verbCall) (UnmetLayouts, error) { return h.UnmetLayouts(r.ctx, r.Timeout) },
})

func (c *Client) UnmetLayouts(ctx context.Context, limit time.Duration) (UnmetLayouts, error) {
	return unmetLayoutsVerb.call(ctx, c, verbArgs{Timeout: limit})
}

// UnmetLayoutsOf returns the details of a status with unmet layouts. Otherwise, or after an error, it returns nil.
func (c *Client) UnmetLayoutsOf(ctx context.Context, status Status) *UnmetLayouts {
	if status.Repair.UnmetBytes == 0 {
		return nil
	}
	doc, err := c.UnmetLayouts(ctx, unmetSearchTime)
	if err != nil || doc.Bytes == 0 {
		return nil
	}
	return &doc
}

var fitLayoutsVerb = registerVerb(verbSpec[UnmetLayoutHandler, UnmetLayouts]{
	name: "fit-layouts",
	action: func(q verbArgs) (auditedClusterChange, bool) {
		return auditedClusterChange{command: "layout fit"}, q.Yes
	},
	answer: func(h UnmetLayoutHandler, r verbCall) (UnmetLayouts, error) { return h.FitLayouts(r.ctx, r.Yes) },
})

func (c *Client) FitLayouts(ctx context.Context, yes bool) (UnmetLayouts, error) {
	return fitLayoutsVerb.call(ctx, c, verbArgs{Yes: yes})
}
