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

var unmetLayoutsVerb = registerVerb(verbSpec[UnmetLayouts]{
	name:      "unmet-layouts",
	access:    checkedByNode,
	isPassive: always,
	answer:    func(r verbCall) (UnmetLayouts, error) { return r.node.UnmetLayouts(r.ctx, r.Timeout) },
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

var fitLayoutsVerb = registerVerb(verbSpec[UnmetLayouts]{
	name: "fit-layouts",
	action: func(q verbArgs) (auditedClusterChange, bool) {
		return auditedClusterChange{command: "layout fit"}, q.Yes
	},
	answer: func(r verbCall) (UnmetLayouts, error) { return r.node.FitLayouts(r.ctx, r.Yes) },
})

func (c *Client) FitLayouts(ctx context.Context, yes bool) (UnmetLayouts, error) {
	return fitLayoutsVerb.call(ctx, c, verbArgs{Yes: yes})
}
