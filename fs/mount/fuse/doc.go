// Package fuse mounts a drive through the Linux kernel's FUSE. It converts the kernel's requests to calls of vfs.FS,
// and sends the invalidations (notifies) of fs/coherence to the kernel. The logic of the file system is in fs/vfs.
//
// A loop of this package reads the requests (loop_linux.go), and the raw interface of go-fuse decodes them. The
// kernel's node IDs are the drive's inode numbers, which are never reused. So this package needs no table that
// translates numbers. It only counts the kernel's references to each inode, until the kernel sends FORGET. (During some
// renames the kernel gets a fake node ID; see moves_linux.go.)
//
// This package mounts the drive and sends the notifies itself (mount.Device), because go-fuse can neither expire all
// names nor serve a mount that another daemon has begun (inherit_linux.go, handover_linux.go).
//
// Unmounting has three steps. First, all further replies forbid caching. Second, the kernel is told to forget all
// cached names. Third, the connection to the kernel is closed. Without the first two steps, the kernel would keep
// answering from its cache for programs that are still inside the mount.
//
// vfs decides what the kernel may cache. Names and attributes are cached for a time, their validity. Pages are cached
// until they are invalidated or the file is opened again. Listings have their own rules (listing_linux.go). Replies to
// LINK and SETATTR always have validity 0. An invalidation can overtake a reply, and the kernel would cache the
// outdated attributes in these two replies nevertheless. The same holds for the reply to a creation, if the kernel may
// already know the new inode by another name.
//
// If an invalidation overtakes the reply to any other request, the kernel ignores the attributes in the reply, and
// keeps using the file's old size. If another mount has made the file longer, reads would then end too early. So this
// package skips invalidations of the file's attributes until the kernel has accepted a reply with the new size
// (resize_linux.go).
//
// A read can also overtake a write on this mount, and leave old bytes in the cache. fs/vfs/refill drops them.
//
// The kernel checks access, including ACLs (FUSE_POSIX_ACL). fs/meta computes the modes, ACLs and privileges of new and
// changed files. The kernel caches an ACL together with the inode's attributes, and drops it whenever it drops or
// refreshes them. FUSE has no validity for a reply with an ACL. So if the ACL must not be cached, this package
// invalidates the inode's attributes after the reply.
//
// Before the first write to a file, and again after each refresh of its attributes, the kernel asks for the attribute
// security.capability. This request cannot be avoided, because FUSE has no way to say in advance that a file has no
// such attribute.
//
// One behaviour differs from ext4. Suppose that a file has the setgid bit, but its group may not execute it. If its
// owner is not in that group, ext4 clears the bit at a write or chown. dfs keeps the bit, because the kernel does not
// tell FUSE the caller's groups.
//
// The kernel sends INTERRUPT when the calling program gets a signal. This package aborts only a wait for a file lock;
// other requests ignore INTERRUPT. Go programs get signals from their own scheduler all the time, and their close must
// not fail because of that.
package fuse
