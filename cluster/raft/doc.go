// Package raft is the log that all peers share. Every peer applies the same entries in the same order.
//
// The package does not know about files. Any peer can propose a body (Propose). The proposal travels to the leader,
// which packs many proposals into one entry. A majority of the voters syncs the entry, and every peer's state machine
// (Machine) applies it. Each mount then makes its kernel drop the old state, and reports that to the leader. When all
// mounts with a lease have done so, the leader releases the entry (package lease). Propose returns after the release.
// ProposeApplied and ProposeLasting return when the entry is applied here. The fields Session and Seq ensure that a
// Proposal is applied once, however often it was sent.
//
// There are two layers:
//
//   - Core decides. It owns the consensus library (etcd's, as a pure state machine), this peer's lease, the leader's
//     table of leases, the pending proposals and the membership. Events go in and Effects come out. It has no
//     goroutine, clock, network or disk, so a simulator can run several Cores against each other and repeat a run
//     exactly.
//   - Group acts. A goroutine that has an event passes it to the Core directly, and carries out the effects. Only one
//     goroutine does so at a time. In addition, one goroutine writes the log (package wal), one owns the Machine, and
//     one drives the ticks.
//
// A peer sends a vote, or the acknowledgement of an entry, only after it has synced that vote or entry to its disk. A
// leader sends entries to the followers while it is still writing them to its own log. A peer applies an entry only
// after syncing it.
//
// An op of the leader costs one round trip and one sync, because the leader and the followers sync in parallel. The
// release needs no further round trip. While a follower syncs an entry, it also prepares the entry: it computes the
// changes and makes its kernel drop the affected caches (Preparer). It then tells the leader of the sync and of the
// dropped caches together (lease.Prepared). The leader's own kernel drops its caches after the commit.
//
// Followers learn of the commit and the release with the next entry, or after 20 ms (Later). If a caller on a follower
// is waiting, the follower asks for them at once (Hurry). So in a stream of ops, each follower receives one message and
// sends one message per op.
//
// A follower that is far from the leader does not wait for the leader to commit and release its proposals. The other
// peers send their acknowledgements directly to that follower, which counts them itself (shortcut.go).
//
// An entry that arrives before its predecessor is committed is not prepared. Its release costs one more round trip,
// because the kernels drop their caches only after the commit. During a sync, the next entry collects new proposals, up
// to 256 ops or 512 KiB.
//
// A follower that lacks much of the log gets a snapshot instead, if that is less work (balance.go). The machine's
// state is flushed from time to time. The log up to the flushed state can then be cut, and a start replays little.
//
// Memory: log data up to wal.Options.CacheBytes, 32 MiB of uncommitted entries, 4 MiB of entries being applied, 1024
// proposals of this peer, and 8192 of other peers at the leader.
package raft
