package people

import (
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"dfs/cluster/people/nss"
	"dfs/net/frozen"
)

const (
	// Distributions and systemd-homed give these numbers to people.
	firstPersonID, lastPersonID = 1000, 60513

	loginsMax = 1000 // of one kind and machine
	nameMax   = 64
)

// Login is a user or group of a machine.
type Login struct {
	Name string `json:"name"` // "": it is only part of the machine's Map
	Pair
}

// Logins are the accounts of a machine that can use the drive.
type Logins struct {
	Users  []Login `json:"users"`
	Groups []Login `json:"groups"`
}

// Of returns the users or the groups.
func (l Logins) Of(k Kind) []Login {
	if k == Group {
		return l.Groups
	}
	return l.Users
}

// Equal reports whether both have the same accounts.
func (l Logins) Equal(o Logins) bool {
	return slices.Equal(l.Users, o.Users) && slices.Equal(l.Groups, o.Groups)
}

// Checked returns the logins of another peer without those that must not be printed as part of a command.
func (l Logins) Checked() Logins {
	keepValid := func(list []Login) []Login {
		return slices.DeleteFunc(slices.Clone(list[:min(len(list), loginsMax)]), func(l Login) bool {
			return (l.Name != "" && !isPlainName(l.Name)) || (l.Alias != "" && !isPlainName(l.Alias)) ||
				!isMappable(l.Here) || !isMappable(l.Drive)
		})
	}
	return Logins{keepValid(l.Users), keepValid(l.Groups)}
}

// isPlainName reports whether a shell and Parse take a name as it is.
func isPlainName(name string) bool {
	return name != "" && len(name) <= nameMax && name[0] != '-' && !strings.ContainsFunc(name, func(r rune) bool {
		return !frozen.IsLetterOrDigit(r) && !strings.ContainsRune("._-@", r)
	})
}

// Local returns the user and the group of this process. With everybody it adds all people of this machine and their
// groups, and otherwise only the groups of this process.
func (ids IDs) Local(everybody bool) Logins {
	if runtime.GOOS == "windows" { // its accounts have no numbers on the drive
		return Logins{}
	}
	users, _ := os.ReadFile("/etc/passwd") // without these files there are no names to compare
	groups, _ := os.ReadFile("/etc/group")
	extraGroups, _ := os.Getgroups()
	isPerson := func(n int) bool { return firstPersonID <= n && n <= lastPersonID }
	return Logins{
		Users: ids.Users.logins(string(users), func(n int) bool {
			return n == os.Getuid() || (everybody && isPerson(n))
		}),
		Groups: ids.Groups.logins(string(groups), func(n int) bool {
			return n == os.Getgid() || (isPerson(n) && (everybody || slices.Contains(extraGroups, n)))
		}),
	}.Checked()
}

// HasAccount is the NameService of this machine. It starts a process, so it is for rare requests.
func HasAccount(k Kind, number uint32) bool {
	if k == Group {
		_, err := nss.LookupGroupID(decimal(number))
		return err == nil
	}
	_, err := nss.LookupID(decimal(number))
	return err == nil
}

// logins returns the pairs of m, and the wanted accounts of a file like /etc/passwd. Of several names for one number,
// the first counts.
func (m *Map) logins(file string, wanted func(int) bool) (list []Login) {
	if m != nil {
		for _, p := range m.pairs {
			list = append(list, Login{Pair: p})
		}
	}

	for line := range strings.Lines(file) {
		fields := strings.Split(line, ":")
		if len(fields) < 4 || !isPlainName(fields[0]) || len(list) >= loginsMax {
			continue
		}
		n, err := strconv.ParseUint(fields[2], 10, 32)
		if err != nil || !wanted(int(n)) || fields[0] == Placeholder(uint32(n)) {
			continue
		}
		localID := uint32(n)
		if i := slices.IndexFunc(list, func(l Login) bool { return l.Here == localID }); i < 0 {
			list = append(list, Login{fields[0], Pair{Here: localID, Drive: m.Drive(localID)}})
		} else if list[i].Name == "" {
			list[i].Name = fields[0]
		}
	}
	return list
}
