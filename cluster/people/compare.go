package people

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

const (
	// firstSpareID is the first number for a person whose own is taken. It is far from those that new accounts get.
	firstSpareID = 20000
	// A directory service gives out runs of numbers, so the search for a spare one leaps over its accounts. Each leap
	// is twice as long as the one before.
	firstLeap, longestLeap = 1000, 1 << 29

	conflictsShownMax = 4
)

// MachineLogins is a peer with its logins.
type MachineLogins struct {
	Name string `json:"name"`
	Logins
}

// Conflict is a number that means two accounts, or an account with two numbers.
type Conflict struct {
	Text   string `json:"text"`   // for people
	Shared bool   `json:"shared"` // one number means two accounts

	Peer   string `json:"peer,omitempty"`   // the machine of the account that Text names last
	Former string `json:"former,omitempty"` // the other one is only in the UnixIDRegistry, with this name
}

// Describe returns a sentence about the first conflicts.
func Describe(conflicts []Conflict) string {
	var texts []string
	for _, c := range conflicts[:min(len(conflicts), conflictsShownMax)] {
		texts = append(texts, c.Text)
	}
	if more := len(conflicts) - len(texts); more > 0 {
		texts = append(texts, fmt.Sprintf("and %d more", more))
	}
	return "files are owned by UID and GID, but " + strings.Join(texts, "; ")
}

// Fix is a setting that a peer needs.
type Fix struct {
	Peer    string `json:"peer"`
	Setting string `json:"setting"`
	Value   string `json:"value"` // replaces the present one

	// Two names with one number may be one person. If so, Instead is the right value.
	If      string `json:"if,omitempty"` // for people, such as "anna is ann"
	Instead string `json:"instead,omitempty"`
}

// FixesOf returns the fixes of one peer.
func FixesOf(peer string, fixes []Fix) []Fix {
	return slices.DeleteFunc(slices.Clone(fixes), func(f Fix) bool { return f.Peer != peer })
}

// Settings returns the names and values of one machine's fixes, in turn. The second list is for the case that guess is
// true, such as "anna is ann". If guess is "", both lists are equal.
func Settings(fixes []Fix) (ifDistinct, ifSame []string, guess string) {
	for _, f := range fixes {
		guess = cmp.Or(guess, f.If)
		if f.If != guess { // a guess about users says nothing of other groups
			f.Instead = ""
		}
		ifDistinct = append(ifDistinct, f.Setting, f.Value)
		ifSame = append(ifSame, f.Setting, cmp.Or(f.Instead, f.Value))
	}
	return ifDistinct, ifSame, guess
}

// AsFlags returns a result of Settings as arguments of dfsd join.
func AsFlags(settings []string) (args []string) {
	for setting := range slices.Chunk(settings, 2) {
		args = append(args, "--"+setting[0], setting[1])
	}
	return args
}

// NameService reports whether a user or group has a number, although no machine lists it among its logins.
type NameService func(k Kind, number uint32) bool

// Compare returns the conflicts between machines, the worst first, and the settings that end all of them. Accounts are
// the same if they have the same name. The people of u keep their numbers, and then those of earlier machines. The
// others get spare numbers that isTaken does not know. It may be nil if the values of the fixes are not used.
func (u UnixIDRegistry) Compare(machines []MachineLogins, isTaken NameService) (conflicts []Conflict, fixes []Fix) {
	var splitConflicts []Conflict
	for _, k := range []Kind{User, Group} {
		t := newUIDAssignmentTable(k, machines, u, isTaken)
		conflicts = append(conflicts, t.sharedConflicts...)
		splitConflicts = append(splitConflicts, t.splitConflicts...)
		for i, m := range machines {
			if f, needed := t.settingFor(m, t.accounts[i]); needed {
				fixes = append(fixes, f)
			}
		}
	}
	return append(conflicts, splitConflicts...), fixes
}

// account is a login with a name.
type account struct {
	Login
	person  string // its name on the drive
	machine string
}

// displayName names the person, and also the account if a map gives it another name on the drive.
func (a account) displayName() string {
	if a.person == a.Name {
		return a.Name
	}
	return a.person + " (with the account " + a.Name + ")"
}

func accountsOf(k Kind, m MachineLogins) (accounts []account) {
	nameTaken := map[string]bool{}
	for _, l := range m.Of(k) {
		nameTaken[cmp.Or(l.Alias, l.Name)] = nameTaken[cmp.Or(l.Alias, l.Name)] || l.Alias == ""
	}
	for _, l := range m.Of(k) {
		if l.Name == "" {
			continue
		}
		if nameTaken[l.Alias] { // two accounts of one machine are never one person
			l.Alias = ""
		}
		nameTaken[l.Alias] = true
		accounts = append(accounts, account{l, cmp.Or(l.Alias, l.Name), m.Name})
	}
	return accounts
}

// uidAssignmentTable gives each person one number, and each number one person.
type uidAssignmentTable struct {
	kind                            Kind
	accounts                        [][]account // by machine
	numberByPerson                  map[string]uint32
	personByNumber                  map[uint32]string
	hasNewNumber                    map[string]bool // no machine has this person's number yet
	sharedConflicts, splitConflicts []Conflict
}

func newUIDAssignmentTable(
	k Kind, machines []MachineLogins, reg UnixIDRegistry, isTaken NameService,
) *uidAssignmentTable {
	t := &uidAssignmentTable{
		kind:           k,
		numberByPerson: map[string]uint32{},
		personByNumber: map[uint32]string{},
		hasNewNumber:   map[string]bool{},
	}
	usedNumbers := map[uint32]bool{}
	for _, m := range machines {
		t.accounts = append(t.accounts, accountsOf(k, m))
		for _, l := range m.Of(k) {
			usedNumbers[l.Here], usedNumbers[l.Drive] = true, true
		}
	}

	accounts := slices.Concat(t.accounts...)
	t.findConflicts(accounts)
	t.addRegistered(reg, accounts)

	// A person keeps the number of the earliest account, unless another person has it already.
	for _, a := range accounts {
		if t.numberByPerson[a.person] == 0 && t.personByNumber[a.Drive] == "" {
			t.numberByPerson[a.person], t.personByNumber[a.Drive] = a.Drive, a.person
		}
	}

	nextFree := uint32(firstSpareID)
	leap := uint32(firstLeap)
	for _, a := range accounts {
		for t.numberByPerson[a.person] == 0 {
			switch {
			case usedNumbers[nextFree], t.personByNumber[nextFree] != "", !isMappable(nextFree):
				nextFree++
			case isTaken != nil && leap <= longestLeap && isTaken(k, nextFree):
				nextFree += leap
				leap *= 2
			default:
				t.numberByPerson[a.person] = nextFree
				t.personByNumber[nextFree] = a.person
				t.hasNewNumber[a.person] = true
			}
		}
	}
	return t
}

func (t *uidAssignmentTable) findConflicts(accounts []account) {
	byNumber := map[uint32]account{}
	byPerson := map[string]account{}
	for _, a := range accounts {
		if first, ok := byNumber[a.Drive]; !ok {
			byNumber[a.Drive] = a
		} else if first.person != a.person {
			t.sharedConflicts = append(t.sharedConflicts, Conflict{Shared: true, Peer: a.machine, Text: fmt.Sprintf(
				"%s %d is %s on %s and %s on %s", t.kind, a.Drive, first.displayName(), first.machine, a.displayName(),
				a.machine)})
		}
		if first, ok := byPerson[a.person]; !ok {
			byPerson[a.person] = a
		} else if first.Drive != a.Drive {
			t.splitConflicts = append(t.splitConflicts,
				Conflict{Peer: a.machine, Text: fmt.Sprintf("%s %s is %d on %s and %d on %s",
					t.kind, a.person, first.Drive, first.machine, a.Drive, a.machine)})
		}
	}
}

// addRegistered enters the people of reg, and adds the conflicts with those who have no account.
func (t *uidAssignmentTable) addRegistered(reg UnixIDRegistry, accounts []account) {
	for _, r := range reg {
		if r.Kind == t.kind && r.Name != "" {
			t.personByNumber[r.Number] = r.Name
			t.numberByPerson[r.Name] = cmp.Or(t.numberByPerson[r.Name], r.Number)
		}
	}

	numberHasAccount := map[uint32]bool{}
	for _, a := range slices.Backward(accounts) { // of a person's numbers, that on the earliest machine counts
		if t.personByNumber[a.Drive] == a.person {
			t.numberByPerson[a.person] = a.Drive
			numberHasAccount[a.Drive] = true
		}
	}

	for _, a := range accounts {
		if formerName := t.personByNumber[a.Drive]; formerName != "" && !numberHasAccount[a.Drive] {
			t.sharedConflicts = append(t.sharedConflicts, Conflict{
				Shared: true,
				Peer:   a.machine,
				Former: formerName,
				Text: fmt.Sprintf("%s %d was %s and is %s on %s", t.kind, a.Drive, formerName, a.displayName(),
					a.machine),
			})
		}
		if formerNumber := t.numberByPerson[a.person]; formerNumber != 0 && !numberHasAccount[formerNumber] {
			t.splitConflicts = append(t.splitConflicts, Conflict{
				Peer:   a.machine,
				Former: a.person,
				Text:   fmt.Sprintf("%s %s was %d and is %d on %s", t.kind, a.person, formerNumber, a.Drive, a.machine),
			})
		}
	}
}

// settingFor returns the setting that gives the accounts of m their numbers. It names all that need another number than
// their own, because Parse might give the displaced ones the number of a third person.
func (t *uidAssignmentTable) settingFor(m MachineLogins, accounts []account) (_ Fix, needed bool) {
	var ifDistinct, ifSame, guesses []string
	for _, a := range accounts {
		p := Pair{a.Here, t.numberByPerson[a.person], a.Alias}
		needed = needed || p.Drive != a.Drive
		if p.Drive == p.Here && p.Alias == "" {
			continue
		}
		ifDistinct = append(ifDistinct, p.text(a.Name))
		numberOwner := t.personByNumber[a.Drive]
		if t.hasNewNumber[a.person] && !slices.ContainsFunc(accounts, func(b account) bool {
			return b.person == numberOwner
		}) {
			p.Drive = a.Drive
			p.Alias = numberOwner
			guesses = append(guesses, a.Name+" is "+numberOwner)
		}
		ifSame = append(ifSame, p.text(a.Name))
	}

	for _, l := range m.Of(t.kind) {
		hasNumber := func(a account) bool { return t.numberByPerson[a.person] == l.Drive }
		if l.Name == "" && !slices.ContainsFunc(accounts, hasNumber) {
			ifDistinct = append(ifDistinct, l.text(decimal(l.Here)))
			ifSame = append(ifSame, l.text(decimal(l.Here)))
		}
	}

	f := Fix{Peer: m.Name, Setting: t.kind.Setting(), Value: cmp.Or(strings.Join(ifDistinct, ","), offText)}
	if len(guesses) > 0 {
		f.If = strings.Join(guesses, " and ")
		f.Instead = strings.Join(ifSame, ",")
	}
	return f, needed
}
