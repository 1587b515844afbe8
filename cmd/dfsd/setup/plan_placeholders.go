package setup

import (
	"context"
	"fmt"
	"slices"

	"dfs/cluster/admin"
	"dfs/cluster/people"
)

// readPeople finds since when the drive knows the users of this machine, and the people and groups whose numbers a new
// account could get.
func (s *machineState) readPeople(ctx context.Context, client *admin.Client) error {
	if !s.isMultiUser() {
		return nil
	}
	doc, err := client.People(ctx)

	s.knownSince = map[string]int64{}
	for _, person := range doc.People {
		if person.Kind == people.User {
			s.knownSince[person.Account] = person.Since
		}
	}
	s.unreservedIDs = slices.DeleteFunc(doc.People, func(x admin.Person) bool {
		return x.Account != "" || !people.IsOrdinary(x.Number) || people.HasAccount(x.Kind, x.Number)
	})
	return err
}

// rememberedGroup returns the drive's name for a group that this machine lacks, as after a reinstall, or "".
func (s machineState) rememberedGroup(gid uint32) string {
	for _, person := range s.unreservedIDs {
		if person.Kind == people.Group && person.Number == gid {
			return person.Name
		}
	}
	return ""
}

// isOtherGroupsGID reports whether the drive knows a number as that of another group than the chosen one.
func (p *planner) isOtherGroupsGID(gid uint32) bool {
	return !p.isSharedGID(gid) && slices.ContainsFunc(p.unreservedIDs, func(x admin.Person) bool {
		return x.Kind == people.Group && x.Number == gid && x.Name != p.sharedGroup
	})
}

func (s machineState) isSharedGID(gid uint32) bool {
	return s.sharedFolderGroup != nil && s.sharedFolderGroup.gid == gid
}

// planPlaceholders occupies the numbers of absent people. It leaves that of the shared folder's group for planGroup.
func (p *planner) planPlaceholders() {
	if p.hasUnmappedAccounts { // a map would change the numbers
		return
	}
	for _, person := range p.unreservedIDs {
		why := "reserve the ID of the " + string(person.Kind) + " " + person.Name + ", so that no new account gets it"
		number := fmt.Sprint(person.Number)
		name := people.Placeholder(person.Number)
		if person.Kind == people.User {
			why += "; if " + person.Name + " gets an account here, run setup again"
			p.addStep(why, "useradd", "-M", "-N", "-d", "/nonexistent", "-s", "/usr/sbin/nologin", "-c", person.Name,
				"-u", number, name).optional = true
		} else if p.isOtherGroupsGID(person.Number) {
			p.addStep(why, "groupadd", "-g", number, name).optional = true
		}
	}
}
