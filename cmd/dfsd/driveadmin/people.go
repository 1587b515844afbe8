package driveadmin

import (
	"context"
	"slices"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/people"
	"dfs/net/cluster"
)

const (
	numberTakenEvent = "number taken"   // the kind of the event
	mappingGrace     = 10 * time.Minute // time to translate the accounts of a machine that has joined
)

// updateRegister merges records into the register. An admin also adds the new accounts of all machines. But it first
// waits for the eldest admin, whose numbers count: a newcomer until it has a register, and others for a moment.
func (e *UserAccountExchange) updateRegister(received people.UnixIDRegistry) {
	v := e.Roster.View()
	machines, _ := e.knownMachines(v)
	knowsOldestAdmin := len(machines) > 0 && machines[0].Name == peersByRank(v)[0].Name
	isAdmin := e.Roster.Role() == cluster.Admin
	_ = e.Register.Change(func(reg people.UnixIDRegistry) (people.UnixIDRegistry, error) { // the next call saves again
		if reg = reg.Merge(received); isAdmin && (knowsOldestAdmin || (len(reg) > 0 && e.initialWaitOver.Load())) {
			reg = reg.Learn(machines, time.Now())
		}
		return reg, nil
	})
}

// uidConflictAlarm decides when to tell of accounts that have another person's number.
type uidConflictAlarm struct {
	conflictsSince time.Time // of the present conflicts
	reportedTexts  []string
}

// dueEvent returns the text of an event about a peer, or "". One event stands for all conflicts that begin together.
func (a *uidConflictAlarm) dueEvent(conflicts []people.Conflict, peer string, now time.Time) (text string) {
	conflicts = slices.DeleteFunc(slices.Clone(conflicts), func(c people.Conflict) bool {
		return !c.Shared || c.Peer != peer
	})
	if len(conflicts) == 0 {
		*a = uidConflictAlarm{}
	} else if a.conflictsSince.IsZero() {
		a.conflictsSince = now
	}
	for _, c := range slices.Backward(conflicts) {
		if !slices.Contains(a.reportedTexts, c.Text) && (c.Former != "" || now.Sub(a.conflictsSince) >= mappingGrace) {
			a.reportedTexts = append(a.reportedTexts, c.Text)
			text = sharedNumberText(c)
		}
	}
	return text
}

func sharedNumberText(c people.Conflict) string {
	if c.Former != "" {
		return c.Text + ", who can use the files of " + c.Former + " (dfsd doctor)"
	}
	return c.Text + ", so each can use the other's files (dfsd doctor)"
}

// People implements admin.PeopleHandler.
func (e *UserAccountExchange) People(context.Context) (admin.People, error) {
	own := e.readOwnAccounts()
	machines, _ := e.knownMachines(e.Roster.View())
	doc := admin.People{People: []admin.Person{}}
	for _, r := range own.Register {
		if r.Name != "" {
			doc.People = append(doc.People, admin.Person{
				Kind:    r.Kind,
				Name:    r.Name,
				Former:  r.IsFormer(machines),
				Since:   r.Since,
				Number:  e.IDs.Of(r.Kind).Here(r.Number),
				Account: r.AccountOn(people.MachineLogins{Logins: own.Logins}),
			})
		}
	}
	return doc, nil
}

// RememberPeople implements admin.PeopleHandler.
func (e *UserAccountExchange) RememberPeople(ctx context.Context, persons []admin.Person) error {
	e.readOwnAccounts()
	defer e.exchange(ctx, false)
	return e.Register.Change(func(reg people.UnixIDRegistry) (_ people.UnixIDRegistry, err error) {
		for _, p := range persons {
			if reg, err = reg.Add(p.Kind, p.Name, e.IDs.Of(p.Kind).Drive(p.Number), time.Now()); err != nil {
				break
			}
		}
		return reg, err
	})
}

// ForgetPerson implements admin.PeopleHandler.
func (e *UserAccountExchange) ForgetPerson(ctx context.Context, name string) error {
	e.exchange(ctx, true)
	defer e.exchange(ctx, false)
	machines, _ := e.knownMachines(e.Roster.View())
	return e.Register.Change(func(reg people.UnixIDRegistry) (people.UnixIDRegistry, error) {
		return reg.Forget(name, machines)
	})
}
