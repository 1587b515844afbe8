// Package guard runs a process beside the daemon. That process makes the kernel forget a mount's names when the lease
// ends and the daemon does not act itself, for example because it is frozen (coherence.LeaseExpiryWatchdog). A daemon
// that has put the names out of reach postpones the guard.
//
// The daemon starts the process after mounting and before it answers requests. Whenever the process ends, the daemon
// starts another one. Both share a page of memory, into which the daemon writes the end of its lease. So a renewal
// costs one store, and the guard wakes twice a second. Without a lease it wakes every two seconds, and the daemon wakes
// it for the next lease. The guard has a descriptor of the mount's FUSE device, to expire names, and one end of a
// socket, to notice the end of the daemon. When the daemon ends for any reason, the guard expires the names a last time
// and ends at once. It must not stay, because the kernel keeps the dead mount's connection while any process has its
// device open. A held mount lives on (fs/mount/holder), so it gets no last expiry if it has no lease, or if a file
// system is mounted inside it.
//
// The page also has the open directories that the kernel may list from its cache. The guard expires their listings
// together with the names. And the page has the files with long names, whose attributes the guard drops a second later.
//
// A killed daemon may be unable to end. One of its threads waits in the kernel to invalidate a name, which needs the
// directory's lock, and the holder of that lock waits for a reply of the daemon. After two seconds the guard expires
// the names and aborts the connection, which frees both. Kernels before 6.16 cannot expire names; there this abort is
// the guard's only job.
//
// The process is not a child of the daemon, and has called setsid(2). Its command line does not contain the data
// directory. So commands that stop a peer's processes do not stop the guard. Without a guard, the daemon lets the
// kernel cache names and attributes only for the length of a lease. If the guard is stopped, and the daemon freezes or
// is killed at the same moment, the kernel may answer from its cache for up to coherence.GuardedValidity, and
// for files with long names up to coherence.LongValidity.
package guard
