package backup

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"dfs/cluster/admin"
	"dfs/cluster/people"
	"dfs/cluster/people/nss"
)

// ownerID is a user or a group, with the number that a mount shows.
type ownerID struct {
	Kind   people.Kind `json:"kind"`
	Number uint32      `json:"number"`
}

func userOf(uid int) ownerID  { return ownerID{people.User, uint32(uid)} }
func groupOf(gid int) ownerID { return ownerID{people.Group, uint32(gid)} }

// isFixed reports whether the number means the same on all machines.
func (o ownerID) isFixed() bool { return o.Number == 0 || o.Number == 65534 || o.Number == 65535 }

// isSystem reports whether the number is one for services. systemd and Debian give them high ones too.
func (o ownerID) isSystem() bool { return o.Number < 1000 || (61184 <= o.Number && o.Number <= 65535) }

// namedOwner is an owner with a name.
type namedOwner struct {
	ownerID
	Name string `json:"name"`
}

// namedOwners may have several names for a number, and several numbers for a name.
type namedOwners []namedOwner

func (list namedOwners) names(o ownerID) (names []string) {
	for _, p := range list {
		if p.ownerID == o {
			names = append(names, p.Name)
		}
	}
	return names
}

func (list namedOwners) numbers(k people.Kind, name string) (numbers []uint32) {
	for _, p := range list {
		if p.Kind == k && p.Name == name {
			numbers = append(numbers, p.Number)
		}
	}
	slices.Sort(numbers)
	return numbers
}

// firstNumbers returns those numbers of a name that have no other name before it. The drive's name comes first.
func (list namedOwners) firstNumbers(k people.Kind, name string) []uint32 {
	return slices.DeleteFunc(list.numbers(k, name), func(n uint32) bool { return list.names(ownerID{k, n})[0] != name })
}

// accountIndex knows the people of a drive and the accounts of a machine.
type accountIndex struct {
	drivePeople []admin.Person
	nameOf      func(ownerID) string             // of an account; "": none
	numberOf    func(people.Kind, string) uint32 // likewise; 0: none
}

func readAccountIndex(ctx context.Context, c *admin.Client) (accountIndex, error) {
	doc, err := c.People(ctx)
	return accountIndex{doc.People, accountName, accountNumber}, err
}

// names returns the drive's name for a number, and that of another person's account that has it here.
func (a accountIndex) names(o ownerID) (names []string) {
	account := a.nameOf(o)
	for _, p := range a.drivePeople {
		if (ownerID{p.Kind, p.Number}) == o {
			names = append(names, p.Name)
			if account == p.Name || account == p.Account {
				return names
			}
		}
	}
	if account != "" && account != people.Placeholder(o.Number) && !o.isSystem() {
		names = append(names, account)
	}
	return names
}

// nameOwners names the drive's people and further owners. The result is never nil.
func (a accountIndex) nameOwners(owners ...ownerID) namedOwners {
	for _, p := range a.drivePeople {
		owners = append(owners, ownerID{p.Kind, p.Number})
	}
	named := namedOwners{}
	seen := map[ownerID]bool{}
	for _, o := range owners {
		if !seen[o] {
			seen[o] = true
			for _, name := range a.names(o) {
				named = append(named, namedOwner{o, name})
			}
		}
	}
	return named
}

// readPeople returns the names for a backup. A directory service cannot be listed, so it is asked for the owners.
func (r *backupRun) readPeople(ctx context.Context, owners []ownerID) (namedOwners, error) {
	local := people.IDs{}.Local(true)
	for _, k := range []people.Kind{people.User, people.Group} {
		for _, l := range local.Of(k) {
			owners = append(owners, ownerID{k, l.Here})
		}
	}
	accounts, err := readAccountIndex(ctx, r.Client)
	return accounts.nameOwners(owners...), err
}

func accountName(o ownerID) string {
	if o.Kind == people.Group {
		if g, err := nss.LookupGroupID(fmt.Sprint(o.Number)); err == nil {
			return g.Name
		}
	} else if u, err := nss.LookupID(fmt.Sprint(o.Number)); err == nil {
		return u.Username
	}
	return ""
}

func accountNumber(k people.Kind, name string) uint32 {
	var text string
	if k == people.Group {
		if g, err := nss.LookupGroup(name); err == nil {
			text = g.Gid
		}
	} else if u, err := nss.Lookup(name); err == nil {
		text = u.Uid
	}
	n, _ := strconv.ParseUint(text, 10, 32) // 0 without an account
	return uint32(n)
}
