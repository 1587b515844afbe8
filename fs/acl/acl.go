// Package acl implements POSIX access control lists (POSIX.1e, draft 17, sections 5 and 23) in the format of the Linux
// extended attributes. It is pure. The kernel checks access; this package computes the list of a new file, and the list
// after a chmod.
//
// A list and a mode store the same permissions twice. The owner's entry equals the owner bits of the mode, and the
// entry "other" equals its other bits. The mask equals the group bits; without a mask, the entry of the owning group
// does. A change of one must change the other.
package acl

import (
	"cmp"
	"encoding/binary"
	"slices"

	"dfs/net/fault"
)

// Tag is the kind of an entry. The numbers are stored and sent.
type Tag uint16

const (
	UserObj  Tag = 0x01 // the owner
	User     Tag = 0x02 // the user with the entry's ID
	GroupObj Tag = 0x04 // the owning group
	Group    Tag = 0x08 // the group with the entry's ID
	Mask     Tag = 0x10 // upper limit for named users, named groups and the owning group
	Other    Tag = 0x20
)

// NoID is the ID of entries that name no user or group.
const NoID = ^uint32(0)

// Entry is one line of a list.
type Entry struct {
	Tag  Tag
	Perm uint16 // 0 to 7: read, write, execute
	ID   uint32
}

// ACL is a sorted list: UserObj, User, GroupObj, Group, Mask, Other. Parse returns only sorted lists.
type ACL []Entry

const (
	version    = 2
	headBytes  = 4
	entryBytes = 8
)

// BytesMax bounds an encoded list to one page, as Linux does for FUSE.
const BytesMax = 4096

// Parse decodes the value of the attribute system.posix_acl_access or system.posix_acl_default. An invalid or empty
// list is fault.Invalid; a value above BytesMax is fault.TooBig.
func Parse(b []byte) (ACL, error) {
	if len(b) > BytesMax {
		return nil, fault.New("acl", fault.TooBig, "%d bytes", len(b))
	}
	if len(b) < headBytes || (len(b)-headBytes)%entryBytes != 0 || binary.LittleEndian.Uint32(b) != version {
		return nil, fault.New("acl", fault.Invalid, "%d bytes are not a list of version %d", len(b), version)
	}
	a := make(ACL, 0, (len(b)-headBytes)/entryBytes)
	for b = b[headBytes:]; len(b) > 0; b = b[entryBytes:] {
		a = append(a, Entry{
			Tag(binary.LittleEndian.Uint16(b)), binary.LittleEndian.Uint16(b[2:]), binary.LittleEndian.Uint32(b[4:]),
		})
	}
	return a, a.check()
}

// check returns fault.Invalid unless a is sorted and complete.
func (a ACL) check() error {
	var last Tag
	seen := map[Tag]int{}
	for _, e := range a {
		named := e.Tag == User || e.Tag == Group
		switch {
		case e.Perm > 7 || e.Tag < last:
			return fault.New("acl", fault.Invalid, "entry %+v", e)
		case e.Tag == last && !named:
			return fault.New("acl", fault.Invalid, "two entries %#x", e.Tag)
		case named && e.ID == NoID:
			return fault.New("acl", fault.Invalid, "an entry for a user or group has no ID")
		}
		seen[e.Tag]++
		last = e.Tag
	}

	if len(a) != seen[UserObj]+seen[User]+seen[GroupObj]+seen[Group]+seen[Mask]+seen[Other] {
		return fault.New("acl", fault.Invalid, "an unknown tag")
	}
	if seen[UserObj] == 0 || seen[GroupObj] == 0 || seen[Other] == 0 ||
		(seen[User]+seen[Group] > 0 && seen[Mask] == 0) {
		return fault.New("acl", fault.Invalid, "an entry is missing")
	}
	return nil
}

// Append appends a in the format that Parse reads.
func (a ACL) Append(b []byte) []byte {
	b = binary.LittleEndian.AppendUint32(b, version)
	for _, e := range a {
		b = binary.LittleEndian.AppendUint16(b, uint16(e.Tag))
		b = binary.LittleEndian.AppendUint16(b, e.Perm)
		id := e.ID
		if e.Tag != User && e.Tag != Group {
			id = NoID
		}
		b = binary.LittleEndian.AppendUint32(b, id)
	}
	return b
}

// IsTrivial reports whether a mode can express all of a.
func (a ACL) IsTrivial() bool { return len(a) == 3 }

// Mode returns the nine permission bits that equal a.
func (a ACL) Mode() (mode uint32) {
	for i, shift := range a.modeEntries() {
		mode |= uint32(a[i].Perm) << shift
	}
	return mode
}

// modeEntries returns the indexes of the entries that equal the bits of the mode, each with the shift of its bits.
func (a ACL) modeEntries() map[int]uint {
	shifts := map[int]uint{}
	group := 0
	for i, e := range a {
		switch e.Tag {
		case UserObj:
			shifts[i] = 6
		case GroupObj, Mask: // the mask follows GroupObj and replaces it
			group = i
		case Other:
			shifts[i] = 0
		}
	}
	shifts[group] = 3
	return shifts
}

// Chmod returns a after the file's mode was set to mode.
func (a ACL) Chmod(mode uint32) ACL {
	b := append(ACL(nil), a...)
	for i, shift := range a.modeEntries() {
		b[i].Perm = uint16(mode>>shift) & 7
	}
	return b
}

// Inherit returns the access list and the permission bits of a file created with mode in a directory with the default
// list a. They grant only the permissions that both a and mode grant.
func (a ACL) Inherit(mode uint32) (ACL, uint32) {
	b := append(ACL(nil), a...)
	for i, shift := range a.modeEntries() {
		b[i].Perm &= uint16(mode>>shift) & 7
	}
	return b, b.Mode()
}

// ForGroup returns a list in which only the mask limits the owning group. Named users and groups lose the rights that
// the present mask withholds, so that they gain nothing from a wider one.
func (a ACL) ForGroup() ACL {
	b := slices.Clone(a)
	mask := uint16(a.Mode() >> 3 & 7)
	for i, e := range b {
		switch e.Tag {
		case User, Group:
			b[i].Perm &= mask
		case GroupObj:
			b[i].Perm = 7
		}
	}
	return b
}

// Renumber returns a with other numbers for its named users and groups, sorted by these numbers.
func (a ACL) Renumber(user, group func(uint32) uint32) ACL {
	b := slices.Clone(a)
	for i, e := range b {
		switch e.Tag {
		case User:
			b[i].ID = user(e.ID)
		case Group:
			b[i].ID = group(e.ID)
		}
	}
	slices.SortStableFunc(b, func(x, y Entry) int { return cmp.Or(cmp.Compare(x.Tag, y.Tag), cmp.Compare(x.ID, y.ID)) })
	return b
}
