// Package raft is the log that all peers share. Every peer applies the same entries in the same order.
//
// The package does not know about files. Any peer can propose a body (Propose). The proposal travels to the leader,
// which packs many proposals into one entry. A majority of the voters syncs the entry, and every peer's Machine applies
// it. The entry is released once every mount that holds a lease has acknowledged it, which means that the mount's
// kernel has dropped the old state (package lease). Propose returns after the release. ProposeApplied and
// ProposeLasting return when the entry is applied here. The fields Session and Seq ensure that a Proposal is applied
// once, however often it was sent.
//
// There are two layers:
//
//   - Core decides. It owns the consensus library (etcd's, as a pure state machine), both ends of the leases, the
//     unsettled proposals and the membership. Events go in and Effects come out. It has no goroutine, clock, network
//     or disk, so a simulator can run several Cores against each other and repeat a run exactly.
//   - Group acts. A goroutine that has an event passes it to the Core directly, and carries out the effects. Only one
//     goroutine does so at a time. In addition, one goroutine writes the log (package wal), one owns the Machine, and
//     one drives the ticks.
//
// A peer syncs a promise (a vote, or the acknowledgement of an entry) to its disk before it sends the promise. The
// consensus library's asynchronous storage protocol attaches each promise to the write it depends on. A leader sends
// entries to the followers while it is still writing them to its own log. A peer applies an entry only after syncing
// it.
//
// In theory an op costs one round trip, one sync at the leader and, at the same time, one sync at each follower.
// Followers prepare an entry while they sync it (Preparer). Their kernels drop the caches that the entry will affect,
// and each follower reports this with its acknowledgement (lease.Prepared). The leader's own kernel drops its caches
// after the commit. So the release follows the commit without another round trip. Followers learn of the commit and the
// release with the next entry, or after a short time (Later), or immediately if a caller on the follower waits (Hurry).
// In a stream of ops each follower receives one message and sends one message per op. Each message is one TLS record:
// one system call for the sender, two for the receiver.
//
// A distant proposer does not wait for the leader's commit index and release. It gets the acknowledgements directly,
// and the leader prepares such an entry, too (shortcut.go).
//
// An entry that arrives before its predecessor is committed is not prepared. It costs one more round, for the commit
// and for the reports. During a sync, the next entry collects new proposals, up to 256 ops or 512 KiB.
//
// A follower that lacks much of the log gets a snapshot instead, if that is less work (balance.go). The machine's
// state is flushed from time to time. The log up to the flushed state can then be cut, and a start replays little.
//
// Memory: log data up to wal.Options.CacheBytes, 32 MiB of uncommitted entries, 4 MiB of entries being applied, 1024
// proposals of this peer, and 8192 of other peers at the leader.
package raft
