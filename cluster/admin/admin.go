// Package admin lets people and programs ask a peer about itself and its cluster. It has two servers: the control
// socket for the owner of the data directory, and a small HTTP server for dashboards and metrics.
//
// The control socket is DATA/control.sock with mode 0600: a program that can open it may do everything. It speaks
// HTTP with JSON bodies, with one POST per question. It refuses unknown fields and bodies over 64 KiB. Client is the
// other end and has the methods of the handlers. A program therefore need not know whether it speaks to a peer directly
// or through a socket.
//
// Each verb has one description, beside its documents and its method of Client. The route, the rights and the audit
// record follow from it; verb.go explains its fields. The verbs of a subject call one small interface, their handler,
// such as QuotaHandler. A ManagedPeer implements the handlers of the verbs that it answers.
//
// The HTTP server answers only GET: a page for people at /, Prometheus metrics at /metrics, and /health. It refuses
// host names that it was not told to serve (DNS rebinding) and foreign origins. It requires a password from clients
// that do not connect over loopback.
package admin

import "time"

// Schema is the version of the JSON documents. Fields may be added under it, but never renamed.
const Schema = 1

// Health of a cluster, as seen by one peer.
const (
	Healthy     = "healthy"     // every storing member is alive, voters are at their target, no extent lacks copies
	Degraded    = "degraded"    // the drive works, but it is less safe than requested, or some data is unreadable
	Unavailable = "unavailable" // no quorum, or no mount
)

// Whether the private key of a peer needs a passphrase or a key file.
const (
	KeyLocked = "locked"
	KeyPlain  = "plain" // encryption protects only disks that were separated from identity/
)

// Status is the output of `dfsctl status`.
type Status struct {
	Schema       int           `json:"schema"`
	Cluster      ClusterStatus `json:"cluster"`
	Self         SelfStatus    `json:"self"`
	Peers        []PeerStatus  `json:"peers"`
	Repair       RepairStatus  `json:"repair"`
	Trash        TrashStatus   `json:"trash"`
	Rebalance    Balancing     `json:"rebalance"`
	Encryption   Encryption    `json:"encryption"`
	FullQuotas   int           `json:"full_quotas"`   // directories; see DirQuota.Full
	PendingBytes int64         `json:"pending_bytes"` // dirty data on this peer that is not yet placed

	Space     *SpaceStatus   `json:"space,omitempty"` // absent while the state cannot be read
	Snapshots SnapshotStatus `json:"snapshots"`
	Shortened Shortened      `json:"shortened,omitzero"`

	FailedSaves FailedSaves      `json:"failed_saves,omitzero"`
	OpenDeleted OpenDeletedFiles `json:"open_deleted,omitzero"`

	// StuckFiles are some of the files whose last writes the drive does not take from this mount. Cluster.Reason only
	// counts them, because everybody can read it on the status page.
	StuckFiles []Path `json:"stuck_files,omitempty"`
	// LaggingFile is one of the files that survive fewer failures than their layout until they are converted.
	LaggingFile Path `json:"lagging_file,omitempty"`
	// HiddenFiles are some of the names in the local directory below the mount. Ordinary users get none.
	HiddenFiles []string `json:"hidden_files,omitempty"`

	Backups  []BackupStatus      `json:"backups,omitempty"`
	Restores []UnfinishedRestore `json:"unfinished_restores,omitempty"` // those that this peer has begun
}

// ClusterStatus is the part of the status that all peers share.
type ClusterStatus struct {
	ID          string `json:"id"`
	Name        string `json:"name"`
	Epoch       string `json:"epoch"` // "0" until the cluster was recovered from a lost majority
	Health      string `json:"health"`
	Reason      string `json:"reason"`                 // for people: why the cluster is not healthy
	NextFailure string `json:"next_failure,omitempty"` // the effect of one more failed peer
	// for people: the data that no peer can supply now, with the command that lists it. Reason begins with it, too
	Unreadable   string `json:"unreadable,omitempty"`
	Full         bool   `json:"full,omitempty"`        // writes or new names have no room; see Note
	Unverified   string `json:"unverified,omitempty"`  // for people: the scrub that a disk waits for
	Note         string `json:"note,omitempty"`        // for people: a risk that no repair can remove
	VoteAdvice   string `json:"vote_advice,omitempty"` // for people: the command that lets the drive survive more
	Term         uint64 `json:"term"`
	Leader       string `json:"leader"` // peer id; empty when there is none
	Copies       int    `json:"copies"` // copies required by the root's layout at this number of peers
	Voters       int    `json:"voters"`
	VotersTarget int    `json:"voters_target"`
	Index        uint64 `json:"index"` // newest log index applied here
	FormatLevel  uint32 `json:"format_level"`
	FormatReason string `json:"format_reason"` // for people: the members that hold the level back; "": none
	DataKey      uint32 `json:"data_key"`      // generation of the key for the contents of new files; 0: they are plain

	ClockProblem string `json:"clock_problem,omitempty"` // for people: the clocks that differ by over a minute

	SlowMount string `json:"slow_mount,omitempty"` // name of a peer for whose mount the changes of others keep waiting
	Losses    uint64 `json:"losses,omitempty"`     // how often data was given up with --force-lost
}

// SelfStatus is the status of the peer that answers. Addresses are HOST:PORT as actually bound, and empty when off.
type SelfStatus struct {
	ID     string `json:"id"`
	Name   string `json:"name"`
	Data   string `json:"data"`
	Mount  string `json:"mount"`
	HTTP   string `json:"http"`
	Listen string `json:"listen"`
	Plane  string `json:"plane"`
	Ready  bool   `json:"ready"` // this mount serves reads and writes; without a mount: this peer does
	Reason string `json:"reason,omitempty"`
	Next   string `json:"next,omitempty"`   // the command to run when this peer will not serve again by itself
	Advice string `json:"advice,omitempty"` // for people: what to try if no other member can be reached

	Meanwhile string `json:"meanwhile,omitempty"`  // for people: how to read files while this peer is cut off
	IfStopped string `json:"if_stopped,omitempty"` // for people: what a stop of this peer would cost the others

	ByRoot    bool `json:"by_root,omitempty"`   // root runs this peer, so other users need sudo to administer it
	Unmounted bool `json:"unmounted,omitempty"` // another program unmounted the drive; this peer only serves the others
	Removed   bool `json:"removed,omitempty"`   // a recovered drive has removed this peer, which must join anew
	Resting   bool `json:"resting,omitempty"`   // the mount is unused, and has given up its caches and its lease

	ReadsLastState bool      `json:"reads_last_state,omitempty"` // not ready, but --when-cut-off read is in effect
	LastChange     time.Time `json:"last_change,omitzero"`       // then: the newest change that it has, if known

	ReadBytes    uint64 `json:"read_bytes"` // by programs on this peer, since the daemon started
	WrittenBytes uint64 `json:"written_bytes"`

	Disks []Disk `json:"disks,omitempty"` // the data directory first

	// finished share of a catch-up; absent while this peer lacks few entries
	CatchUpPercent *int `json:"catch_up_percent,omitempty"`

	Inotify *InotifyStatus `json:"inotify,omitempty"` // absent while that setting is off
}

// InotifyStatus counts what inotify has heard of other machines since the daemon started.
type InotifyStatus struct {
	Mode    string `json:"mode"`    // watched or all
	Changes uint64 `json:"changes"` // that were reported
	Gaps    uint64 `json:"gaps"`    // times that watchers may have missed changes

	LastGap *time.Time `json:"last_gap,omitempty"`
}

// PeerStatus is one member.
type PeerStatus struct {
	ID            string `json:"id"`
	Name          string `json:"name"`
	Addr          string `json:"addr"`
	Zone          string `json:"zone"`
	State         string `json:"state"`
	Voter         bool   `json:"voter"`
	Vote          string `json:"vote"`     // its --vote
	Role          string `json:"role"`     // admin, user or reader
	Version       string `json:"version"`  // of its dfsd; "": not heard since this peer started
	NoStore       bool   `json:"no_store"` // it runs with --no-store
	StoredBytes   int64  `json:"stored_bytes"`
	CapacityBytes int64  `json:"capacity_bytes"`
	LatencyNS     int64  `json:"latency_ns"`   // of an acknowledged block write, including the disk; 0: unknown
	Trouble       string `json:"trouble"`      // a problem reported by the peer; "": none
	FormatLevel   uint32 `json:"format_level"` // highest level that it understands; 0: unknown
	PrivateKey    string `json:"private_key"`  // KeyLocked, KeyPlain, or "": unknown
	// how this peer reaches it: "direct", "inbound" (it dials, because it cannot be dialled), "relayed"; "": no link
	// now
	Link  string `json:"link"`
	Relay string `json:"relay,omitempty"` // the peer that relays

	// in Status: the part of its room that a sum must leave out, because other peers offer it on the same disk
	OverlapBytes int64 `json:"overlap_bytes,omitempty"`

	DiskTrouble   string `json:"disk_trouble,omitempty"`   // for people: a disk that it goes on without
	RepairProblem string `json:"repair_problem,omitempty"` // for people: it is away, and why copies will stay missing

	Far *FarStatus `json:"copy_later,omitempty"` // absent if it gets its copies at once

	Away       bool   `json:"away,omitempty"`        // also if State is "draining" or "lost"
	AwayReason string `json:"away_reason,omitempty"` // what it said when it went away, such as AwayStopped; "": nothing

	AwaySince        *time.Time `json:"away_since,omitempty"`
	RepairAt         *time.Time `json:"repair_at,omitempty"`   // when its data is copied to others, if it stays away
	RepairDone       bool       `json:"repair_done,omitempty"` // its copies no longer count, and none is missing
	MaintenanceUntil *time.Time `json:"maintenance_until,omitempty"`
}

// Values of PeerStatus.AwayReason.
const (
	AwayStopped     = "stopped"
	AwayAsleep      = "asleep"
	AwayDiskFailed  = "disk_failed"
	AwayDataMissing = "data_missing"
)

// AwayText returns AwayReason for people, or "".
func (p PeerStatus) AwayText() string {
	switch p.AwayReason {
	case AwayStopped:
		return "it was stopped"
	case AwayAsleep:
		return "it went to sleep"
	case AwayDiskFailed:
		return "its data disk has failed"
	case AwayDataMissing:
		return "its data directory was removed or replaced"
	}
	return ""
}

// FarStatus describes a member with --copy-later. RepairStatus leaves its copies out.
type FarStatus struct {
	BytesPerSecond int64      `json:"bytes_per_second"`
	BehindBytes    int64      `json:"behind_bytes"`           // wait for it
	BehindSince    *time.Time `json:"behind_since,omitempty"` // absent until some have waited for a minute
	ExcludedBytes  int64      `json:"excluded_bytes"`         // their layouts keep them from it
	Full           bool       `json:"full,omitempty"`         // bytes wait, and it has no room for them

	State        *time.Time `json:"state,omitempty"`         // it has the whole drive as it was then
	StateCurrent bool       `json:"state_current,omitempty"` // nothing has changed since
	NoState      string     `json:"no_state,omitempty"`      // why State is absent
}

// SpaceStatus is the space of the drive in bytes of files. Copies are not counted, and the trash counts as free.
type SpaceStatus struct {
	UsedBytes int64 `json:"used_bytes"` // by files and snapshots
	FreeBytes int64 `json:"free_bytes"` // can be written now with the layout of the top directory, as in df
}

// Optional reports whether the cluster is complete without p: see cluster.Peer.Optional.
func (p PeerStatus) Optional() bool { return p.NoStore && !p.Voter }

// StateText returns the state of p for people.
func (p PeerStatus) StateText() string { return StateText(p.State) }

// StateText returns a member's state for people. One that JSON calls dead has usually just been switched off.
func StateText(state string) string {
	if state == "dead" {
		return "away"
	}
	return state
}

// RepairStatus describes extents that are not where their layouts want them.
type RepairStatus struct {
	ExtentsBelowTarget uint64 `json:"extents_below_target"`
	BytesBelowTarget   int64  `json:"bytes_below_target"`
	CrowdedBytes       int64  `json:"crowded_bytes"`    // of those: with all copies, but in too few machines or zones
	UnreadableBytes    int64  `json:"unreadable_bytes"` // no peer can supply them now; may be too high
	Running            bool   `json:"running"`
	DoneBytes          int64  `json:"done_bytes"` // copied since all extents had their copies

	// The part of BytesBelowTarget that asks for more copies than all members can hold. See UnmetLayouts.
	UnmetBytes int64 `json:"unmet_bytes,omitempty"`

	// A disk is away, and the amounts below target leave out its copies. UnreadableBytes is an upper bound.
	Uncounted bool `json:"uncounted,omitempty"`

	SecondsLeft *float64 `json:"seconds_left,omitempty"` // at the speed of the last half minute; absent: unknown

	// damaged or missing on the peers' disks, found and not yet healed
	BadReplicas     int    `json:"bad_replicas"`
	DamagedReplicas int    `json:"damaged_replicas"` // of those: some block has no good replica left
	Here            Health `json:"here"`             // this peer's own counts
}

// Layout is the layout of a directory or file.
type Layout struct {
	Schema     int    `json:"schema,omitempty"`
	Copies     int    `json:"copies"` // 0: auto
	UnitBlocks int    `json:"unit_blocks"`
	Policy     string `json:"policy"`
	Zones      int    `json:"zones"`
	Data       int    `json:"data"`
	Parity     int    `json:"parity"`
	Text       string `json:"text,omitempty"`   // in the syntax of `layout set`
	Trash      string `json:"trash,omitempty"`  // of a directory: how long removed files are kept, or "off"
	Commit     string `json:"commit,omitempty"` // CommitClose or CommitWriteBack; absent for the default
	// for people: the part of the layout that the current peers cannot satisfy
	Note string `json:"note,omitempty"`
}

// Values of the setting "commit" of a layout.
const (
	CommitAuto      = "auto"
	CommitClose     = "close"
	CommitWriteBack = "writeback"
)

// Where lists the parts of a file in the peers' stores.
type Where struct {
	Schema  int      `json:"schema"`
	Path    string   `json:"path"`
	Name    []byte   `json:"path_bytes,omitempty"` // the path itself, if it is not UTF-8
	Ino     uint64   `json:"ino"`
	Size    int64    `json:"size"`
	Layout  Layout   `json:"layout"`
	Extents []Extent `json:"extents"`
	// for people: why the first unsafe extent is not as the layout asks; absent if all are safe
	Unsafe string `json:"unsafe,omitempty"`
	Next   int64  `json:"next,omitempty"` // offset at which the list continues; 0: the list is complete
}

// Extent is one piece of a file.
type Extent struct {
	Offset   int64     `json:"offset"`
	Blocks   int       `json:"blocks"`
	ID       string    `json:"id"`
	Replicas []Replica `json:"replicas"`
	Safe     bool      `json:"safe"` // its replicas, without missing and rotten ones, are where the layout wants them

	Data int `json:"data,omitempty"` // of a stripe: how many of the shards in Replicas restore it
}

// Replica is one copy of an extent. State is ok, missing, rotten, writing, or unreachable: its peer does not answer.
type Replica struct {
	Peer  string `json:"peer"`
	State string `json:"state"`
}

// FileStat is the output of `dfsctl stat`.
type FileStat struct {
	Schema  int       `json:"schema"`
	Path    string    `json:"path"`
	Name    []byte    `json:"path_bytes,omitempty"` // the path itself, if it is not UTF-8
	Ino     uint64    `json:"ino"`
	Type    string    `json:"type"`
	Mode    string    `json:"mode"` // "0644"
	UID     uint32    `json:"uid"`
	GID     uint32    `json:"gid"`
	Nlink   uint32    `json:"nlink"`
	Size    int64     `json:"size"`
	Blocks  uint64    `json:"blocks"`  // of 512 bytes, without holes
	Extents uint64    `json:"extents"` // extents that contain them, which are records in the metadata
	Mtime   time.Time `json:"mtime"`
	Ctime   time.Time `json:"ctime"`
	Changed uint64    `json:"changed"` // log index of the last change of attributes
	Written uint64    `json:"written"` // log index of the last change of bytes
	Layout  Layout    `json:"layout"`
}

// Metric is one value for /metrics. Names begin with "dfs_", and a counter's name ends in "_total". Units are bytes
// and seconds.
type Metric struct {
	Name    string
	Help    string
	Counter bool // otherwise a gauge
	Labels  []MetricLabel
	Value   float64
	Times   *DurationHistogram // makes it a histogram; Value is ignored
}

// DurationHistogram counts durations by class.
type DurationHistogram struct {
	Count uint64
	Sum   float64            // seconds
	Upto  map[float64]uint64 // how many took at most the key's seconds
}

// MetricLabel qualifies a metric. Series with the same name have the same label names in the same order.
type MetricLabel struct{ Name, Value string }
