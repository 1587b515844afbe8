package people

import (
	"cmp"
	"encoding/json"
	"os"
	"slices"
	"strings"

	"dfs/net/fault"
)

// joinerName stands for a machine that is not a member yet. Its host name may be that of a member.
const joinerName = "this machine"

// driveAccounts is all that a member knows of the drive's people.
type driveAccounts struct {
	Register UnixIDRegistry  `json:"register"`
	Machines []MachineLogins `json:"machines"`
}

// EncodeAccounts returns the document from which FindSwap learns the drive's people. The machines of an office have the
// same logins, so it has only the first of equal ones.
func EncodeAccounts(register UnixIDRegistry, machines []MachineLogins) []byte {
	seenUsers := map[Login]bool{}
	seenGroups := map[Login]bool{}
	unseen := func(logins []Login, seen map[Login]bool) []Login {
		return slices.DeleteFunc(slices.Clone(logins), func(l Login) bool {
			wasSeen := seen[l]
			seen[l] = true
			return wasSeen
		})
	}

	accounts := driveAccounts{Register: register}
	for _, m := range machines {
		logins := Logins{unseen(m.Users, seenUsers), unseen(m.Groups, seenGroups)}
		accounts.Machines = append(accounts.Machines, MachineLogins{m.Name, logins})
	}
	doc, _ := json.Marshal(accounts) // texts and numbers cannot fail
	return doc
}

// Swap says that accounts of a machine have the numbers of other people on the drive. It is the error of a join.
type Swap struct {
	Conflicts []Conflict // at least one
	Fixes     []Fix      // of that machine, that of its users first; at least one
}

func (s *Swap) Error() string { return "join: " + Describe(s.Conflicts) }

func (s *Swap) Unwrap() error { return fault.Refused }

// OffSetting returns the name and value of the setting with which the machine joins as it is.
func (s *Swap) OffSetting() []string { return []string{s.Fixes[0].Setting, offText} }

// ChooseSettings is like Settings, but calls isTrue for each single guess, such as "anna is ann". An answer about two
// users also holds for their groups of the same names. Other groups then count as distinct.
func ChooseSettings(fixes []Fix, isTrue func(guess string) bool) (settings []string) {
	answers := map[string]bool{}
	for _, f := range fixes {
		mayAsk := len(answers) == 0
		pairs := strings.Split(f.Value, ",")
		guesses := strings.Split(f.If, " and ")

		// The two values differ in one pair for each guess.
		for i, ifSame := range strings.Split(cmp.Or(f.Instead, f.Value), ",") {
			if ifSame == pairs[i] {
				continue
			}
			guess := guesses[0]
			guesses = guesses[1:]
			if mayAsk {
				answers[guess] = isTrue(guess)
			}
			if answers[guess] {
				pairs[i] = ifSame
			}
		}
		settings = append(settings, f.Setting, strings.Join(pairs, ","))
	}
	return settings
}

// JoinerLogins returns the logins that a join must compare: all that can use this machine's peer, with the numbers that
// the two map settings give them. Root's peer serves everybody, because it answers the dfsctl of every user.
func JoinerLogins(mapUser, mapGroup string, allowOther bool) (Logins, error) {
	ids, err := ParseIDs(mapUser, mapGroup)
	if err != nil {
		return Logins{}, err
	}
	return ids.Local(allowOther || os.Geteuid() == 0).withoutWaived(mapUser, mapGroup), nil
}

// withoutWaived leaves out the logins whose setting is "off". For users, that covers the groups too: people who may use
// each other's files gain nothing from each other's groups.
func (l Logins) withoutWaived(mapUser, mapGroup string) Logins {
	if mapUser == offText {
		return Logins{}
	}
	if mapGroup == offText {
		l.Groups = nil
	}
	return l
}

// IsEmpty reports whether there is nothing to compare.
func (l Logins) IsEmpty() bool { return len(l.Users)+len(l.Groups) == 0 }

// FindSwap compares the logins of this machine with a result of EncodeAccounts. It returns a *Swap if a user or group
// has the number of another one. A person who merely has two numbers can use nobody else's files, and is no Swap.
func FindSwap(doc []byte, own Logins) error {
	var drive driveAccounts
	if err := json.Unmarshal(doc, &drive); err != nil {
		return fault.WrapKind("accounts of the drive", fault.Invalid, err)
	}
	register := UnixIDRegistry{}.Merge(drive.Register)
	var machines []MachineLogins
	for _, m := range drive.Machines {
		machines = append(machines, MachineLogins{m.Name, m.Checked()})
	}
	machines = append(machines, MachineLogins{joinerName, own})

	// The member waits for the decision, so only the advice asks the name service.
	conflicts, fixes := register.Compare(machines, nil)
	conflicts = slices.DeleteFunc(conflicts, func(c Conflict) bool { return !c.Shared || c.Peer != joinerName })
	if len(conflicts) == 0 || len(FixesOf(joinerName, fixes)) == 0 { // without a fix, a member is wrong
		return nil
	}

	_, fixes = register.Compare(machines, HasAccount)
	return &Swap{conflicts, FixesOf(joinerName, fixes)}
}
