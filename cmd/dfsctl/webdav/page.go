package webdav

import (
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"html/template"
	"path"
	"slices"
	"strings"
	"time"

	"dfs/cmd/internal/cli"
	"dfs/net/cluster"
)

const onePage = 1000

var (
	//go:embed page.html
	pageHTML string
	//go:embed page.css
	pageCSS string
	//go:embed page.js
	pageJS string

	pageTemplate = template.Must(template.New("page").Parse(pageHTML))

	// The script and the style are allowed by their sums. 'self' would also allow users' files.
	pagePolicy = "default-src 'none'; script-src " + sum(pageJS) + "; style-src " + sum(pageCSS) +
		"; connect-src 'self'; img-src data:; form-action 'none'; base-uri 'none'; frame-ancestors 'none'"
)

func sum(text string) string {
	s := sha256.Sum256([]byte(text))
	return "'sha256-" + base64.StdEncoding.EncodeToString(s[:]) + "'"
}

// row is a link on the page.
type row struct {
	Name, Href, Size, Time string
	Dir                    bool
	key                    string // folders first, then by name in any case
}

func rowOf(e entry) row {
	base := path.Base(e.name)
	r := row{Name: cli.Printable(base), Href: href(e.name, e.info.IsDir()), Dir: e.info.IsDir(),
		Time: e.info.ModTime().UTC().Format(time.RFC3339), key: "d"}
	if !r.Dir {
		r.Size, r.key = cluster.Bytes(e.info.Size()), "f"
	}
	r.key += strings.ToLower(base) + "\x00" + base
	return r
}

// page shows the names of a folder that sort behind the parameter after. It keeps two pages in memory at most.
func (q *request) page() error {
	if !q.isOwner() {
		q.files.Page(q.w, q.r, q.scope(), q.name)
		return nil
	}
	var rows []row
	after, next := q.r.URL.Query().Get("after"), ""
	trim := func() {
		slices.SortFunc(rows, func(a, b row) int { return strings.Compare(a.key, b.key) })
		if len(rows) > onePage {
			rows, next = rows[:onePage], rows[onePage-1].key
		}
	}
	err := q.list(func(e entry) error {
		if r := rowOf(e); r.key > after {
			if rows = append(rows, r); len(rows) == 2*onePage {
				trim()
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	trim()
	var way []row
	for at := q.name; at != "."; at = path.Dir(at) {
		way = append(way, row{Name: cli.Printable(path.Base(at)), Href: href(at, true)})
	}
	way = append(way, row{Name: cli.Printable(q.o.Title), Href: "/"})
	here := way[0]
	slices.Reverse(way)
	q.w.Header().Set("Content-Type", "text/html; charset=utf-8")
	q.w.Header().Set("Content-Security-Policy", pagePolicy)
	q.w.Header().Set("Cache-Control", "no-store")
	return pageTemplate.Execute(q.w, map[string]any{"Here": here, "Way": way, "Rows": rows, "Next": next,
		"Writable": !q.o.ReadOnly, "Style": template.CSS(pageCSS), "Script": template.JS(pageJS)})
}
