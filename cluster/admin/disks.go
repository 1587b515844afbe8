package admin

import (
	"context"
	"time"

	"dfs/net/cluster"
	"dfs/net/fault"
)

// DiskAsk names a disk of this peer.
type DiskAsk struct {
	Path      string `json:"path"`            // absolute; to remove a disk, also the beginning of its id
	Bytes     int64  `json:"bytes,omitempty"` // the most that it may take; 0: what is free
	ForceLost bool   `json:"force_lost,omitempty"`
}

// States of a Disk.
const (
	DiskOK       = "ok"
	DiskRemoving = "removing"
	DiskMissing  = "missing"
	DiskFailed   = "failed"
	DiskRemoved  = "removed" // only in the answer to a removal
)

// Disks is the output of `dfsctl disk list`.
type Disks struct {
	Schema int         `json:"schema"`
	Peers  []PeerDisks `json:"peers"` // sorted by name
}

// PeerDisks lists the disks of a member, its data directory first.
type PeerDisks struct {
	Peer    string `json:"peer"`
	Name    string `json:"name"`
	Disks   []Disk `json:"disks"`
	Unknown string `json:"unknown,omitempty"` // for people: why its disks are not known
}

// Disk is a directory in which a peer stores data.
type Disk struct {
	Schema  int    `json:"schema,omitempty"`
	ID      string `json:"id"`
	Path    string `json:"path"`
	Data    bool   `json:"data"` // it is the data directory
	State   string `json:"state"`
	Problem string `json:"problem,omitempty"` // for people: why it is out of use, or its removal does not go on
	Shares  string `json:"shares,omitempty"`  // another disk of the peer on the same file system

	// nvme, ssd, hdd, usb, card, virtual, mixed or unknown; "" while it is out of use, or if its peer is too old
	Kind string `json:"kind,omitempty"`
	SSD  bool   `json:"ssd,omitempty"` // it counts as an SSD, by its kind or by the setting ssd

	StoredBytes   int64 `json:"stored_bytes"` // this and the capacity are 0 while it is missing or has failed
	CapacityBytes int64 `json:"capacity_bytes"`
	LimitBytes    int64 `json:"limit_bytes"`           // the size that it was given; 0: what is free
	MovedBytes    int64 `json:"moved_bytes,omitempty"` // by its removal so far

	// while it is out of use, and about to be given up
	Verification *cluster.Verification `json:"verification,omitempty"`

	Since    time.Time `json:"since,omitzero"`     // when it went out of use
	RepairAt time.Time `json:"repair_at,omitzero"` // when its copies are made again, if it stays missing

	Rebuilding bool `json:"rebuilding,omitempty"` // it is out of use until its index is rebuilt
	Copied     bool `json:"copied,omitempty"`     // it is out of use until the copy in its place is added
}

// Out reports whether the disk is missing or has failed.
func (d Disk) Out() bool { return d.State == DiskMissing || d.State == DiskFailed }

// Advice returns the next step for a disk that is out of use.
func (d Disk) Advice() string {
	switch {
	case d.Rebuilding:
		return "wait; it returns by itself"
	case d.Copied:
		return "once the copy is complete: dfsctl disk add " + d.Path
	case d.Data:
		return "look for errors of the disk (dmesg), then start the peer again"
	case d.State == DiskMissing:
		return "mount it; if it is gone for good: dfsctl disk remove " + d.Path
	}
	return "check it and mount it again, or remove it: dfsctl disk remove " + d.Path
}

// DiskHandler lists the disks of all peers, and manages those of this peer.
type DiskHandler interface {
	// Disks asks all members for their disks, or only this one.
	Disks(ctx context.Context, here bool) (Disks, error)
	// AddDisk gives this peer a further disk, or changes the size of one.
	AddDisk(ctx context.Context, ask DiskAsk) (Disk, error)
	// RemoveDisk begins to empty and remove a disk of this peer. It returns fault.NoSpace if the others lack the room.
	RemoveDisk(ctx context.Context, ask DiskAsk) (Disk, error)
	// RaiseCapacity puts a larger value of the setting capacity into effect, without storing it.
	RaiseCapacity(ctx context.Context, bytes int64) error
}

var disksVerb = registerVerb(verbSpec[DiskHandler, Disks]{
	name:   "disks",
	access: everybody,
	answer: func(h DiskHandler, r verbCall) (Disks, error) { return h.Disks(r.ctx, r.Quick) },
})

func (c *Client) Disks(ctx context.Context, here bool) (Disks, error) {
	return disksVerb.call(ctx, c, verbArgs{Quick: here})
}

// withDiskRequest returns an answer that checks the DiskAsk, and passes it to a method.
func withDiskRequest(
	method func(DiskHandler, context.Context, DiskAsk) (Disk, error),
) func(DiskHandler, verbCall) (Disk, error) {
	return func(h DiskHandler, r verbCall) (doc Disk, err error) {
		if r.Disk.Path == "" || r.Disk.Bytes < 0 {
			return doc, fault.New("disk", fault.Invalid, "a path is needed, and a size is not negative")
		}
		return method(h, r.ctx, r.Disk)
	}
}

var addDiskVerb = registerVerb(verbSpec[DiskHandler, Disk]{
	name:             "disk-add",
	allowedIfRemoved: always,
	action: func(q verbArgs) (auditedClusterChange, bool) {
		return auditedClusterChange{command: "disk add", target: q.Disk.Path, ownerAllowed: true}, true
	},
	answer: withDiskRequest(DiskHandler.AddDisk),
})

func (c *Client) AddDisk(ctx context.Context, ask DiskAsk) (Disk, error) {
	return addDiskVerb.call(ctx, c, verbArgs{Disk: ask})
}

var removeDiskVerb = registerVerb(verbSpec[DiskHandler, Disk]{
	name:              "disk-remove",
	allowedIfRemoved:  always,
	allowedBelowFloor: always,
	action: func(q verbArgs) (auditedClusterChange, bool) {
		return auditedClusterChange{
			command:      "disk remove" + flagIf(q.Disk.ForceLost, "--force-lost"),
			target:       q.Disk.Path,
			ownerAllowed: true,
		}, true
	},
	answer: withDiskRequest(DiskHandler.RemoveDisk),
})

func (c *Client) RemoveDisk(ctx context.Context, ask DiskAsk) (Disk, error) {
	return removeDiskVerb.call(ctx, c, verbArgs{Disk: ask})
}

var capacityVerb = registerVerb(verbSpec[DiskHandler, noReply]{
	name:   "capacity",
	answer: func(h DiskHandler, r verbCall) (noReply, error) { return nil, h.RaiseCapacity(r.ctx, r.Disk.Bytes) },
})

func (c *Client) RaiseCapacity(ctx context.Context, bytes int64) error {
	return capacityVerb.send(ctx, c, verbArgs{Disk: DiskAsk{Bytes: bytes}}, nil)
}
