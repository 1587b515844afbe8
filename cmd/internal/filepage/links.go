package filepage

import (
	"time"

	"dfs/cmd/internal/cli"
)

// Link shares a file or a folder, or collects uploads.
type Link struct {
	ID        string    `json:"id"`
	Name      string    `json:"name"`          // relative to Scope.Root
	URL       string    `json:"url,omitempty"` // known only when the link is made
	Until     time.Time `json:"until"`
	Upload    bool      `json:"upload"`
	Protected bool      `json:"protected"` // by a password
}

// Links keeps the links of one login. The texts of its errors are shown to the user.
type Links interface {
	// Add gets a clean name that exists, and that leads through no symbolic link and no snapshot.
	Add(name string, until time.Time, upload bool, password string) (Link, error)
	List() ([]Link, error)
	// Remove refuses the links of other logins.
	Remove(id string) error
}

// listLinks sends the links to the request's name and to the names below it.
func (q *request) listLinks() error {
	name, err := Resolve(q.Root, q.name)
	if err != nil {
		return err
	}
	all, err := q.Links.List()
	if err != nil {
		return err
	}
	links := []Link{}
	for _, l := range all {
		if rest, ok := below(name, l.Name); ok {
			l.Name = cli.Printable(rest)
			links = append(links, l)
		}
	}
	return q.answer(links)
}

// addLink makes a link that ends at ?until. With ?upload it collects files. A body gives it a password.
func (q *request) addLink() error {
	name, err := Resolve(q.Root, q.name)
	if err != nil {
		return err
	}
	info, err := q.Root.Stat(name)
	if err != nil {
		return err
	}

	upload := q.r.URL.Query().Has("upload")
	password, posted := PostedPassword(q.r)
	until, err := time.Parse(time.RFC3339, q.query("until"))
	switch {
	case err != nil || until.Before(time.Now()) || until.UTC().Year() > 9999:
		return Refusal("the link needs an end in the future")
	case password == "" && posted, q.r.URL.Query().Has("password"):
		return Refusal("the password cannot be read; send it as a form in the body")
	case InHistory(name):
		return Refusal("snapshots and rescued files cannot be shared; restore or move the files first")
	case upload && (q.ReadOnly || !info.IsDir()):
		return Refusal("only a folder that you may change can collect uploads")
	}

	l, err := q.Links.Add(name, until, upload, password)
	if err != nil {
		return err
	}
	return q.answer(l)
}

func (q *request) removeLink() error {
	if err := q.Links.Remove(q.query("id")); err != nil {
		return err
	}
	return q.answer(struct{}{})
}
