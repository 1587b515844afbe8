package webdav

import (
	"crypto/hmac"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"dfs/cmd/internal/web/filepage"
	"dfs/cmd/internal/web/webdav/access"
)

const ticketCookie = "dfs-link"

var (
	errAnswered      = errors.New("the request has been answered")
	errNeedsPassword = statusError{http.StatusForbidden, "this link needs its password; load the page again"}
	errWrongPassword = statusError{http.StatusForbidden, "that is not the password"}
)

// linkAuthenticators has an authenticator for each link with a password. So its visitors can lock out neither logins
// nor other links.
type linkAuthenticators struct {
	mu     sync.Mutex
	byHash map[string]*linkPasswordChecker
}

// linkPasswordChecker learns its password from the first visitor who gives it. Only until then does it need the slow
// hash.
type linkPasswordChecker struct {
	*authenticator
	// held during an attempt, so that parallel ones cannot start more slow hashes than the limit
	attemptLock chan struct{}
}

// forLink returns the authenticator of a link, which is among credentials.
func (l *linkAuthenticators) forLink(
	link access.Credential, credentials access.Credentials,
) *linkPasswordChecker {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byHash == nil {
		l.byHash = map[string]*linkPasswordChecker{}
	}
	if l.byHash[link.Hash] == nil {
		maps.DeleteFunc(l.byHash, func(hash string, _ *linkPasswordChecker) bool {
			return !slices.ContainsFunc(credentials, func(r access.Credential) bool { return r.Hash == hash })
		})
		l.byHash[link.Hash] = &linkPasswordChecker{newLockedAuthenticator(), make(chan struct{}, 1)}
	}
	return l.byHash[link.Hash]
}

// requirePassword returns nil only if the visitor of a protected link has given its password. Programs send it with
// each request. Browsers send it once from a form, and get a cookie.
func (q *request) requirePassword(auth *linkPasswordChecker, link access.Credential, secret string) error {
	try := func(password string) error { return q.tryPassword(auth, link, secret, strings.TrimSpace(password)) }
	if q.r.Method == http.MethodPost && q.r.Header.Get("Content-Type") == "application/x-www-form-urlencoded" &&
		crossOriginGuard.Check(q.r) == nil {
		typed, _ := filepage.PostedPassword(q.r)
		if err := try(typed); err != nil {
			return q.servePasswordForm(statusOf(err), err.Error())
		}
		return q.setTicketCookie(link.Ticket(secret))
	}

	for _, cookie := range q.r.CookiesNamed(ticketCookie) {
		if hmac.Equal([]byte(cookie.Value), []byte(link.Ticket(secret))) {
			return nil
		}
	}

	_, password, _ := q.r.BasicAuth()
	switch err := try(password); {
	case err == nil:
		return nil
	case filepage.ServeStyle(q.w, q.r, q.urlPrefix+"/"):
		return errAnswered
	case q.r.Method == http.MethodGet && strings.Contains(q.r.Header.Get("Accept"), "text/html"):
		return q.servePasswordForm(http.StatusForbidden, "")
	case err != errWrongPassword:
		return err
	case q.r.Header.Get("Sec-Fetch-Site") != "": // after 401, the browser would ask for a user name
		return errNeedsPassword
	}
	return q.challenge("dfs link " + link.Name)
}

func (q *request) tryPassword(auth *linkPasswordChecker, link access.Credential, secret, password string) error {
	if password == "" {
		return errWrongPassword
	}

	auth.attemptLock <- struct{}{}
	from := clientAddress(q.r.RemoteAddr)
	now := q.opts.Now()
	if auth.needsPassword(from, password, now) && link.MatchesPassword(secret, password) {
		auth.setPassword(password)
	}
	ok, counted, wait := auth.check(from, password, false, now)
	<-auth.attemptLock

	switch {
	case ok:
		return nil
	case wait > 0:
		return q.tooManyAttempts(wait)
	case counted:
		q.opts.Log.Warn("wrong password", "from", q.r.RemoteAddr, "link", link.Name)
	}
	return errWrongPassword
}

func (q *request) servePasswordForm(status int, problem string) error {
	filepage.ServePasswordForm(q.w, q.urlPrefix+"/", status, problem)
	return errAnswered
}

// setTicketCookie sets the cookie, and sends the browser back to the address that it wanted.
func (q *request) setTicketCookie(ticket string) error {
	encrypted := q.r.TLS != nil || strings.HasPrefix(q.r.Header.Get("Origin"), "https:") // up to a proxy
	http.SetCookie(q.w, &http.Cookie{
		Name:     ticketCookie,
		Value:    ticket,
		Path:     q.urlPrefix,
		Secure:   encrypted,
		HttpOnly: true,
		SameSite: http.SameSiteLaxMode,
	})
	q.w.Header().Set("Location", q.r.URL.RequestURI())
	q.w.WriteHeader(http.StatusSeeOther)
	return errAnswered
}
