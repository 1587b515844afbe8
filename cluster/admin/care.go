package admin

import (
	"context"
	"time"

	"dfs/net/cluster"
)

// MaintenanceMax is the longest maintenance: a member that is away for longer should be removed.
const MaintenanceMax = 30 * 24 * time.Hour

// Maintainer is implemented by nodes that repair and move data by themselves.
type Maintainer interface {
	// MaintainPeer has the copies of a member not be made elsewhere for so long, however long it is away.
	MaintainPeer(ctx context.Context, ask Maintenance) (Maintenance, error)

	// DrainPeer has all that a member holds moved to others, and gives it nothing new. It returns at once.
	DrainPeer(ctx context.Context, ask Drain) (Drain, error)
}

// Drain is which member is to be emptied, and how far that is.
type Drain struct {
	Schema      int    `json:"schema,omitempty"`
	Peer        string `json:"peer"`
	Undo        bool   `json:"undo,omitempty"` // it takes data again
	Look        bool   `json:"look,omitempty"` // change nothing
	State       string `json:"state,omitempty"`
	HeldExtents uint64 `json:"held_extents"` // replicas that are still on it
	HeldBytes   int64  `json:"held_bytes"`
	CopyBytes   int64  `json:"copy_bytes"` // part of it that still has too few copies elsewhere

	// of a member that leaves, once its data is copied
	Verification *cluster.Verification `json:"verification,omitempty"`

	SecondsLeft *float64 `json:"seconds_left,omitempty"` // at the speed of the last half minute; absent: unknown
}

// Maintenance is how long a member may be away without being repaired around.
type Maintenance struct {
	Schema int           `json:"schema,omitempty"`
	Peer   string        `json:"peer"`
	For    time.Duration `json:"for_ns"`          // 0 ends it
	Until  *time.Time    `json:"until,omitempty"` // of the answer
	Late   bool          `json:"late,omitempty"`  // of the answer: its copies are already being made elsewhere
}

func (c *Client) MaintainPeer(ctx context.Context, ask Maintenance) (m Maintenance, err error) {
	return m, c.ask(ctx, "maintenance", question{Care: &ask}, &m)
}

func (c *Client) DrainPeer(ctx context.Context, ask Drain) (d Drain, err error) {
	return d, c.ask(ctx, "drain", question{Drain: &ask}, &d)
}
