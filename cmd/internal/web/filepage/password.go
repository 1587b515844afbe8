package filepage

import (
	"html/template"
	"io"
	"net/http"
	"net/url"
	"strings"
)

// The form needs no script, and tells nothing about the shared files.
var passwordForm = template.Must(template.New("").Parse(`<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>Password</title>
<link rel="icon" href="{{.Assets}}icon.svg">
<link rel="stylesheet" href="{{.Assets}}style.css">
<link rel="stylesheet" href="{{.Assets}}files.css">
<main><form method="post" class="card visit">
<h1>This link has a password</h1>
<p class="faint">Ask the person who sent it to you.</p>
<input type="password" name="password" aria-label="password" autocomplete="off" enterkeyhint="go" required autofocus>
{{with .Problem}}<p class="bad" role="alert">{{.}}</p>
{{end}}<button class="main">Open</button>
</form></main>
</html>
`))

// ServePasswordForm sends a form that posts the password of a link to its own address. problem is that of the last
// attempt.
func ServePasswordForm(w http.ResponseWriter, prefix string, status int, problem string) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy", Policy)
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = passwordForm.Execute(w, map[string]string{"Assets": prefix + Routes, "Problem": asSentence(problem)})
}

// ServeStyle answers a request for a file that the form of ServePasswordForm needs, and reports whether it was one.
func ServeStyle(w http.ResponseWriter, r *http.Request, prefix string) bool {
	name := strings.TrimPrefix(r.URL.Path, prefix+Routes)
	needed := r.Method == http.MethodGet && (name == "icon.svg" || name == "style.css" || name == "files.css")
	if needed {
		ServeAsset(w, r, name)
	}
	return needed
}

// PostedPassword returns the password in the body of a request, or "", and whether there is a body. An address never
// has the password, because addresses end up in logs.
func PostedPassword(r *http.Request) (password string, posted bool) {
	body, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, 8<<10))
	if err != nil {
		return "", true
	}
	form, _ := url.ParseQuery(string(body)) // leaves out the fields that it cannot read
	return form.Get("password"), len(body) > 0
}
