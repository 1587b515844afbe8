// Package fuse mounts a drive through the Linux kernel's FUSE. It converts the kernel's requests to calls of vfs.FS,
// and the notifies of the coherence rules to messages for the kernel. It decides nothing itself.
//
// It uses the raw interface of go-fuse, and an inode table of its own that is only a count. The kernel's number of an
// inode is the drive's number (with one exception, see moves_linux.go), and numbers are never reused. So the table only
// needs the number of references that the kernel holds. It grows with the kernel's cache and shrinks with FORGET
// requests.
//
// This package does not leave the mounting to go-fuse, because it needs a second descriptor of the FUSE device. On that
// descriptor it sends the notify that expires all names, which go-fuse does not know (mount.Device). Both descriptors
// are close-on-exec.
//
// A mount ends in this order: replies get no validity any more, all names are expired, the connection ends. Otherwise
// the kernel would go on answering names to programs that stay inside.
//
// vfs decides what the kernel may cache, and for how long: entries and attributes for their validity, pages until they
// are invalidated or the file is opened again. The kernel accepts the attributes in replies to LINK and SETATTR without
// checking whether they were overtaken. So these replies have validity 0.
//
// The kernel ignores a reply that a notify has overtaken, and goes on with the file's old size. resize_linux.go keeps
// notifies about attributes away from a reply that has a new size.
//
// The kernel checks access, including ACLs (FUSE_POSIX_ACL). fs/meta computes the modes, ACLs and privileges of new and
// changed files. ACLs have no validity of their own. The kernel asks for an ACL that it does not have, uses it for
// access only while the attributes are valid, and drops it with them, at INVAL_INODE and at every refresh. So a reply
// that must not be cached is followed by an INVAL_INODE.
//
// The kernel asks for a file's capabilities before the first write after each refresh, which costs one request for a
// new file. This is unavoidable, because the protocol cannot say "has none".
//
// One behaviour differs from ext4, because the kernel does not tell us the caller's groups. A setgid bit without group
// execution, which has no effect, stays when the file's owner writes to it, or gives it away, without being in that
// group.
//
// Only blocking waits for locks obey INTERRUPT. Go's scheduler sends signals to Go programs all the time, and a close
// must not fail because of one.
package fuse
