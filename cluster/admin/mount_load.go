package admin

import "context"

// MountLoads has the busiest users and programs of the mounts. It says what people are doing, so it must never become
// part of the status, the metrics or a bundle.
type MountLoads struct {
	Mounts []MountLoad `json:"mounts"` // by the name of the peer

	OnlyOwnRows     bool `json:"only_own_rows,omitempty"`     // the caller may not see other users
	OnlyThisMachine bool `json:"only_this_machine,omitempty"` // this peer is no admin
}

// MountLoad is the load of one peer's mount in the last seconds. Its rows begin with the busiest.
type MountLoad struct {
	Peer     string    `json:"peer"`
	Users    []LoadRow `json:"users"`
	Programs []LoadRow `json:"programs"`
	Error    string    `json:"error,omitempty"` // for people: why the load is unknown
}

// LoadRowsMax is the most users, and the most programs, of a MountLoad.
const LoadRowsMax = 50

// UnknownTask is LoadRow.Task for the tasks whose IDs are unknown, usually because they have just ended.
const UnknownTask = "unknown"

// LoadRow is the load that a user causes, in total or with one program or task.
type LoadRow struct {
	UID     *uint32 `json:"uid"`               // of this machine; nil if the kernel has named no user
	User    string  `json:"user,omitempty"`    // the name, if it is known
	Program string  `json:"program,omitempty"` // the name, if it is known; never set for a task
	Task    string  `json:"task,omitempty"`    // the ID, or UnknownTask

	Operations float64 `json:"operations_per_second"`
	Read       float64 `json:"read_bytes_per_second"`
	Written    float64 `json:"written_bytes_per_second"`
}

// MountLoadHandler tells who keeps the mounts busy.
type MountLoadHandler interface {
	// MountLoads returns the rows that the CallerCredentials may see. It takes a second, unless it was just called.
	MountLoads(ctx context.Context) (MountLoads, error)
}

var mountLoadsVerb = registerVerb(verbSpec[MountLoadHandler, MountLoads]{
	name:      "mount-loads",
	access:    checkedByNode,
	isPassive: always,
	answer:    withoutArgs(MountLoadHandler.MountLoads),
})

func (c *Client) MountLoads(ctx context.Context) (MountLoads, error) {
	return mountLoadsVerb.call(ctx, c, verbArgs{})
}
