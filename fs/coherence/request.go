package coherence

import "dfs/fs/meta"

// InvalidatingReplyContext may be implemented by the context of a request that changes a name.
type InvalidatingReplyContext interface {
	// ReplyInvalidates reports whether a successful reply is enough to make the kernel drop the changed attributes of
	// dir. If it is not, the caller must invalidate them before that reply. Call it once new reads see the change.
	ReplyInvalidates(dir meta.Ino) bool
}

// RevalidatingGetattrContext may be implemented by the context of a request for attributes.
type RevalidatingGetattrContext interface {
	// ChecksPages reports whether the kernel may use cached pages or names after the reply. It locks no page for it.
	ChecksPages() bool
}
