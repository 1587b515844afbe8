package supervisor

import (
	"time"

	"dfs/blockstore/disk"
	"dfs/cmd/internal/host/peerconf"
	"dfs/fs/mount/holder"
)

// DaemonConfig is a daemon's configuration.
type DaemonConfig struct {
	peerconf.Config

	Token       string            // join with this token; "": start again, or create a cluster if there is no identity
	JoinCommand string            // repeats that join, for advice
	JoinFlags   map[string]string // to remember before that join is complete

	Lock      [32]byte // key of the locked identity; zero if it is not locked
	Existing  bool     // this peer has served before: do not create a new one if the directory lacks its identity
	KeepMount bool     // after a failure the mount stays in place for the next daemon
	OldKernel bool     // behave as on kernels before 6.16
	OldFiles  bool     // every file counts as old enough for a long name
	Version   string
	Pin       disk.MountPin      // of the data directory's mount, held by the supervisor
	Holder    *holder.DaemonLink `json:"-"`
	Opening   func(string)       `json:"-"` // see node.Config

	// For tests: shorter times and smaller sizes.
	VoterGrace    time.Duration // DFS_VOTER_GRACE
	SessionExpiry time.Duration // DFS_SESSION_EXPIRY
	RestAfter     time.Duration // DFS_REST_AFTER
	LogKeep       uint64        // DFS_LOG_KEEP
	Calm          time.Duration // DFS_DEFRAG_AFTER
	StripeAfter   time.Duration // DFS_STRIPE_AFTER
	SurplusAfter  time.Duration // DFS_SURPLUS_AFTER
}
