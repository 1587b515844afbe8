package dashboard

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"html/template"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"dfs/cluster/admin"
)

const (
	linkLifetime      = 10 * time.Minute
	sessionsMax       = 100
	wrongPasswordsMax = 20 // wrong passwords for one link
)

// loginStore has the one-time links that have not been used yet, and the sessions of the browsers that have used one.
type loginStore struct {
	mu       sync.Mutex
	links    map[[32]byte]*loginLink // by the hash of the key
	sessions map[[32]byte]time.Time
}

type loginLink struct {
	expires        time.Time
	wrongPasswords int
}

func newLoginStore() *loginStore {
	return &loginStore{links: map[[32]byte]*loginLink{}, sessions: map[[32]byte]time.Time{}}
}

// NewLoginLink returns the path of a link that lets one browser in, within ten minutes.
func (s *Server) NewLoginLink() string {
	key := rand.Text()
	s.logins.mu.Lock()
	defer s.logins.mu.Unlock()
	for k, l := range s.logins.links {
		if time.Now().After(l.expires) {
			delete(s.logins.links, k)
		}
	}
	s.logins.links[sha256.Sum256([]byte(key))] = &loginLink{expires: time.Now().Add(linkLifetime)}
	return "/login/" + key
}

// redeemLink uses up the link with this key, and returns the secret of a new session. If wantPassword is not "",
// password must equal it; otherwise the secret is "". linkValid reports whether the link was valid.
func (d *loginStore) redeemLink(key, password, wantPassword string) (secret string, linkValid bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	keyHash := sha256.Sum256([]byte(key))
	link := d.links[keyHash]
	if link == nil || time.Now().After(link.expires) {
		return "", false
	}

	if subtle.ConstantTimeCompare([]byte(password), []byte(wantPassword)) != 1 && wantPassword != "" {
		link.wrongPasswords++
		if link.wrongPasswords >= wrongPasswordsMax {
			delete(d.links, keyHash)
		}
		return "", true
	}

	delete(d.links, keyHash)
	if len(d.sessions) >= sessionsMax {
		var oldest [32]byte
		for id, since := range d.sessions {
			if o, ok := d.sessions[oldest]; !ok || since.Before(o) {
				oldest = id
			}
		}
		delete(d.sessions, oldest)
	}

	secret = rand.Text()
	d.sessions[sha256.Sum256([]byte(secret))] = time.Now()
	return secret, true
}

func (d *loginStore) hasSession(secret string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, ok := d.sessions[sha256.Sum256([]byte(secret))]
	return ok
}

// cookieName returns the name of the session's cookie. The name contains the port, because a browser sends a cookie to
// all ports of a machine, and two dashboards must not overwrite each other's cookie.
func cookieName(r *http.Request) string {
	name := "dfs"
	if a, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr); ok {
		if _, p, err := net.SplitHostPort(a.String()); err == nil {
			name += p
		}
	}
	return name
}

var loginTemplate = template.Must(template.New("door").Parse(`<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>dfs</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="/door.css">
<main>
<h1>{{.Title}}</h1>
<p>{{.Text}}</p>
{{if .Form}}<form method="post"><label>Password <input type="password" name="password" autofocus required></label>
<button>Open</button></form>{{end}}
</main>
</html>
`))

type loginPage struct {
	Title, Text string
	Form        bool
}

func showLoginPage(w http.ResponseWriter, code int, page loginPage) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(code)
	_ = loginTemplate.Execute(w, page)
}

// handleLogin starts a session for a browser that opens a link. From another machine the password is needed too.
func (s *Server) handleLogin(w http.ResponseWriter, r *http.Request) {
	wantPassword := ""
	givenPassword := ""
	if !admin.FromLoopback(r) {
		wantPassword = s.opts.Password
		if wantPassword == "" { // without a password there is no access from other machines
			showLoginPage(w, http.StatusForbidden, loginPage{
				Title: "This page is for the machine itself",
				Text:  "Start dfsctl with --listen to open it from another machine.",
			})
			return
		}
		if r.Method == http.MethodGet {
			showLoginPage(w, http.StatusOK, loginPage{Title: "Password", Text: "dfsctl has printed it.", Form: true})
			return
		}
		r.Body = http.MaxBytesReader(w, r.Body, 4<<10)
		givenPassword = r.PostFormValue("password")
	}

	secret, linkValid := s.logins.redeemLink(r.PathValue("key"), givenPassword, wantPassword)
	if linkValid && s.opts.Entered != nil { // whoever has a link, so that strangers cannot cause many calls
		s.opts.Entered(r.Context(), r.RemoteAddr, secret != "")
	}

	switch {
	case !linkValid:
		showLoginPage(w, http.StatusForbidden, loginPage{
			Title: "This link was used, or is too old",
			Text:  "For a new link, press Enter in the terminal that printed this one.",
		})
	case secret == "":
		showLoginPage(w, http.StatusForbidden, loginPage{
			Title: "Wrong password",
			Text:  "dfsctl has printed it.",
			Form:  true,
		})
	default:
		http.SetCookie(w,
			&http.Cookie{
				Name:     cookieName(r),
				Value:    secret,
				Path:     "/",
				HttpOnly: true,
				Secure:   r.TLS != nil,
				SameSite: http.SameSiteStrictMode,
				MaxAge:   int((30 * 24 * time.Hour).Seconds()),
			})
		// A redirect would not work. It would belong to a navigation that another program began, so the browser would
		// not send the SameSite=Strict cookie with it.
		w.Header().Set("Refresh", "0; url=/")
		showLoginPage(w, http.StatusOK, loginPage{Title: "Welcome", Text: "The page opens."})
	}
}

// requireSession admits only browsers that have a session. The exception is "dfsctl lab", which has no mount and shows
// no user's data. It is open to all users of this machine.
func (s *Server) requireSession(next http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c, err := r.Cookie(cookieName(r))
		switch {
		case err == nil && s.logins.hasSession(c.Value), s.opts.Mount == nil && admin.FromLoopback(r),
			r.URL.Path == "/door.css":
			next(w, r)
		default:
			showLoginPage(w, http.StatusUnauthorized, loginPage{
				Title: "Not logged in",
				Text: "Type dfsctl dashboard on this machine, and open the link that it prints. " +
					"A problem of the lab needs no login: type dfsctl lab, and add this address from its # on " +
					"to the address that it prints.",
			})
		}
	})
}

// oncePerSession is requireSession for a route that makes changes. A repeated change gets the first result.
func (s *Server) oncePerSession(next http.HandlerFunc) http.Handler {
	return s.requireSession(func(w http.ResponseWriter, r *http.Request) {
		session, err := r.Cookie(cookieName(r))
		if err != nil {
			http.Error(w, "you are not logged in", http.StatusUnauthorized)
			return
		}
		s.results.Serve(w, r, strings.Clone(session.Value), next) // a substring would keep the whole header
	})
}
