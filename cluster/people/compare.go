package people

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// firstFree is the first number for a person whose own is taken. It is far from those that new accounts get.
const firstFree = 20000

// MachineLogins is a peer with its logins.
type MachineLogins struct {
	Name string
	Logins
}

// Conflict is a number that means two accounts, or an account with two numbers.
type Conflict struct {
	Text   string `json:"text"`   // for people
	Shared bool   `json:"shared"` // one number means two accounts

	Peer   string `json:"peer,omitempty"`   // the machine of the account that Text names last
	Former string `json:"former,omitempty"` // the other one is only in the UnixIDRegistry, with this name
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

// Compare returns the conflicts between machines, the worst first, and the settings that end all of them. Accounts are
// the same if they have the same name. The people of reg keep their numbers, and then those of earlier machines.
func (u UnixIDRegistry) Compare(machines []MachineLogins) (conflicts []Conflict, fixes []Fix) {
	var split []Conflict
	for _, k := range []Kind{User, Group} {
		t := newUIDAssignmentTable(k, machines, u)
		conflicts = append(conflicts, t.shared...)
		split = append(split, t.split...)
		for i, m := range machines {
			if f, needed := t.settingFor(m, t.accounts[i]); needed {
				fixes = append(fixes, f)
			}
		}
	}
	return append(conflicts, split...), fixes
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
	taken := map[string]bool{}
	for _, l := range m.Of(k) {
		taken[cmp.Or(l.Alias, l.Name)] = taken[cmp.Or(l.Alias, l.Name)] || l.Alias == ""
	}
	for _, l := range m.Of(k) {
		if l.Name == "" {
			continue
		}
		if taken[l.Alias] { // two accounts of one machine are never one person
			l.Alias = ""
		}
		taken[l.Alias] = true
		accounts = append(accounts, account{l, cmp.Or(l.Alias, l.Name), m.Name})
	}
	return accounts
}

// uidAssignmentTable gives each person one number, and each number one person.
type uidAssignmentTable struct {
	kind          Kind
	accounts      [][]account // by machine
	number        map[string]uint32
	person        map[uint32]string
	invented      map[string]bool // no machine has this person's number yet
	shared, split []Conflict
}

func newUIDAssignmentTable(k Kind, machines []MachineLogins, reg UnixIDRegistry) *uidAssignmentTable {
	t := &uidAssignmentTable{kind: k, number: map[string]uint32{}, person: map[uint32]string{},
		invented: map[string]bool{}}
	used := map[uint32]bool{}
	for _, m := range machines {
		t.accounts = append(t.accounts, accountsOf(k, m))
		for _, l := range m.Of(k) {
			used[l.Here], used[l.Drive] = true, true
		}
	}

	accounts := slices.Concat(t.accounts...)
	t.findConflicts(accounts)
	t.addRegistered(reg, accounts)

	// A person keeps the number of the earliest account, unless another person has it already.
	for _, a := range accounts {
		if t.number[a.person] == 0 && t.person[a.Drive] == "" {
			t.number[a.person], t.person[a.Drive] = a.Drive, a.person
		}
	}

	free := uint32(firstFree)
	for _, a := range accounts {
		for ; t.number[a.person] == 0; free++ {
			if !used[free] && t.person[free] == "" && isMappable(free) {
				t.number[a.person] = free
				t.person[free] = a.person
				t.invented[a.person] = true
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
			t.shared = append(t.shared, Conflict{Shared: true, Peer: a.machine, Text: fmt.Sprintf(
				"%s %d is %s on %s and %s on %s", t.kind, a.Drive, first.displayName(), first.machine, a.displayName(),
				a.machine)})
		}
		if first, ok := byPerson[a.person]; !ok {
			byPerson[a.person] = a
		} else if first.Drive != a.Drive {
			t.split = append(t.split, Conflict{Peer: a.machine, Text: fmt.Sprintf("%s %s is %d on %s and %d on %s",
				t.kind, a.person, first.Drive, first.machine, a.Drive, a.machine)})
		}
	}
}

// addRegistered enters the people of reg, and adds the conflicts with those who have no account.
func (t *uidAssignmentTable) addRegistered(reg UnixIDRegistry, accounts []account) {
	for _, r := range reg {
		if r.Kind == t.kind && r.Name != "" {
			t.person[r.Number] = r.Name
			t.number[r.Name] = cmp.Or(t.number[r.Name], r.Number)
		}
	}

	present := map[uint32]bool{}
	for _, a := range slices.Backward(accounts) { // of a person's numbers, that on the earliest machine counts
		if t.person[a.Drive] == a.person {
			t.number[a.person] = a.Drive
			present[a.Drive] = true
		}
	}

	for _, a := range accounts {
		if formerName := t.person[a.Drive]; formerName != "" && !present[a.Drive] {
			t.shared = append(t.shared, Conflict{Shared: true, Peer: a.machine, Former: formerName,
				Text: fmt.Sprintf("%s %d was %s and is %s on %s", t.kind, a.Drive, formerName, a.displayName(),
					a.machine)})
		}
		if formerNumber := t.number[a.person]; formerNumber != 0 && !present[formerNumber] {
			t.split = append(t.split, Conflict{Peer: a.machine, Former: a.person,
				Text: fmt.Sprintf("%s %s was %d and is %d on %s", t.kind, a.person, formerNumber, a.Drive, a.machine)})
		}
	}
}

// settingFor returns the setting that gives the accounts of m their numbers. It names all that need another number than
// their own, because Parse might give the displaced ones the number of a third person.
func (t *uidAssignmentTable) settingFor(m MachineLogins, accounts []account) (_ Fix, needed bool) {
	var ifDistinct, ifSame, guesses []string
	for _, a := range accounts {
		p := Pair{a.Here, t.number[a.person], a.Alias}
		needed = needed || p.Drive != a.Drive
		if p.Drive == p.Here && p.Alias == "" {
			continue
		}
		ifDistinct = append(ifDistinct, p.text(a.Name))
		other := t.person[a.Drive]
		if t.invented[a.person] && !slices.ContainsFunc(accounts, func(b account) bool { return b.person == other }) {
			p.Drive = a.Drive
			p.Alias = other
			guesses = append(guesses, a.Name+" is "+other)
		}
		ifSame = append(ifSame, p.text(a.Name))
	}

	for _, l := range m.Of(t.kind) {
		taken := func(a account) bool { return t.number[a.person] == l.Drive }
		if l.Name == "" && !slices.ContainsFunc(accounts, taken) {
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
