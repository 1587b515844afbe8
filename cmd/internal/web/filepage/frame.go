package filepage

import (
	"encoding/json"
	"html/template"
	"net/http"
	"strings"
	"time"

	"dfs/cmd/internal/cli"
	"dfs/net/cluster"
)

// indexPageSize is how many links a page has. wget counts each further page against its depth, so this must not shrink.
const indexPageSize = 1000

// The scripts replace the content of main, so it stays if one of them does not load. The links are outside of
// noscript, which some parsers skip.
var pageTemplate = template.Must(template.New("").Parse(`<!doctype html>
<html lang="en" data-scope="{{.Scope}}">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<meta name="robots" content="noindex">
<title>{{.Title}}</title>
{{with .Assets}}<link rel="icon" href="{{.}}icon.svg">
<link rel="stylesheet" href="{{.}}style.css">
<link rel="stylesheet" href="{{.}}files.css">
<script type="module" src="{{.}}webdav.js"></script>
{{end}}{{if .Deferred}}<noscript><meta http-equiv="refresh" content="0; url=?after="></noscript>
{{end}}<main id="main">{{with .Index}}<table>
{{range .Rows}}<tr><td class="long"><a href="{{.Href}}">{{.Name}}</a><td>{{.Size}}<td><time>{{.Time}}</time>
{{else}}<tr><td>This folder is empty.
{{end}}</table>
{{with .More}}<p><a id="next" href="?{{.}}">More</a></p>
{{end}}{{else}}{{if .Assets}}<div class="card visit unloaded"><h2>The page has not loaded yet</h2>
<p>If this text stays, a part of the page did not arrive. Check the connection, and reload the page.</p>
{{end}}{{if .Deferred}}<a class="button" href="?after=">List the files</a>
{{else if .File}}<a class="button" href="{{.File}}">Download</a>
{{else}}<noscript>Without JavaScript, upload with: curl -T FILE ADDRESS</noscript>
{{end}}{{if .Assets}}</div>{{end}}{{end}}</main>
</html>
`))

// ServePage sends the page for a WebDAV server, which opens in the directory dir. If it fails, it has sent nothing.
//
// Clients without JavaScript get the names as links. A browser gets these only when it asks again, so that a first
// screen does not read and send its directory twice.
func (h *Handler) ServePage(w http.ResponseWriter, r *http.Request, s RequestAccessScope, dir string) (err error) {
	title := cli.Printable(s.Title)
	scopeInfo := map[string]any{
		"prefix":   s.Prefix,
		"base":     s.routeBase(),
		"title":    title,
		"dir":      escapePath(dir),
		"writes":   s.canChange(),
		"history":  s.canRestore(),
		"shares":   s.canShare(),
		"file":     escapePath(s.File),
		"collects": s.UploadOnly,
		"room":     s.Room,
	}
	if !s.Until.IsZero() {
		scopeInfo["until"] = s.Until
	}

	text, _ := json.Marshal(scopeInfo)
	templateData := map[string]any{"Scope": string(text), "Title": title}
	if strings.Contains(r.Header.Get("Accept"), "text/html") { // wget would save them among the user's files
		templateData["Assets"] = s.routeBase()
	}

	switch {
	case s.UploadOnly:
	case s.File != "":
		templateData["File"] = s.href(escapePath(s.File))
	case r.Header.Get("Sec-Fetch-Dest") == "document" && !r.URL.Query().Has("after"):
		templateData["Deferred"] = true
	default:
		q := &pageRequest{Handler: h, RequestAccessScope: s, r: r, name: dir}
		templateData["Index"], err = q.readIndex()
		if err != nil {
			return err
		}
	}

	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy", Policy)
	w.Header().Set("Cache-Control", "no-store")
	_ = pageTemplate.Execute(w, templateData)
	return nil
}

// dirIndex is one page of a directory, as links.
type dirIndex struct {
	Rows []indexRow
	More template.URL // the query of the next page
}

type indexRow struct{ Name, Href, Size, Time string }

func (pr *pageRequest) readIndex() (index dirIndex, err error) {
	dir, err := pr.openDir(pr.name)
	if err != nil {
		return index, err
	}
	defer dir.Close()
	var listing dirListing
	err = pr.readPage(dir, &listing, indexPageSize)
	for _, e := range listing.Entries {
		row := indexRow{Name: e.Name, Href: pr.href(e.Path), Time: e.Time.UTC().Format(time.RFC3339)}
		if e.Dir {
			row.Name = row.Name + "/"
			row.Href = row.Href + "/"
		} else {
			row.Size = cluster.FormatBytes(e.Size)
		}
		index.Rows = append(index.Rows, row)
	}
	index.More = template.URL(strings.ReplaceAll(listing.More, "+", "%20"))
	return index, err
}

// entityEscaper escapes the characters that HTML would write as entities, which simple scripts do not decode.
var entityEscaper = strings.NewReplacer("&", "%26", "+", "%2B")

// href returns the address of an escaped path.
func (s RequestAccessScope) href(path string) string { return s.Prefix + entityEscaper.Replace(path) }
