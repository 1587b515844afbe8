// Package raft is the log that all peers share. Every peer applies the same entries in the same order.
//
// The package does not know about files. Any peer can propose an op, which for this package is just a string of bytes,
// called the body (Propose). The proposal travels to the leader, which packs many proposals into one entry. A majority
// of the voters syncs the entry, and every peer's state machine (Machine) applies it. Each mount then makes its kernel
// drop the old state, and reports that to the leader. When all mounts with a lease have done so, the leader releases
// the entry (package lease). Propose returns after the release. ProposeApplied returns earlier, as soon as the
// proposing peer has applied the entry. Each proposal carries its proposer's session and a sequence number, so that it
// is applied once, however often it was sent.
//
// There are two layers:
//
//   - Core decides. It owns the consensus library (etcd's, called "the library" here), this peer's lease, the
//     leader's table of leases, the pending proposals and the membership. Events go in and Effects come out. It has no
//     goroutine, clock, network or disk, so a simulator can run several Cores against each other and repeat a run
//     exactly.
//   - Group acts. It passes events, such as received messages, to the Core, and carries out the effects. A turn is the
//     handling of the waiting events and their effects. Only one turn runs at a time, in the goroutine that brought an
//     event. Group also has goroutines of its own: the writer of the log (package wal), the applier, which owns the
//     Machine, one for late syncs, and one for the ticks.
//
// A peer sends a vote, or the acknowledgement of an entry, only after it has synced that vote or entry to its disk. A
// leader sends entries to the followers while it is still writing them to its own log. A peer applies an entry only
// after syncing it, unless nothing counts on its log (latesync.go).
//
// An op that is proposed on the leader costs one round trip and one sync, because the leader and the followers sync in
// parallel. The release needs no further round trip. While a follower syncs an entry, it also prepares the entry: it
// computes the changes and makes its kernel drop the affected caches (SpeculativeApplier). It then tells the leader of
// the sync and of the dropped caches together (lease.EarlyInvalidationAck). The leader's own kernel drops its caches
// after the commit.
//
// The leader does not send a new commit index or a release immediately. They travel with the next entry, or alone after
// 20 ms (MaxDelay). So in a stream of ops, each follower receives one message and sends one message per op. If a caller
// on a follower waits for a release, the follower asks the leader to send it at once (Hurry).
//
// A follower that is far from the leader does not wait for the leader to commit and release its proposals. The other
// peers send their acknowledgements directly to that follower, which counts them itself (shortcut.go).
//
// A follower prepares an entry only if the entry before it is committed. For an entry that was not prepared, the
// follower's kernel drops its caches after the commit, and the release costs one more round trip.
//
// While the leader syncs an entry, it collects new proposals for the next entry, up to 256 ops or 512 KiB.
//
// A follower that lacks much of the log gets a snapshot instead, if that is less work (catchup.go). From time to time
// the state machine writes its state to disk. The log entries that this state contains can then be deleted, and a
// restart replays only the later entries.
//
// Memory: log data up to wal.Options.CacheBytes, 32 MiB of uncommitted entries, 4 MiB of entries being applied, 1024
// proposals of this peer, and 8192 of other peers at the leader.
//
// The files, by subject:
//
//	the Core         core*.go, effects.go, status.go, progress.go; storage.go and logger.go serve the library
//	the Group        group*.go, loop.go, inbox.go, requests.go, jobs.go, writer.go, applier.go, machine.go
//	an entry's way   propose.go, prepare.go, leases.go, reads.go, shortcut.go, match.go, latesync.go
//	leadership       leader.go, tie.go, stall.go, busiest.go
//	members          members.go, savecommit.go
//	messages         codec.go, delayed.go, repeats.go
//	slow peers       timing.go, laggards.go
//	idle peers       idle.go, batches.go, standby.go
//	snapshots        catchup.go, snapshot_*.go
//	cutting the log  compact.go, flush.go, checkpoint.go
//	recovery         lost.go, survivor.go, mergedlog.go, relation.go, fingerprint.go
package raft
