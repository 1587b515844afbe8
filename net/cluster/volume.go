package cluster

// Volume is a peer's report about a file system on which it stores blocks.
type Volume struct {
	ID   uint64 // equal only for peers that are known to use the same file system; 0: unknown
	Room int64  // the bytes that this peer would still store there
	Left int64  // the bytes that all peers together can still store there
}

// Volumes lists a peer's first file systems. The others count as its own.
type Volumes [4]Volume
