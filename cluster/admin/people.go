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

var peopleVerb = registerVerb(verbSpec[People]{
	name:   "people",
	access: everybody,
	answer: withoutArgs(ManagedPeer.People),
})

func (c *Client) People(ctx context.Context) (People, error) {
	return peopleVerb.call(ctx, c, verbArgs{})
}

var rememberPeopleVerb = registerVerb(verbSpec[noReply]{
	name: "people-remember",
	action: func(verbArgs) (auditedClusterChange, bool) {
		return auditedClusterChange{command: "people remember"}, true
	},
	answer: func(r verbCall) (noReply, error) { return nil, r.node.RememberPeople(r.ctx, r.People) },
})

func (c *Client) RememberPeople(ctx context.Context, persons []Person) error {
	for batch := range slices.Chunk(persons, peoplePerRequest) {
		if err := rememberPeopleVerb.send(ctx, c, verbArgs{People: batch}, nil); err != nil {
			return err
		}
	}
	return nil
}

var forgetPersonVerb = registerVerb(verbSpec[noReply]{
	name: "people-forget",
	action: func(q verbArgs) (auditedClusterChange, bool) {
		return auditedClusterChange{command: "people forget", target: q.Text}, true
	},
	answer: func(r verbCall) (noReply, error) { return nil, r.node.ForgetPerson(r.ctx, r.Text) },
})

func (c *Client) ForgetPerson(ctx context.Context, name string) error {
	return forgetPersonVerb.send(ctx, c, verbArgs{Text: name}, nil)
}
