package filepage

import (
	"bytes"
	"html/template"
	"net/http"
	"strconv"
	"strings"
	"unicode/utf8"
)

// The page loads nothing, because the server refuses all addresses of a dead link.
var refusalPage = template.Must(template.New("").Parse(`<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>{{.}}</title>
<h1 style="max-width: 36rem; margin: 20vh auto; padding: 1rem; font: 1.3rem system-ui; text-align: center;
  overflow-wrap: anywhere">{{.}}</h1>
</html>
`))

// Refuse answers with an error. A browser that opens the address gets a page, because phones show plain text in tiny
// letters. The answer states its length, so a client has all of it even while the handler goes on.
func Refuse(w http.ResponseWriter, r *http.Request, status int, problem string) {
	h := w.Header()
	var body bytes.Buffer
	if strings.Contains(r.Header.Get("Accept"), "text/html") {
		h.Set("Content-Type", "text/html; charset=utf-8")
		h.Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'")
		h.Set("Cache-Control", "no-store")
		_ = refusalPage.Execute(&body, asSentence(problem))
	} else {
		h.Set("Content-Type", "text/plain; charset=utf-8")
		body.WriteString(problem + "\n")
	}

	h.Del("Content-Disposition")
	h.Set("Content-Length", strconv.Itoa(body.Len()))
	w.WriteHeader(status)
	_, _ = w.Write(body.Bytes()) // a client that has gone cannot be told
}

// asSentence gives the text of an error a capital and a full stop.
func asSentence(problem string) string {
	if problem == "" {
		return ""
	}
	_, size := utf8.DecodeRuneInString(problem)
	return strings.ToUpper(problem[:size]) + strings.TrimSuffix(problem[size:], ".") + "."
}
