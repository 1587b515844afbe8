package driveadmin

import (
	"context"
	"encoding/json"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"sync"

	"dfs/blockstore/disk"
	"dfs/cluster/people"
	"dfs/cluster/people/nss"
	"dfs/fs/mount"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const personFile = "person" // the last result of FindPerson

// FindPerson returns the user with a name in the register, and the groups that the user has on the admins' machines.
// If an admin is away and no other has the account, the groups of the last call count.
func (e *UserAccountExchange) FindPerson(ctx context.Context, name string) (*mount.WindowsUserIdentity, error) {
	answers := e.queryAdmins(ctx, name)
	record, err := e.userNamed(name)
	person := mount.WindowsUserIdentity{UID: record.Number}
	register := e.Register
	for _, a := range answers {
		if err == nil && a != nil && a.Person != nil && a.Person.UID == person.UID {
			person.Groups = append(person.Groups, a.Person.Groups...)
		}
	}

	// The answers are saved if they are conclusive: they name groups, or every admin has answered.
	if len(person.Groups) > 0 || !slices.Contains(answers, nil) {
		text, _ := json.Marshal(person) // numbers cannot fail
		if err := disk.Replace(register.Dir, personFile,
			register.Cipher.Seal(nil, text, []byte(personFile))); err != nil {
			register.Log.Warn("cannot keep the groups for --mount-as", "err", err)
		}
	} else {
		sealed, _ := os.ReadFile(filepath.Join(register.Dir, personFile)) // after any failure, person has no groups
		if text, err := register.Cipher.Open(nil, sealed, []byte(personFile)); err != nil ||
			json.Unmarshal(text, &person) != nil {
			person.Groups = nil
		}
	}

	if err == nil && (person.UID != record.Number || len(person.Groups) == 0) {
		err = fault.New("mount-as", fault.NotExist, "no admin's machine has told the groups of %s", name)
	}
	if err != nil {
		return nil, fault.Advise(err,
			`see dfsctl people list on a running admin, or give the UID and GIDs: "1000:1000,100"`)
	}
	return &person, nil
}

// queryAdmins returns the answers of the other admins by rank, with nil for a missing one.
func (e *UserAccountExchange) queryAdmins(ctx context.Context, name string) []*peerUserAccounts {
	ctx, cancel := context.WithTimeout(ctx, e.Net.ScaleTimeout(loginsTimeout))
	defer cancel()
	admins := slices.DeleteFunc(peersByRank(e.Roster.View()), func(p cluster.Peer) bool {
		return p.Role != cluster.Admin || p.ID == e.Roster.Self
	})

	question := e.readOwnAccounts()
	answers := make([]*peerUserAccounts, len(admins))
	question.Who = name
	var calls sync.WaitGroup
	for i, p := range admins {
		calls.Go(func() {
			var reply userAccountsMessage
			if e.Net.Call(ctx, p.ID, question.message(), &reply) != nil {
				return
			}
			if theirs, err := e.mergeReceived(p.ID, reply); err == nil {
				answers[i] = &theirs
			}
		})
	}
	calls.Wait()
	return answers
}

func (e *UserAccountExchange) userNamed(name string) (people.UnixIDOwnerRecord, error) {
	found := slices.DeleteFunc(slices.Clone(e.Register.Get()), func(r people.UnixIDOwnerRecord) bool {
		return r.Kind != people.User || r.Name != name || name == ""
	})
	switch len(found) {
	case 0:
		return people.UnixIDOwnerRecord{}, fault.New("mount-as", fault.NotExist, "this peer knows no user called %q",
			name)
	case 1:
		return found[0], nil
	}
	return people.UnixIDOwnerRecord{}, fault.New("mount-as", fault.Conflict, "the users %d and %d are both called %s",
		found[0].Number, found[1].Number, name)
}

// localPerson returns a user of the register with the groups of this machine, except root's. nil: there is no account.
func (e *UserAccountExchange) localPerson(name string, own people.Logins) *mount.WindowsUserIdentity {
	record, err := e.userNamed(name)
	if err != nil {
		return nil
	}
	account, err := user.Lookup(record.AccountOn(people.MachineLogins{Logins: own}))
	if err != nil {
		return nil
	}

	person := &mount.WindowsUserIdentity{UID: record.Number}
	extraGroups, _ := nss.GroupIDs(account) // the first group is enough for a mount
	for _, text := range append([]string{account.Gid}, extraGroups...) {
		if n, err := strconv.ParseUint(text, 10, 32); err == nil && n != 0 {
			person.Groups = append(person.Groups, e.IDs.Groups.Drive(uint32(n)))
		}
	}
	return person
}
