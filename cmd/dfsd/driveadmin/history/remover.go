package history

import (
	"slices"
	"strconv"
	"strings"

	"dfs/cluster/admin"
	"dfs/cluster/people"
	"dfs/cluster/people/nss"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// removerDescriber describes the removers in one answer. It looks each user up once.
type removerDescriber struct {
	service *RestoreService
	known   map[meta.Remover]*admin.Remover
}

func (svc *RestoreService) newRemoverDescriber() removerDescriber {
	return removerDescriber{svc, map[meta.Remover]*admin.Remover{}}
}

// describe returns nil for nil, which stands for a remover that the caller may not see.
func (d removerDescriber) describe(r *meta.Remover) *admin.Remover {
	if r == nil {
		return nil
	}
	if doc := d.known[*r]; doc != nil {
		return doc
	}

	doc := &admin.Remover{}
	if !r.Peer.IsZero() {
		doc.Peer = d.service.Roster.NameOf(r.Peer)
		doc.PeerID = r.Peer.String()
	}
	if uid, known := r.User.UID(); known {
		doc.DriveUID = &uid
		doc.UID = new(d.service.IDs.Users.Here(uid))
		doc.User = UserName(d.service.UIDRegistry(), d.service.IDs, uid)
	}
	d.known[*r] = doc
	return doc
}

// registeredUsers returns the users of the drive's register that match.
func registeredUsers(register people.UnixIDRegistry, match func(people.UnixIDOwnerRecord) bool) people.UnixIDRegistry {
	return slices.DeleteFunc(slices.Clone(register), func(r people.UnixIDOwnerRecord) bool {
		return r.Kind != people.User || !match(r)
	})
}

// UserName returns the name for a number of the drive, or "". The register comes first: it also knows those who have
// left, and an account of this machine may have the number by accident. A disputed number gets no name.
func UserName(register people.UnixIDRegistry, ids people.IDs, uid uint32) string {
	switch found := registeredUsers(register, func(r people.UnixIDOwnerRecord) bool { return r.Number == uid }); {
	case len(found) == 1:
		return found[0].Name
	case len(found) > 1:
		return ""
	}

	account, err := nss.LookupID(strconv.FormatUint(uint64(ids.Users.Here(uid)), 10))
	if err != nil {
		return ""
	}
	return account.Username
}

// parseActor reads a number of this machine, or a name. It is the inverse of UserName.
func (svc *RestoreService) parseActor(text string) (meta.Actor, error) {
	text = strings.TrimSpace(text)
	hasName := func(r people.UnixIDOwnerRecord) bool { return r.Name == text && text != "" }
	found := registeredUsers(svc.UIDRegistry(), hasName)
	if len(found) == 1 {
		return meta.ActorOf(found[0].Number), nil
	}
	if len(found) > 1 {
		return 0, fault.Advise(fault.New("--by", fault.Conflict, "several users are called %q", text),
			"the same command with the user's number")
	}

	number := text
	if account, err := nss.Lookup(text); err == nil {
		number = account.Uid
	}
	uid, err := strconv.ParseUint(number, 10, 32)
	actor := meta.ActorOf(svc.IDs.Users.Drive(uint32(uid)))
	if err != nil || actor == 0 {
		return 0, fault.Advise(fault.New("--by", fault.NotExist, "the user %q", text),
			"the same command with a name or number that dfsctl trash list shows")
	}
	return actor, nil
}
