// Package fuse mounts a drive through the Linux kernel's FUSE. It converts the kernel's requests to calls of vfs.FS,
// and sends the invalidations (notifies) of fs/coherence to the kernel. The logic of the file system is in fs/vfs.
//
// It uses the raw interface of go-fuse. The kernel's node IDs are the drive's inode numbers, which are never reused.
// (moves_linux.go has the one exception.) So this package needs no table that translates numbers. It only counts the
// kernel's references to each inode, until the kernel sends FORGET.
//
// This package mounts the drive itself, and does not let go-fuse do it. The reason is the notify that expires all
// names. go-fuse does not support it, so this package sends it on a second descriptor of the FUSE device
// (mount.Device). Both descriptors are close-on-exec.
//
// A mount ends in three steps. First, replies forbid caching. Then all cached names are expired. Only then the
// connection ends. Otherwise the kernel would keep answering from its cache for programs that are still inside the
// mount.
//
// vfs decides what the kernel may cache. Names and attributes are cached for a time, their validity. Pages are cached
// until they are invalidated or the file is opened again. Replies to LINK and SETATTR always have validity 0, because
// the kernel accepts their attributes even if a newer invalidation has arrived first.
//
// For other requests, the kernel ignores the attributes in a reply if an invalidation arrives first, and keeps using
// the file's old size. After another mount has made the file longer, reads would then end too early. So invalidations
// of attributes are skipped until the kernel has learned the new size (resize_linux.go).
//
// The kernel checks access, including ACLs (FUSE_POSIX_ACL). fs/meta computes the modes, ACLs and privileges of new and
// changed files. The kernel caches an ACL together with the inode's attributes, and drops it whenever it drops or
// refreshes them. FUSE has no validity for a reply with an ACL. So if the ACL must not be cached, an INVAL_INODE
// follows the reply.
//
// Before the first write to a file, and again after each refresh of its attributes, the kernel asks for the attribute
// security.capability. This request cannot be avoided, because FUSE has no way to say in advance that a file has no
// such attribute.
//
// One behaviour differs from ext4. Suppose that a file has the setgid bit, but its group may not execute it. If its
// owner is not in that group, ext4 clears the bit at a write or chown. dfs keeps the bit, because the kernel does not
// tell FUSE the caller's groups.
//
// The kernel sends INTERRUPT when the calling program gets a signal. Only waits for locks obey it. Go programs get
// signals from their own scheduler all the time, and their close must not fail because of that.
package fuse
