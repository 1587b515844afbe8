package mount

import (
	"math"
	"strconv"
	"strings"

	"dfs/net/fault"
)

// WindowsUserIdentity is the user of the drive for whom a mount on Windows acts. The numbers are those of the drive.
type WindowsUserIdentity struct {
	UID    uint32
	Groups []uint32 // at least one; new files get the first
}

// IsPersonName reports whether text is a name, and so nothing for ParsePerson.
func IsPersonName(text string) bool {
	return text != "off" && text != "root" && !strings.ContainsAny(text, ":, ") &&
		strings.Trim(text, "0123456789") != ""
}

// ParsePerson reads USER:GROUP, with further groups after commas. It returns nil for "" and "off".
func ParsePerson(text string) (*WindowsUserIdentity, error) {
	if text == "" || text == "off" {
		return nil, nil
	}

	user, groups, _ := strings.Cut(text, ":")
	var numbers []uint32
	for _, field := range append([]string{user}, strings.Split(groups, ",")...) {
		n, err := strconv.ParseUint(field, 10, 32)
		if err != nil || n == 0 || n == math.MaxUint32 {
			return nil, fault.Advise(
				fault.New("person", fault.Invalid, "%q is not a numeric UID:GID other than root's", text),
				`write a name, or the IDs from "id NAME", as in "1000:1000,100"; see dfsctl people list`)
		}
		numbers = append(numbers, uint32(n))
	}
	return &WindowsUserIdentity{UID: numbers[0], Groups: numbers[1:]}, nil
}
