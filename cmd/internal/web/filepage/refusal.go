package filepage

import (
	"html/template"
	"net/http"
	"strings"
)

// The page loads nothing, because the server refuses all addresses of a dead link.
var refusalPage = template.Must(template.New("").Parse(`<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>{{.}}</title>
<h1 style="max-width: 36rem; margin: 20vh auto; padding: 1rem; font: 1.3rem system-ui; text-align: center">{{.}}</h1>
</html>
`))

// ServeRefusal tells the visitor of a link why it does not open. Phones show plain text in tiny letters.
func ServeRefusal(w http.ResponseWriter, status int, problem string) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = refusalPage.Execute(w, asSentence(problem))
}

// asSentence gives the text of an error a capital and a full stop.
func asSentence(problem string) string {
	if problem == "" {
		return ""
	}
	return strings.ToUpper(problem[:1]) + problem[1:] + "."
}
