package people

import (
	"cmp"
	"slices"
	"time"

	"dfs/net/fault"
)

const recordsMax = 2 * loginsMax

// UnixIDOwnerRecord says whose files have a number of the drive.
type UnixIDOwnerRecord struct {
	Kind    Kind   `json:"kind"`
	Number  uint32 `json:"number"`
	Name    string `json:"name"`              // "": the number is free again
	Version uint32 `json:"version,omitempty"` // how often the record was replaced
	Since   int64  `json:"since"`             // Unix seconds
}

func compareNumbers(a, b UnixIDOwnerRecord) int {
	return cmp.Or(cmp.Compare(b.Kind, a.Kind), cmp.Compare(a.Number, b.Number))
}

func (r UnixIDOwnerRecord) isValid() bool {
	return (r.Kind == User || r.Kind == Group) && isMappable(r.Number) && (r.Name == "" || isPlainName(r.Name))
}

// AccountOn returns the name that the person has on a machine, or "" if no account there has both name and number.
func (r UnixIDOwnerRecord) AccountOn(m MachineLogins) string {
	for _, a := range accountsOf(r.Kind, m) {
		if a.person == r.Name && a.Drive == r.Number {
			return a.Name
		}
	}
	return ""
}

// IsFormer reports whether none of the machines has the person's AccountOn.
func (r UnixIDOwnerRecord) IsFormer(machines []MachineLogins) bool {
	return !slices.ContainsFunc(machines, func(m MachineLogins) bool { return r.AccountOn(m) != "" })
}

// UnixIDRegistry has the present and former people and groups of a drive: one record for each number, users first, in
// ascending order. Its methods leave it unchanged.
type UnixIDRegistry []UnixIDOwnerRecord

// Merge returns the valid records of both. For one number, the higher version wins, and then the earlier record. So
// peers reach the same result in any order.
func (u UnixIDRegistry) Merge(other UnixIDRegistry) UnixIDRegistry {
	merged := slices.DeleteFunc(slices.Concat(u, other), func(r UnixIDOwnerRecord) bool { return !r.isValid() })
	slices.SortFunc(merged, func(a, b UnixIDOwnerRecord) int {
		return cmp.Or(compareNumbers(a, b), cmp.Compare(b.Version, a.Version), cmp.Compare(a.Since, b.Since),
			cmp.Compare(a.Name, b.Name))
	})
	merged = slices.CompactFunc(merged, func(a, b UnixIDOwnerRecord) bool { return compareNumbers(a, b) == 0 })
	if len(merged) > recordsMax { // new accounts must not push out former people
		slices.SortStableFunc(merged, func(a, b UnixIDOwnerRecord) int { return cmp.Compare(a.Since, b.Since) })
		merged = merged[:recordsMax]
		slices.SortFunc(merged, compareNumbers)
	}
	return merged
}

// Add gives a number to a name, unless one of them is invalid. It returns fault.Conflict if the number has another
// name, and fault.Quota if the register is full. After an error, the result is u.
func (u UnixIDRegistry) Add(k Kind, name string, number uint32, now time.Time) (UnixIDRegistry, error) {
	r := UnixIDOwnerRecord{Kind: k, Number: number, Name: name, Since: now.Unix()}
	switch i, found := slices.BinarySearchFunc(u, r, compareNumbers); {
	case name == "", !r.isValid(), found && u[i].Name == name:
		return u, nil
	case found && u[i].Name != "":
		return u, fault.New("people", fault.Conflict, "%s %d belongs to %s, not %s", k, number, u[i].Name, name)
	case found:
		r.Version = u[i].Version + 1
	case len(u) >= recordsMax:
		return u, fault.New("people", fault.Quota, "the drive remembers %d UIDs and GIDs", len(u))
	}
	return u.Merge(UnixIDRegistry{r}), nil
}

// Learn adds the accounts whose name and number are both new, those of earlier machines first.
func (u UnixIDRegistry) Learn(machines []MachineLogins, now time.Time) UnixIDRegistry {
	for _, k := range []Kind{User, Group} {
		for _, m := range machines {
			for _, a := range accountsOf(k, m) {
				if !slices.ContainsFunc(u, func(r UnixIDOwnerRecord) bool {
					return r.Name == a.person && r.Kind == k
				}) {
					u, _ = u.Add(k, a.person, a.Drive, now) // Compare reports a conflict
				}
			}
		}
	}
	return u
}

// Forget frees the numbers of the former user and the former group with a name.
func (u UnixIDRegistry) Forget(name string, machines []MachineLogins) (UnixIDRegistry, error) {
	var freed UnixIDRegistry
	err := fault.New("people", fault.NotExist, "the drive knows nobody called %q", name)
	for _, r := range u {
		if r.Name != name || name == "" {
			continue
		}
		if i := slices.IndexFunc(machines, func(m MachineLogins) bool { return r.AccountOn(m) != "" }); i >= 0 {
			err = fault.New("people", fault.Refused, "%s still has the %s %s", machines[i].Name, r.Kind,
				r.AccountOn(machines[i]))
			continue
		}
		r.Name = ""
		r.Version++
		freed = append(freed, r)
	}
	if len(freed) == 0 {
		return u, fault.Advise(err, "dfsctl people list")
	}
	return u.Merge(freed), nil
}

// Placeholder returns the name of an account that only keeps a number of its machine from new accounts.
func Placeholder(here uint32) string { return "dfs-" + decimal(here) }

// IsOrdinary reports whether a machine is likely to give a number to a new account.
func IsOrdinary(here uint32) bool { return firstPersonID <= here && here < firstSpareID }
