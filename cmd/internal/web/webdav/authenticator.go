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
	perAddressLimit     = passwordGuessLimit{burst: 5, interval: time.Minute}
	unknownClientsLimit = passwordGuessLimit{burst: 100, interval: 10 * time.Second}
)

const trackedClientsMax = 4096

// passwordGuessLimit limits wrong passwords. Its state is the time at which all earlier ones are forgiven.
type passwordGuessLimit struct {
	burst    int
	interval time.Duration
}

func (l passwordGuessLimit) waitTime(forgivenAt, now time.Time) time.Duration {
	if !forgivenAt.After(now) {
		return 0
	}
	return max(0, forgivenAt.Sub(now)-time.Duration(l.burst-1)*l.interval)
}

func (l passwordGuessLimit) charge(forgivenAt, now time.Time) time.Time {
	if forgivenAt.Before(now) {
		forgivenAt = now
	}
	return forgivenAt.Add(l.interval)
}

// authenticator checks passwords, and slows guessing.
type authenticator struct {
	mu                sync.Mutex
	digest            [sha256.Size]byte // zero while the password is not known
	clients           map[netip.Addr]clientLoginAttempts
	unknownForgivenAt time.Time
}

type clientLoginAttempts struct {
	forgivenAt         time.Time
	recentWrongDigests [4][sha256.Size]byte // of the last wrong passwords
	hasLoggedIn        bool                 // has given the right password
}

func newAuthenticator(password string) *authenticator {
	auth := newLockedAuthenticator()
	auth.setPassword(password)
	return auth
}

// newLockedAuthenticator returns an authenticator that refuses all passwords until it learns the right one.
func newLockedAuthenticator() *authenticator {
	return &authenticator{clients: map[netip.Addr]clientLoginAttempts{}}
}

func (a *authenticator) setPassword(password string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.digest = passwordDigest(password)
}

// needsPassword reports whether check would need the right password, which is not known yet.
func (a *authenticator) needsPassword(from netip.Addr, password string, now time.Time) bool {
	sum := passwordDigest(password)
	a.mu.Lock()
	defer a.mu.Unlock()
	client := a.clients[from]
	return a.digest == [sha256.Size]byte{} && a.waitTime(client, now) == 0 &&
		!slices.Contains(client.recentWrongDigests[:], sum)
}

// waitTime returns the time until a source may try again. The caller holds mu.
func (a *authenticator) waitTime(client clientLoginAttempts, now time.Time) time.Duration {
	if client.hasLoggedIn {
		return perAddressLimit.waitTime(client.forgivenAt, now)
	}
	return max(perAddressLimit.waitTime(client.forgivenAt, now), unknownClientsLimit.waitTime(a.unknownForgivenAt, now))
}

// passwordDigest is the same for composed and decomposed accents, because devices differ in which they send.
func passwordDigest(password string) [sha256.Size]byte {
	return sha256.Sum256(norm.NFC.Bytes([]byte(password)))
}

// check checks a password. While the address has to wait, it does not look at the password, because any difference in
// the answer would let the guessing go on. counted reports a wrong password that was counted. matchesLogin says that
// the password is that of a login.
func (a *authenticator) check(
	from netip.Addr, password string, matchesLogin bool, now time.Time,
) (ok, counted bool, wait time.Duration) {
	sum := passwordDigest(password)
	a.mu.Lock()
	defer a.mu.Unlock()

	client, seen := a.clients[from]
	wait = a.waitTime(client, now)
	switch {
	case wait > 0:
		return false, false, wait
	case matchesLogin || subtle.ConstantTimeCompare(sum[:], a.digest[:]) == 1:
		ok = true
		client.hasLoggedIn = true
	case slices.Contains(client.recentWrongDigests[:], sum):
		// devices that repeat old passwords must not lock out their household
		return false, false, 0
	default:
		copy(client.recentWrongDigests[1:], client.recentWrongDigests[:])
		client.recentWrongDigests[0] = sum
		client.forgivenAt = perAddressLimit.charge(client.forgivenAt, now)
		if !client.hasLoggedIn {
			a.unknownForgivenAt = unknownClientsLimit.charge(a.unknownForgivenAt, now)
		}
	}

	if !seen && len(a.clients) >= trackedClientsMax {
		maps.DeleteFunc(a.clients, func(_ netip.Addr, s clientLoginAttempts) bool {
			return !s.hasLoggedIn && s.forgivenAt.Before(now)
		})
		if len(a.clients) >= trackedClientsMax { // nearly all are known, because unknownClientsLimit limits the others
			clear(a.clients)
		}
	}
	a.clients[from] = client
	return ok, !ok, 0
}

// clientAddress returns the address by which a client is counted. For IPv6 that is its network, all of which it can
// use.
func clientAddress(remote string) netip.Addr {
	addrPort, _ := netip.ParseAddrPort(remote)
	ip := addrPort.Addr().Unmap()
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
		credentials, err := q.opts.Table.Grants()
		login, matchesLogin := credentials.FindLogin(name, password)
		ok, counted, wait := q.auth.check(clientAddress(q.r.RemoteAddr), password, matchesLogin, q.opts.Now())
		switch {
		case ok && matchesLogin:
			return q.useCredential(login)
		case ok:
			return nil
		case err != nil && wait == 0: // not 401, after which devices forget their password
			return q.unavailableError(err)
		case counted:
			q.opts.Log.Warn("wrong password", "from", q.r.RemoteAddr)
		case wait > 0:
			return q.tooManyAttempts(wait)
		}
	}
	return q.challenge("dfs")
}

func (q *request) tooManyAttempts(wait time.Duration) error {
	seconds := int((wait + time.Second - 1) / time.Second)
	q.w.Header().Set("Retry-After", strconv.Itoa(seconds))
	return statusError{http.StatusTooManyRequests, fmt.Sprintf("too many wrong passwords; try again in %d s", seconds)}
}

// challenge asks for a password. Devices store one for each realm.
func (q *request) challenge(realm string) error {
	q.w.Header().Set("WWW-Authenticate", fmt.Sprintf(`Basic realm=%q, charset="UTF-8"`, realm))
	return statusError{http.StatusUnauthorized, "the password is missing or wrong"}
}
