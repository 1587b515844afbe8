package admin

import (
	"context"
	"slices"

	"dfs/cluster/people"
)

// Person is a user or a group.
type Person struct {
	Kind    people.Kind `json:"kind"`
	Name    string      `json:"name"`              // on the drive
	Number  uint32      `json:"number"`            // as this machine's mount shows it
	Account string      `json:"account,omitempty"` // the person's name on this machine
	Former  bool        `json:"former"`            // no machine that this peer has heard from has the account
	Since   int64       `json:"since,omitempty"`   // when the drive learnt of the person, in Unix seconds
}

// People is the output of `dfsctl people list`.
type People struct {
	Schema int      `json:"schema"`
	People []Person `json:"people"`
}

const peoplePerRequest = 250 // they fit into requestBytesMax

// PeopleHandler manages the users and groups of the drive, including former ones.
type PeopleHandler interface {
	// CompareLogins asks the peers anew. For a silent peer it uses the last answer.
	CompareLogins(ctx context.Context) (Logins, error)
	// People asks no other peer. A number has one name, but a name may have several numbers.
	People(ctx context.Context) (People, error)
	// RememberPeople adds people by Kind, Name and Number. It skips root, nobody, and names that a shell would change.
	// It returns fault.Conflict if a number has another name.
	RememberPeople(ctx context.Context, all []Person) error
	// ForgetPerson frees the numbers of a former user and group. It changes no file.
	ForgetPerson(ctx context.Context, name string) error
}

var peopleVerb = registerVerb(verbSpec[PeopleHandler, People]{
	name:   "people",
	access: everybody,
	answer: withoutArgs(PeopleHandler.People),
})

func (c *Client) People(ctx context.Context) (People, error) {
	return peopleVerb.call(ctx, c, verbArgs{})
}

var rememberPeopleVerb = registerVerb(verbSpec[PeopleHandler, noReply]{
	name: "people-remember",
	action: func(verbArgs) (auditedClusterChange, bool) {
		return auditedClusterChange{command: "people remember"}, true
	},
	answer: func(h PeopleHandler, r verbCall) (noReply, error) { return nil, h.RememberPeople(r.ctx, r.People) },
})

func (c *Client) RememberPeople(ctx context.Context, persons []Person) error {
	for batch := range slices.Chunk(persons, peoplePerRequest) {
		if err := rememberPeopleVerb.send(ctx, c, verbArgs{People: batch}, nil); err != nil {
			return err
		}
	}
	return nil
}

var forgetPersonVerb = registerVerb(verbSpec[PeopleHandler, noReply]{
	name: "people-forget",
	action: func(q verbArgs) (auditedClusterChange, bool) {
		return auditedClusterChange{command: "people forget", target: q.Text}, true
	},
	answer: func(h PeopleHandler, r verbCall) (noReply, error) { return nil, h.ForgetPerson(r.ctx, r.Text) },
})

func (c *Client) ForgetPerson(ctx context.Context, name string) error {
	return forgetPersonVerb.send(ctx, c, verbArgs{Text: name}, nil)
}
