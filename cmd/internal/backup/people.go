package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"dfs/cluster/admin"
	"dfs/cluster/people"
	"dfs/cluster/people/nss"
	"dfs/net/fault"
)

// owner is a user or a group, with the number that a mount shows.
type owner struct {
	Kind   people.Kind `json:"kind"`
	Number uint32      `json:"number"`
}

func userOf(uid int) owner  { return owner{people.User, uint32(uid)} }
func groupOf(gid int) owner { return owner{people.Group, uint32(gid)} }

// fixed reports whether the number means the same on all machines.
func (o owner) fixed() bool { return o.Number == 0 || o.Number == 65534 || o.Number == 65535 }

// system reports whether the number is one for services. systemd and Debian give them high ones too.
func (o owner) system() bool { return o.Number < 1000 || (61184 <= o.Number && o.Number <= 65535) }

// person is an owner with a name.
type person struct {
	owner
	Name string `json:"name"`
}

// persons may have several names for a number, and several numbers for a name.
type persons []person

func (all persons) names(o owner) (names []string) {
	for _, p := range all {
		if p.owner == o {
			names = append(names, p.Name)
		}
	}
	return names
}

func (all persons) numbers(k people.Kind, name string) (numbers []uint32) {
	for _, p := range all {
		if p.Kind == k && p.Name == name {
			numbers = append(numbers, p.Number)
		}
	}
	slices.Sort(numbers)
	return numbers
}

// firstNumbers returns those numbers of a name that have no other name before it. The drive's name comes first.
func (all persons) firstNumbers(k people.Kind, name string) []uint32 {
	return slices.DeleteFunc(all.numbers(k, name), func(n uint32) bool { return all.names(owner{k, n})[0] != name })
}

// census knows the people of a drive and the accounts of a machine.
type census struct {
	drive    []admin.Person
	nameOf   func(owner) string               // of an account; "": none
	numberOf func(people.Kind, string) uint32 // likewise; 0: none
}

func takeCensus(ctx context.Context, c *admin.Client) (census, error) {
	doc, err := c.People(ctx)
	if errors.Is(err, fault.Unsupported) { // with an older dfsd, only the accounts count
		err = nil
	}
	return census{doc.People, accountName, accountNumber}, err
}

// names returns the drive's name for a number, and that of another person's account that has it here.
func (c census) names(o owner) (names []string) {
	account := c.nameOf(o)
	for _, p := range c.drive {
		if (owner{p.Kind, p.Number}) == o {
			names = append(names, p.Name)
			if account == p.Name || account == p.Account {
				return names
			}
		}
	}
	if account != "" && account != people.Placeholder(o.Number) && !o.system() {
		names = append(names, account)
	}
	return names
}

// persons names the drive's people and further owners. The result is never nil.
func (c census) persons(owners ...owner) persons {
	for _, p := range c.drive {
		owners = append(owners, owner{p.Kind, p.Number})
	}
	all := persons{}
	seen := map[owner]bool{}
	for _, o := range owners {
		if !seen[o] {
			seen[o] = true
			for _, name := range c.names(o) {
				all = append(all, person{o, name})
			}
		}
	}
	return all
}

// readPeople returns the names for a backup. A directory service cannot be listed, so it is asked for the owners.
func (r *run) readPeople(ctx context.Context, owners []owner) (persons, error) {
	local := people.IDs{}.Local(true)
	for _, k := range []people.Kind{people.User, people.Group} {
		for _, l := range local.Of(k) {
			owners = append(owners, owner{k, l.Here})
		}
	}
	c, err := takeCensus(ctx, r.Client)
	return c.persons(owners...), err
}

func accountName(o owner) string {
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
