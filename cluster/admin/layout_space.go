package admin

import "context"

// Values of ReplicaSpace.Fits.
const (
	FitsYes     = "yes"
	FitsNo      = "no"
	FitsUnknown = "unknown"
)

// ReplicaSpace says whether the peers have space for a higher replica count of a directory.
type ReplicaSpace struct {
	Fits string `json:"fits"`
	// NeededBytes is the disk space of the additional replicas. It covers only data that will follow the new count, and
	// shared extents once.
	NeededBytes int64  `json:"needed_bytes"`
	Warning     string `json:"warning,omitempty"` // a sentence for people, unless Fits is FitsYes
}

// ReplicaSpaceHandler checks a layout against the free space.
type ReplicaSpaceHandler interface {
	// ReplicaSpace checks the settings in text, as SetLayout would apply them to a directory. Unless they raise its
	// replica count, or that of data which awaits its stripes, the result is the zero value.
	ReplicaSpace(ctx context.Context, path, text string) (ReplicaSpace, error)
}

var replicaSpaceVerb = registerVerb(verbSpec[ReplicaSpaceHandler, ReplicaSpace]{
	name:   "replica-space",
	access: fileOwner,
	answer: func(h ReplicaSpaceHandler, r verbCall) (ReplicaSpace, error) {
		return h.ReplicaSpace(r.ctx, r.path(), r.Text)
	},
})

func (c *Client) ReplicaSpace(ctx context.Context, path, text string) (ReplicaSpace, error) {
	return replicaSpaceVerb.call(ctx, c, verbArgs{Path: Path(path), Text: text})
}
