package webdav

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/text/unicode/norm"
)

// An address may try five wrong passwords, and then one a minute. All addresses that have never given the right one
// may together try a hundred, and then six a minute.
var (
	ofOne       = rate{burst: 5, every: time.Minute}
	ofStrangers = rate{burst: 100, every: 10 * time.Second}
)

const sourcesMax = 4096

// rate limits wrong passwords. Its state is the time at which all earlier ones are forgiven.
type rate struct {
	burst int
	every time.Duration
}

func (r rate) wait(forgiven, now time.Time) time.Duration {
	if !forgiven.After(now) {
		return 0
	}
	return max(0, forgiven.Sub(now)-time.Duration(r.burst-1)*r.every)
}

func (r rate) charge(forgiven, now time.Time) time.Time {
	if forgiven.Before(now) {
		forgiven = now
	}
	return forgiven.Add(r.every)
}

// gate checks passwords, and slows guessing.
type gate struct {
	mu        sync.Mutex
	sum       [sha256.Size]byte // zero while the password is not known
	sources   map[netip.Addr]source
	strangers time.Time
}

type source struct {
	forgiven time.Time
	last     [4][sha256.Size]byte // of the last wrong passwords
	known    bool                 // has given the right password
}

func newGate(password string) *gate {
	g := closedGate()
	g.learn(password)
	return g
}

// closedGate returns a gate that refuses all passwords until it learns the right one.
func closedGate() *gate { return &gate{sources: map[netip.Addr]source{}} }

func (g *gate) learn(password string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.sum = digest(password)
}

// undecided reports whether try would need the right password, which the gate has not learnt yet.
func (g *gate) undecided(from netip.Addr, password string, now time.Time) bool {
	sum := digest(password)
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.sources[from]
	return g.sum == [sha256.Size]byte{} && g.wait(s, now) == 0 && !slices.Contains(s.last[:], sum)
}

// wait returns the time until a source may try again. The caller holds mu.
func (g *gate) wait(s source, now time.Time) time.Duration {
	if s.known {
		return ofOne.wait(s.forgiven, now)
	}
	return max(ofOne.wait(s.forgiven, now), ofStrangers.wait(g.strangers, now))
}

// digest is the same for composed and decomposed accents, because devices differ in which they send.
func digest(password string) [sha256.Size]byte {
	return sha256.Sum256(norm.NFC.Bytes([]byte(password)))
}

// try checks a password. While the address has to wait, it does not look at the password, because any difference in
// the answer would let the guessing go on. fresh reports a wrong password that was counted. ofLogin says that the
// password is that of a login.
func (g *gate) try(from netip.Addr, password string, ofLogin bool, now time.Time) (ok, fresh bool, wait time.Duration) {
	sum := digest(password)
	g.mu.Lock()
	defer g.mu.Unlock()

	s, seen := g.sources[from]
	wait = g.wait(s, now)
	switch {
	case wait > 0:
		return false, false, wait
	case ofLogin || subtle.ConstantTimeCompare(sum[:], g.sum[:]) == 1:
		ok = true
		s.known = true
	case slices.Contains(s.last[:], sum): // devices that repeat old passwords must not lock out their household
		return false, false, 0
	default:
		copy(s.last[1:], s.last[:])
		s.last[0] = sum
		s.forgiven = ofOne.charge(s.forgiven, now)
		if !s.known {
			g.strangers = ofStrangers.charge(g.strangers, now)
		}
	}

	if !seen && len(g.sources) >= sourcesMax {
		maps.DeleteFunc(g.sources, func(_ netip.Addr, s source) bool { return !s.known && s.forgiven.Before(now) })
		if len(g.sources) >= sourcesMax { // nearly all are known, because ofStrangers limits the others
			clear(g.sources)
		}
	}
	g.sources[from] = s
	return ok, !ok, 0
}

// sourceOf returns the address by which a client is counted. For IPv6 that is its network, all of which it can use.
func sourceOf(remote string) netip.Addr {
	at, _ := netip.ParseAddrPort(remote)
	ip := at.Addr().Unmap()
	if ip.Is6() {
		network, _ := ip.Prefix(64)
		return network.Addr()
	}
	return ip
}

// authenticate accepts a login, or any user name with the server's own password.
func (q *request) authenticate() error {
	// Clients first ask without a password, or as a guest with an empty one.
	if name, password, _ := q.r.BasicAuth(); password != "" {
		rows, err := q.o.Table.Rows()
		row, ofLogin := rows.Login(name, password)
		ok, fresh, wait := q.gate.try(sourceOf(q.r.RemoteAddr), password, ofLogin, q.o.Now())
		switch {
		case ok && ofLogin:
			return q.admit(row)
		case ok:
			return nil
		case err != nil && wait == 0: // not 401, after which devices forget their password
			return q.unavailable(err)
		case fresh:
			q.o.Log.Warn("wrong password", "from", q.r.RemoteAddr)
		case wait > 0:
			return q.slowDown(wait)
		}
	}
	return q.challenge("dfs")
}

func (q *request) slowDown(wait time.Duration) error {
	seconds := int((wait + time.Second - 1) / time.Second)
	q.w.Header().Set("Retry-After", strconv.Itoa(seconds))
	return refusal{http.StatusTooManyRequests, fmt.Sprintf("too many wrong passwords; try again in %d s", seconds)}
}

// challenge asks for a password. Devices store one for each realm.
func (q *request) challenge(realm string) error {
	q.w.Header().Set("WWW-Authenticate", fmt.Sprintf(`Basic realm=%q, charset="UTF-8"`, realm))
	return refusal{http.StatusUnauthorized, "the password is missing or wrong"}
}
