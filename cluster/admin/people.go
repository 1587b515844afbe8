package admin

import (
	"context"
	"slices"

	"dfs/cluster/people"
)

// PeopleKeeper is a Node that remembers the people and groups of the drive, also former ones.
type PeopleKeeper interface {
	// People asks no other peer. A number has one name, but a name may have several numbers.
	People(ctx context.Context) (People, error)
	// RememberPeople adds people by Kind, Name and Number. It skips root, nobody, and names that a shell would change.
	// It returns fault.Conflict if a number has another name.
	RememberPeople(ctx context.Context, all []Person) error
	// ForgetPerson frees the numbers of a former user and group. It changes no file.
	ForgetPerson(ctx context.Context, name string) error
}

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

func (c *control) people(ctx context.Context, _ question) (any, error) {
	return withSchema(optional(c.node, func(k PeopleKeeper) (People, error) { return k.People(ctx) }))
}

func (c *control) rememberPeople(ctx context.Context, q question) (any, error) {
	return optional(c.node, func(k PeopleKeeper) (any, error) { return nil, k.RememberPeople(ctx, q.People) })
}

func (c *control) forgetPerson(ctx context.Context, q question) (any, error) {
	return optional(c.node, func(k PeopleKeeper) (any, error) { return nil, k.ForgetPerson(ctx, q.Text) })
}

var _ PeopleKeeper = (*Client)(nil)

func (c *Client) People(ctx context.Context) (p People, err error) {
	return p, c.askNewer(ctx, "people", question{}, &p)
}

func (c *Client) RememberPeople(ctx context.Context, all []Person) error {
	for some := range slices.Chunk(all, peoplePerAsk) {
		if err := c.askNewer(ctx, "people-remember", question{People: some}, nil); err != nil {
			return err
		}
	}
	return nil
}

func (c *Client) ForgetPerson(ctx context.Context, name string) error {
	return c.askNewer(ctx, "people-forget", question{Text: name}, nil)
}
