package meta

import (
	"strings"

	"dfs/net/fault"
)

// Extended attributes with a meaning for the drive or the kernel.
const (
	AccessACL  = "system.posix_acl_access"
	DefaultACL = "system.posix_acl_default"
	Capability = "security.capability"
	// ReservedXattrs is the prefix of names that users must not give to their attributes.
	ReservedXattrs = "user.dfs."
	// PathXattr can only be read, and is not listed. It has the path of a file or directory within the drive.
	PathXattr = ReservedXattrs + "path"
	// FileACLsXattr can only be read, and is not listed. Directories in snapshots have it: "1" if an entry that is no
	// directory has an ACL, and otherwise "0". It spares a backup one request for each file.
	FileACLsXattr = ReservedXattrs + "file_acls"
)

// XattrPresenceFlags says which of the extended attributes with a meaning an inode has. It is stored in Inode.Special,
// so that asking for a missing one needs no read.
type XattrPresenceFlags uint8

const (
	HasAccessACL XattrPresenceFlags = 1 << iota // only stored if the mode cannot express it
	HasDefaultACL
	HasCapability // a change of the owner or the bytes removes it
)

// presenceFlagOf returns the flag of an extended attribute, or 0 if it has none.
func presenceFlagOf(name string) XattrPresenceFlags {
	switch name {
	case AccessACL:
		return HasAccessACL
	case DefaultACL:
		return HasDefaultACL
	case Capability:
		return HasCapability
	}
	return 0
}

// IsACL reports whether name is one of the two ACLs.
func IsACL(name string) bool { return name == AccessACL || name == DefaultACL }

// CheckXattr returns an error if no extended attribute may have this name: fault.Invalid, NameTooLong, or Unsupported
// for its namespace.
func CheckXattr(name string) error {
	namespace, rest, _ := strings.Cut(name, ".")
	switch {
	case name == "" || strings.IndexByte(name, 0) >= 0:
		return xattrError(fault.Invalid, name)
	case len(name) > XattrNameMax:
		return xattrError(fault.NameTooLong, name)
	case IsACL(name):
		return nil
	case namespace != "user" && namespace != "trusted" && namespace != "security":
		return xattrError(fault.Unsupported, name)
	case rest == "":
		return xattrError(fault.Invalid, name)
	}
	return nil
}

// checkXattr returns an error if an inode of type t must not have an extended attribute of this name.
func checkXattr(t InodeType, name string) error {
	err := CheckXattr(name)
	switch {
	case err != nil:
		return err
	case IsACL(name) && t == Symlink:
		return xattrError(fault.Unsupported, name)
	case strings.HasPrefix(name, "user.") && t != File && t != Dir, strings.HasPrefix(name, ReservedXattrs):
		return xattrError(fault.Refused, name)
	}
	return nil
}

func xattrError(k fault.Kind, name string) error {
	return fault.New("extended attribute", k, "%.300q", name)
}

// loadXattr returns an extended attribute of n.
func (a *opApplier) loadXattr(n *loadedInode, name string) (value []byte, exists bool, err error) {
	return getXattr(a.tx, &n.Inode, name)
}

// getXattr returns an extended attribute of n. If it does not exist, n usually shows that without a read.
func getXattr(r stateReader, n *Inode, name string) (value []byte, exists bool, err error) {
	if n.Xattrs == 0 || presenceFlagOf(name)&^n.Special != 0 {
		return nil, false, nil
	}
	return r.Get(xattrKey(n.Ino, name))
}

// putXattr stores an extended attribute of n. exists says that it replaces a value of oldSize bytes. The error is
// fault.NoSpace if n would exceed XattrListMax or XattrSumMax.
func (a *opApplier) putXattr(n *loadedInode, name string, value []byte, oldSize int, exists bool) error {
	if !exists {
		n.Xattrs += uint32(len(name) + 1)
		oldSize = 0
	}
	n.xattrBytes = n.xattrBytes - uint32(oldSize) + uint32(len(value))
	if n.Xattrs > XattrListMax || n.xattrBytes > XattrSumMax {
		return fault.New("extended attribute", fault.NoSpace,
			"inode %d: %d bytes of names, %d of values", n.Ino, n.Xattrs, n.xattrBytes)
	}
	n.Special |= presenceFlagOf(name)
	n.dirty = true
	return a.tx.Set(xattrKey(n.Ino, name), value)
}

// dropXattr removes an extended attribute of n, whose value has size bytes. It does nothing unless exists is true.
func (a *opApplier) dropXattr(n *loadedInode, name string, size int, exists bool) error {
	if !exists {
		return nil
	}
	n.Xattrs -= uint32(len(name) + 1)
	n.xattrBytes -= uint32(size)
	n.Special &^= presenceFlagOf(name)
	n.dirty = true
	return a.tx.Delete(xattrKey(n.Ino, name))
}

// dropXattrs removes up to limit extended attributes and returns their number.
func (a *opApplier) dropXattrs(n *loadedInode, limit int) (dropped int, err error) {
	type xattrSize struct {
		name string
		size int
	}
	var attrs []xattrSize
	err = a.tx.Scan(xattrPrefix(n.Ino), nil, func(k, v []byte) bool {
		attrs = append(attrs, xattrSize{string(k[10:]), len(v)})
		return len(attrs) < limit
	})
	for _, x := range attrs {
		if err == nil {
			err = a.dropXattr(n, x.name, x.size, true)
		}
	}
	return len(attrs), err
}

// dropCapability removes a program's capabilities from n after a change of its owner or bytes.
func (a *opApplier) dropCapability(n *loadedInode) error {
	if n.Special&HasCapability == 0 {
		return nil
	}
	old, exists, err := a.loadXattr(n, Capability)
	if err != nil {
		return err
	}
	return a.dropXattr(n, Capability, len(old), exists)
}

// errNoXattr is created once, because it is the most frequent answer.
var errNoXattr = fault.New("extended attribute", fault.NotExist, "no attribute has this name")

// Xattr returns an extended attribute, or fault.NotExist.
func (v *StateView) Xattr(ino Ino, name string) ([]byte, error) {
	n, err := v.Stat(ino)
	if err != nil {
		return nil, err
	}
	value, exists, err := getXattr(v.r, &n, name)
	if err == nil && !exists {
		err = errNoXattr
	}
	return value, err
}

// Xattrs returns the sorted names of an inode's extended attributes.
func (v *StateView) Xattrs(ino Ino) (names []string, err error) {
	n, err := v.Stat(ino)
	if err != nil || n.Xattrs == 0 {
		return nil, err
	}
	err = v.r.Scan(xattrPrefix(ino), nil, func(k, _ []byte) bool {
		names = append(names, string(k[10:]))
		return true
	})
	return names, err
}
