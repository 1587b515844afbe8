// Package people relates the users and groups of one machine to those of the drive.
//
// The drive, its log and all messages have only the drive's numbers. A machine translates at its edges: the mount, the
// control socket, and the start of a task. Peers also tell each other their logins and their UnixIDRegistry, but only
// to advise people: no answer of another peer ever changes a right.
package people

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"dfs/cluster/people/nss"
	"dfs/net/fault"
)

// Kind tells users from groups.
type Kind string

const (
	User  Kind = "user"
	Group Kind = "group"
)

// Setting returns the name of the setting that has the Map of k.
func (k Kind) Setting() string { return "map-" + string(k) }

// Pair gives an account of this machine its number on the drive.
type Pair struct {
	Here  uint32 `json:"here"`
	Drive uint32 `json:"drive"`
	Alias string `json:"alias,omitempty"` // its name on the other machines, if that differs
}

// text returns p as Parse reads it, with here as its left side.
func (p Pair) text(here string) string {
	if p.Alias != "" {
		return fmt.Sprintf("%s=%s:%d", here, p.Alias, p.Drive)
	}
	return fmt.Sprintf("%s=%d", here, p.Drive)
}

// Map translates the numbers of users, or of groups. It is a permutation, so two accounts never share a number. It does
// not change. A nil Map translates nothing.
type Map struct {
	pairs                      []Pair
	driveByLocal, localByDrive map[uint32]uint32
}

// IDs are the maps of a machine. The zero value translates nothing.
type IDs struct{ Users, Groups *Map }

// Of returns the map of the users or of the groups.
func (ids IDs) Of(k Kind) *Map {
	if k == Group {
		return ids.Groups
	}
	return ids.Users
}

// ParseIDs is Parse for both kinds.
func ParseIDs(users, groups string) (ids IDs, err error) {
	ids.Users, err = Parse(User, users)
	if err == nil {
		ids.Groups, err = Parse(Group, groups)
	}
	return ids, err
}

// offText is the text of a nil Map.
const offText = "off"

// Parse reads pairs HERE=DRIVE with commas between them. Each side is a number or a name of this machine, and DRIVE may
// be ALIAS:NUMBER. An account that loses its number to a pair gets the number that has become free.
func Parse(k Kind, text string) (*Map, error) {
	list := strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(", \n", r) })
	if len(list) == 0 || (len(list) == 1 && list[0] == offText) {
		return nil, nil
	}

	m := &Map{driveByLocal: map[uint32]uint32{}, localByDrive: map[uint32]uint32{}}
	for _, item := range list {
		p, err := parsePair(k, item)
		switch {
		case err != nil:
			return nil, err
		case slices.Contains(m.pairs, p):
			continue
		case m.driveByLocal[p.Here] != 0:
			return nil, k.invalidError("%q: this %s already has the ID %d", item, k, m.driveByLocal[p.Here])
		case m.localByDrive[p.Drive] != 0:
			return nil, k.invalidError("%q: two %ss cannot have the ID %d", item, k, p.Drive)
		}
		m.pairs = append(m.pairs, p)
		m.driveByLocal[p.Here] = p.Drive
		m.localByDrive[p.Drive] = p.Here
	}

	// An account that has lost its number to a pair gets the number that has become free.
	for _, p := range m.pairs {
		if m.driveByLocal[p.Drive] == 0 {
			freeNumber := p.Here
			for m.localByDrive[freeNumber] != 0 {
				freeNumber = m.localByDrive[freeNumber]
			}
			m.driveByLocal[p.Drive], m.localByDrive[freeNumber] = freeNumber, p.Drive
		}
	}

	return m, nil
}

func parsePair(k Kind, text string) (p Pair, err error) {
	here, drive, _ := strings.Cut(text, "=")
	if alias, number, ok := strings.Cut(drive, ":"); ok && isPlainName(alias) {
		p.Alias = alias
		drive = number
	}
	if here == "" || drive == "" {
		return p, k.invalidError("%q is not HERE=DRIVE", text)
	}
	p.Here, err = k.parseNumber(here)
	if err != nil {
		return p, err
	}
	if here == drive && here != decimal(p.Here) {
		return p, k.invalidError("%q changes nothing, because both names are those of this machine", text)
	}
	p.Drive, err = k.parseNumber(drive)
	return p, err
}

// parseNumber reads a number, or looks up a name.
func (k Kind) parseNumber(text string) (uint32, error) {
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		n, err = strconv.ParseUint(k.lookup(text), 10, 32)
	}
	switch {
	case err != nil:
		return 0, k.invalidError("this machine has no %s %q", k, text)
	case !isMappable(uint32(n)):
		return 0, k.invalidError("the ID %d has the same meaning on all machines", n)
	}
	return uint32(n), nil
}

// lookup returns the number of a name, or "".
func (k Kind) lookup(name string) string {
	if k == Group {
		if g, err := nss.LookupGroup(name); err == nil {
			return g.Gid
		}
	} else if u, err := nss.Lookup(name); err == nil {
		return u.Uid
	}
	return ""
}

func (k Kind) invalidError(format string, args ...any) error {
	return fault.Advise(fault.New(string(k), fault.Invalid, format, args...),
		"write a %s of this machine, then its ID on the drive, as in --%s ann=1000", k, k.Setting())
}

// isMappable excludes root, nobody, and the number that stands for none.
func isMappable(n uint32) bool { return n != 0 && n != 65534 && n != math.MaxUint32 }

func decimal(n uint32) string { return strconv.FormatUint(uint64(n), 10) }

// Drive returns the drive's number for one of this machine.
func (m *Map) Drive(here uint32) uint32 {
	if m != nil {
		if n, ok := m.driveByLocal[here]; ok {
			return n
		}
	}
	return here
}

// Here is the inverse of Drive.
func (m *Map) Here(drive uint32) uint32 {
	if m != nil {
		if n, ok := m.localByDrive[drive]; ok {
			return n
		}
	}
	return drive
}

// String returns the pairs with numbers in place of this machine's names.
func (m *Map) String() string {
	if m == nil {
		return ""
	}
	var texts []string
	for _, p := range m.pairs {
		texts = append(texts, p.text(decimal(p.Here)))
	}
	return strings.Join(texts, ",")
}
