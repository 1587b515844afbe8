package backup

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"dfs/cluster/people"
)

const (
	firstUnusedID = 20000 // far from the numbers that new accounts get
	unusedIDStep  = 10    // useradd gives the next account the highest number plus one
)

// Reasons for the number that an owner gets.
const (
	reasonByName    = "name"
	reasonAbsent    = "absent"
	reasonAmbiguous = "ambiguous"
	reasonNameless  = "nameless" // the number stays
	reasonTaken     = "taken"    // it has no name in the backup, but one here
)

// MappedOwner is the number that a user or group of a backup gets.
type MappedOwner struct {
	Kind   people.Kind `json:"kind"`
	Name   string      `json:"name,omitempty"` // in the backup; several have commas between them
	From   uint32      `json:"from"`
	To     uint32      `json:"to"`
	Reason string      `json:"reason"`

	registerAs string // the name under which the drive keeps an unused number
}

// ownerMapping translates the numbers of a backup to those of this machine. Two owners never get one number.
type ownerMapping struct {
	backupOwners, driveOwners namedOwners
	localAccounts             accountIndex
	isOwnDrive                bool // the backup is one of this drive
	rows                      []MappedOwner
	newNumbers                map[ownerID]uint32
	assigned                  map[ownerID]bool // the values of newNumbers
}

// newOwnerMapping decides about the people of a backup, and about the other owners that it is known to have.
func newOwnerMapping(saved namedOwners, owners []ownerID, local accountIndex, ownDrive bool) *ownerMapping {
	m := &ownerMapping{
		backupOwners:  saved,
		driveOwners:   local.nameOwners(),
		localAccounts: local,
		isOwnDrive:    ownDrive,
		newNumbers:    map[ownerID]uint32{},
		assigned:      map[ownerID]bool{},
	}

	for _, p := range saved {
		owners = append(owners, p.ownerID)
	}
	slices.SortFunc(owners, func(a, b ownerID) int {
		return cmp.Or(cmp.Compare(b.Kind, a.Kind), cmp.Compare(a.Number, b.Number))
	})

	if ownDrive {
		m.keepNumbers(owners)
	}
	for _, reason := range []string{reasonByName, reasonNameless} { // the unused numbers must avoid theirs
		for _, o := range owners {
			if m.isUndecided(o) {
				if row := m.decideRow(o); row.Reason == reason {
					m.add(row)
				}
			}
		}
	}

	for _, o := range owners {
		m.translate(o)
	}
	return m
}

// keepNumbers leaves owners the numbers that their other files on the drive have, unless the drive knows another
// person by that number now.
func (m *ownerMapping) keepNumbers(owners []ownerID) {
	for _, find := range []func(ownerID) uint32{m.registeredNumber, m.unclaimedNumber} {
		for _, o := range owners {
			to := ownerID{o.Kind, find(o)}
			if !m.isUndecided(o) || to.isFixed() || m.assigned[to] {
				continue
			}
			row := MappedOwner{
				Kind:   o.Kind,
				Name:   strings.Join(m.backupOwners.names(o), ","),
				From:   o.Number,
				To:     to.Number,
				Reason: reasonByName,
			}
			if row.Name == "" {
				row.Reason = reasonNameless
			}
			m.add(row)
		}
	}
}

// registeredNumber returns the number under which the drive still knows an owner, or 0. It is another one than in the
// backup if only one of the two machines translates it.
func (m *ownerMapping) registeredNumber(o ownerID) uint32 {
	names := m.backupOwners.names(o)
	if len(names) == 0 {
		return 0
	}
	local := m.driveOwners.firstNumbers(o.Kind, names[0])
	if slices.Contains(local, o.Number) {
		return o.Number
	}
	if len(local) == 1 && len(m.backupOwners.firstNumbers(o.Kind, names[0])) == 1 {
		return local[0]
	}
	return 0
}

// unclaimedNumber returns the number of an owner, or 0 if it has passed to another person. It also returns 0 if nobody
// has the number any more, and the owner's account has a new one.
func (m *ownerMapping) unclaimedNumber(o ownerID) uint32 {
	namesInBackup := m.backupOwners.names(o)
	localNames := m.localAccounts.names(o)
	if len(namesInBackup) > 0 && len(localNames) > 0 && !slices.Contains(namesInBackup, localNames[0]) {
		return 0
	}
	if len(namesInBackup) == 1 && len(localNames) == 0 && m.localAccounts.numberOf(o.Kind, namesInBackup[0]) != 0 &&
		len(m.backupOwners.numbers(o.Kind, namesInBackup[0])) == 1 {
		return 0
	}
	return o.Number
}

func (m *ownerMapping) isUndecided(o ownerID) bool { return !o.isFixed() && m.newNumbers[o] == 0 }

func (m *ownerMapping) changesNumbers() bool {
	return slices.ContainsFunc(m.rows, func(row MappedOwner) bool { return row.From != row.To })
}

func (m *ownerMapping) add(row MappedOwner) {
	m.rows = append(m.rows, row)
	m.newNumbers[ownerID{row.Kind, row.From}] = row.To
	m.assigned[ownerID{row.Kind, row.To}] = true
}

// translate translates an owner. A new one adds a row. A nil mapping translates nothing.
func (m *ownerMapping) translate(o ownerID) uint32 {
	if m == nil || o.isFixed() {
		return o.Number
	}
	if m.isUndecided(o) {
		row := m.decideRow(o)
		if row.To == 0 {
			row.To = m.unusedNumber(o.Kind, row.registerAs)
		}
		m.add(row)
	}
	return m.newNumbers[o]
}

// decideRow returns the row of an owner. To is 0 if it needs an unused number.
func (m *ownerMapping) decideRow(o ownerID) MappedOwner {
	names := m.backupOwners.names(o)
	row := MappedOwner{Kind: o.Kind, Name: strings.Join(names, ","), From: o.Number, Reason: reasonAmbiguous}
	switch {
	case len(names) == 0 && !m.assigned[o] && len(m.localAccounts.names(o)) == 0:
		row.To = o.Number
		row.Reason = reasonNameless
	case len(names) == 0:
		row.Reason = reasonTaken
	case len(names) == 1:
		row.To, row.Reason = m.localNumber(namedOwner{o, names[0]})
	}
	if row.Reason == reasonAbsent {
		row.registerAs = row.Name
	} else if row.To == 0 { // under a person's name, the number would make that name ambiguous for good
		row.registerAs = fmt.Sprintf("%.50s-%d", cmp.Or(strings.Join(names, "-"), "unknown"), o.Number)
	}
	return row
}

// localNumber returns the number that a person has here, or 0.
func (m *ownerMapping) localNumber(owner namedOwner) (_ uint32, reason string) {
	inBackup := m.backupOwners.numbers(owner.Kind, owner.Name)
	onDrive := m.driveOwners.numbers(owner.Kind, owner.Name)
	account := owner.Name
	for _, known := range m.localAccounts.drivePeople {
		if known.Kind == owner.Kind && known.Name == owner.Name {
			account = cmp.Or(known.Account, account)
		}
	}

	to := ownerID{owner.Kind, m.localAccounts.numberOf(owner.Kind, account)}
	switch {
	case len(inBackup) > 1 && slices.Equal(inBackup, onDrive): // the backup's own drive
		to = owner.ownerID
	case len(inBackup) > 1:
		return 0, reasonAmbiguous
	case to.Number == 0 && len(onDrive) == 0:
		return 0, reasonAbsent
	case to.Number == 0 && len(onDrive) == 1:
		to.Number = onDrive[0]
	}

	if to.isFixed() || m.assigned[to] || len(m.localAccounts.names(to)) > 1 {
		return 0, reasonAmbiguous
	}
	return to.Number, reasonByName
}

// unusedNumber returns a number that nobody else has. It prefers the one that an earlier restore has chosen for the
// name.
func (m *ownerMapping) unusedNumber(k people.Kind, name string) uint32 {
	for _, n := range m.driveOwners.numbers(k, name) {
		if o := (ownerID{k, n}); !m.assigned[o] && len(m.localAccounts.names(o)) == 1 {
			return n
		}
	}
	o := ownerID{k, firstUnusedID}
	for m.assigned[o] || len(m.localAccounts.names(o)) > 0 || m.localAccounts.nameOf(o) != "" ||
		m.hasOtherName(o.Number, name) {
		o.Number += unusedIDStep
	}
	return o.Number
}

// hasOtherName reports whether a user or a group with another name has a number. Both kinds count, because useradd
// gives a new user's group the user's number.
func (m *ownerMapping) hasOtherName(number uint32, name string) bool {
	return slices.ContainsFunc(m.driveOwners, func(p namedOwner) bool {
		return p.Number == number && p.Name != name
	}) ||
		slices.ContainsFunc(m.rows, func(r MappedOwner) bool {
			return r.To == number && cmp.Or(r.registerAs, r.Name) != name
		})
}
