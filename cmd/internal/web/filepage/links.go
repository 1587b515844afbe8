package filepage

import (
	"path"
	"time"

	"dfs/cmd/internal/cli"
)

// ShareLink shares a file or a folder, or collects uploads.
type ShareLink struct {
	ID        string    `json:"id"`
	Name      string    `json:"name"`           // relative to RequestAccessScope.Root
	Path      string    `json:"path,omitempty"` // in a list: as in dirEntry
	URL       string    `json:"url,omitempty"`  // known only when the link is made
	Until     time.Time `json:"until"`
	Upload    bool      `json:"upload"`
	Protected bool      `json:"protected"` // by a password
	Paused    bool      `json:"paused"`    // its folder was moved or deleted

	Covers bool `json:"covers,omitempty"` // in a list: it leads to the request's name, or to a folder above it
}

// LinkStore keeps the links of one login. The texts of its errors are shown to the user.
type LinkStore interface {
	// Add gets a clean name that exists, and that leads through no symbolic link and no snapshot.
	Add(name string, until time.Time, upload bool, password string) (ShareLink, error)
	List() ([]ShareLink, error)
	// Remove refuses the links of other logins.
	Remove(id string) error
}

// listLinks sends the links to the request's name and to the names below it. With ?above it adds the links to the
// folders above it, which have no path.
func (pr *pageRequest) listLinks() error {
	name, err := Resolve(pr.Root, pr.name)
	if err != nil {
		return err
	}
	all, err := pr.Links.List()
	if err != nil {
		return err
	}
	links := []ShareLink{}
	for _, l := range all {
		_, l.Covers = relativeTo(l.Name, name)
		if rest, ok := relativeTo(name, l.Name); ok {
			l.Name = cli.Printable(rest)
			l.Path = escapePath(path.Join(pr.name, rest))
			links = append(links, l)
		} else if l.Covers && pr.r.URL.Query().Has("above") {
			l.Name = cli.Printable(l.Name)
			links = append(links, l)
		}
	}
	return pr.sendJSON(links)
}

// addLink makes a link that ends at ?until. With ?upload it collects files. A body gives it a password.
func (pr *pageRequest) addLink() error {
	name, err := Resolve(pr.Root, pr.name)
	if err != nil {
		return err
	}
	info, err := pr.Root.Stat(name)
	if err != nil {
		return err
	}

	upload := pr.r.URL.Query().Has("upload")
	password, posted := PostedPassword(pr.r)
	until, err := time.Parse(time.RFC3339, pr.query("until"))
	switch {
	case err != nil || until.Before(time.Now()) || until.UTC().Year() > 9999:
		return BadRequestError("the link needs an end in the future")
	case password == "" && posted, pr.r.URL.Query().Has("password"):
		return BadRequestError("the password cannot be read; send it as a form in the body")
	case InHistory(name):
		return BadRequestError("snapshots and rescued files cannot be shared; restore or move the files first")
	case upload && (pr.ReadOnly || !info.IsDir()):
		return BadRequestError("only a folder that you may change can collect uploads")
	}

	l, err := pr.Links.Add(name, until, upload, password)
	if err != nil {
		return err
	}
	return pr.sendJSON(l)
}

func (pr *pageRequest) removeLink() error {
	if err := pr.Links.Remove(pr.query("id")); err != nil {
		return err
	}
	return pr.sendJSON(struct{}{})
}
