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
}

// People is the output of `dfsctl people list`.
type People struct {
	Schema int      `json:"schema"`
	People []Person `json:"people"`
}

const peoplePerAsk = 250 // they fit into askMax

var peopleVerb = registerVerb(verbSpec[People]{name: "people", access: everybody, newer: true,
	answer: withoutArgs(Node.People)})

func (c *Client) People(ctx context.Context) (People, error) {
	return peopleVerb.call(ctx, c, requestBody{})
}

var rememberPeopleVerb = registerVerb(verbSpec[noReply]{
	name: "people-remember", newer: true,
	act:    func(requestBody) (adminAction, bool) { return adminAction{what: "people remember"}, true },
	answer: func(r verbRequest) (noReply, error) { return nil, r.node.RememberPeople(r.ctx, r.People) },
})

func (c *Client) RememberPeople(ctx context.Context, all []Person) error {
	for some := range slices.Chunk(all, peoplePerAsk) {
		if err := rememberPeopleVerb.send(ctx, c, requestBody{People: some}, nil); err != nil {
			return err
		}
	}
	return nil
}

var forgetPersonVerb = registerVerb(verbSpec[noReply]{
	name: "people-forget", newer: true,
	act:    func(q requestBody) (adminAction, bool) { return adminAction{what: "people forget", on: q.Text}, true },
	answer: func(r verbRequest) (noReply, error) { return nil, r.node.ForgetPerson(r.ctx, r.Text) },
})

func (c *Client) ForgetPerson(ctx context.Context, name string) error {
	return forgetPersonVerb.send(ctx, c, requestBody{Text: name}, nil)
}
