// Package once makes a change once, however often its request arrives.
//
// Browsers repeat a request by themselves when its connection drops. So the pages give each change a random ID in the
// header Idempotency-Key, and a Store answers a repeat with the first result.
package once

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"
)

// Header has the ID of a change.
const Header = "Idempotency-Key"

const (
	requestMax = 4 << 20   // bytes of a request's body
	replyMax   = 1 << 20   // bytes of a reply's body that is kept
	loginMax   = 4 << 20   // bytes that are kept for one login
	changeCost = 1 << 10   // bytes that a change counts beside the body of its reply
	idleMax    = time.Hour // the results of a login are dropped after this time without a change
)

type digest = [sha256.Size]byte

// Store keeps the results of recent changes, separately for each login. The zero value is ready for use, and its
// methods may be called concurrently.
type Store struct {
	mu     sync.Mutex
	logins map[string]*history
}

// HasID reports whether r is a change with an ID. Reads, and uploads by PUT or PATCH, are not.
func HasID(r *http.Request) bool {
	switch r.Method {
	case http.MethodPost, http.MethodDelete, "MKCOL", "MOVE":
		return r.Header.Get(Header) != ""
	}
	return false
}

// Serve answers a request of a login that the caller has authenticated. A request without an ID goes straight to next.
// Otherwise only the first request with the ID does, on the calling goroutine, and a dropped connection does not cancel
// it. A repeat waits for that request, and gets the same reply.
func (s *Store) Serve(w http.ResponseWriter, r *http.Request, login string, next http.HandlerFunc) {
	if !HasID(r) {
		next(w, r)
		return
	}

	body, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, requestMax))
	if _, tooLong := errors.AsType[*http.MaxBytesError](err); tooLong {
		replyRequestTooLong.send(w)
		return
	}
	if err != nil {
		replyInterrupted.send(w)
		return
	}

	request := fingerprint(r, body)
	c, isFirst := s.begin(login, sha256.Sum256([]byte(r.Header.Get(Header))), request)
	switch {
	case c == nil:
		replyBusy.send(w)
	case isFirst:
		detached := r.WithContext(context.WithoutCancel(r.Context()))
		detached.Body = io.NopCloser(bytes.NewReader(body))
		s.run(c, detached, next).send(w)
	case c.request != request:
		replyReusedID.send(w)
	default:
		c.await(r.Context()).send(w)
	}
}

// fingerprint covers the parts of a request that select its change.
func fingerprint(r *http.Request, body []byte) digest {
	sum := sha256.New()
	fmt.Fprintf(sum, "%q %q", r.Method, r.URL.RequestURI())
	for _, name := range []string{"Destination", "Overwrite", "Depth", "If", "If-Match", "If-None-Match"} {
		fmt.Fprintf(sum, "%q", r.Header.Values(name))
	}
	sum.Write(body)
	return digest(sum.Sum(nil))
}

// begin returns the login's change with this ID, and whether it is new. It returns nil if there is no room for it.
func (s *Store) begin(login string, id, request digest) (c *change, isFirst bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, h := range s.logins {
		if h.isIdle() {
			delete(s.logins, name)
		}
	}

	if s.logins == nil {
		s.logins = map[string]*history{}
	}
	h := s.logins[login]
	if h == nil {
		h = &history{changes: map[digest]*change{}}
		s.logins[login] = h
	}

	if known := h.changes[id]; known != nil {
		return known, false
	}
	return h.add(id, request), true
}

// run makes a change. The reply is stored before it is sent, so a stalled connection does not hold up a repeat.
func (s *Store) run(c *change, r *http.Request, next http.HandlerFunc) *reply {
	kept := replyUnknown // stays if next panics
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		c.history.finish(c, kept)
	}()

	first := &reply{header: http.Header{}}
	next(first, r)

	kept = first
	if len(first.body) > replyMax {
		kept = replyNotKept
	}
	return first
}
