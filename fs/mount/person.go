package mount

import (
	"math"
	"strconv"
	"strings"

	"dfs/net/fault"
)

// Person is the user of the drive for whom a mount on Windows acts. The numbers are those of the drive.
type Person struct {
	UID    uint32
	Groups []uint32 // at least one; new files get the first
}

// ParsePerson reads USER:GROUP, with further groups after commas. It returns nil for "" and "off". It takes no names:
// only other peers know them, and their answers must not change a right.
func ParsePerson(text string) (*Person, error) {
	if text == "" || text == "off" {
		return nil, nil
	}
	user, groups, _ := strings.Cut(text, ":")
	var numbers []uint32
	for _, field := range append([]string{user}, strings.Split(groups, ",")...) {
		n, err := strconv.ParseUint(field, 10, 32)
		if err != nil || n == 0 || n == math.MaxUint32 {
			return nil, fault.Advise(
				fault.New("person", fault.Invalid, "%q is not USER:GROUP in numbers other than root's", text),
				`write the numbers that "id NAME" prints on a Linux peer, as in --mount-as "1000:1000,100"`)
		}
		numbers = append(numbers, uint32(n))
	}
	return &Person{UID: numbers[0], Groups: numbers[1:]}, nil
}
