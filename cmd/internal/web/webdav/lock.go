package webdav

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"dfs/cmd/internal/web/webdav/access"
	"dfs/net/fspath"
)

const (
	lockDurationMax  = time.Hour // the longest time that the lock of a vanished client stays
	lockOwnerSizeMax = 2 << 10
	lockTokenScheme  = "opaquelocktoken:"
)

// lockDuration returns how long a lock lasts for the header Timeout.
func lockDuration(header string) time.Duration {
	first, _, _ := strings.Cut(strings.ToLower(header), ",")
	seconds, err := strconv.ParseUint(strings.TrimPrefix(strings.TrimSpace(first), "second-"), 10, 32)
	if err != nil || seconds == 0 {
		return lockDurationMax
	}
	return min(time.Duration(seconds)*time.Second, lockDurationMax)
}

func newLockToken() string {
	var b [16]byte
	rand.Read(b[:])
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80 // a UUID of version 4
	return lockTokenScheme + fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

func (q *request) lock() error {
	lockInfo, err := q.readXMLBody("lockinfo")
	if err != nil {
		return err
	}
	if lockInfo == nil {
		return q.refreshLock()
	}

	depth := q.depth()
	l := davLock{
		token:     newLockToken(),
		name:      q.servedPath(q.name),
		holder:    q.credential.Name,
		recursive: depth == infinity,
		ownerXML:  lockInfo.child("owner").content(),
		shared:    lockInfo.child("lockscope").child("shared") != nil,
	}
	switch {
	case depth != "0" && depth != infinity:
		return badRequest("a lock has the depth 0 or infinity")
	case lockInfo.child("locktype").child("write") == nil || len(l.ownerXML) > lockOwnerSizeMax:
		return badRequest("this is no write lock, or its owner is too long")
	}

	release, err := q.lockNames(q.name)
	if err != nil {
		return err
	}
	defer release()

	info, err := q.statVisible(q.name)
	if err == nil {
		err = q.checkConditions(info)
	}
	if err == nil && info == nil {
		err = q.checkUnlocked(path.Dir(q.name), false)
	} else if err == nil && !q.isOwner() {
		err = q.checkMayLock()
	}
	if err != nil {
		return err
	}

	now := q.opts.Now()
	l.expires = now.Add(lockDuration(q.r.Header.Get("Timeout")))
	if err := q.locks.add(l, now); err != nil {
		return err
	}

	status := http.StatusOK
	if info == nil {
		status = http.StatusCreated
		if err := q.createEmpty(); err != nil {
			q.locks.remove(l)
			return err
		}
	}

	q.w.Header().Set("Lock-Token", "<"+l.token+">")
	return q.answerLock(status, l, now)
}

// checkMayLock keeps a login from blocking a file that it cannot change.
func (q *request) checkMayLock() error {
	f, _, err := q.open(q.name, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer f.Close()
	return access.CheckWritable(f)
}

// locksOn returns the locks that cover a name in the visitor's root.
func (q *request) locksOn(name string, now time.Time) []davLock {
	if !q.canWrite() {
		return nil // they would tell guests who works on a file
	}
	return q.maskForeignTokens(q.locks.covering(q.servedPath(name), now))
}

// maskForeignTokens removes the tokens of other logins, which the visitor may neither see nor use (RFC 4918, 6.4).
func (q *request) maskForeignTokens(locks []davLock) []davLock {
	for i, l := range locks {
		if !q.isOwner() && l.holder != q.credential.Name {
			locks[i].token = ""
		}
	}
	return locks
}

func (q *request) createEmpty() error {
	f, err := q.root.OpenFile(q.name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return asMissingParent(err)
	}
	if err := f.Close(); err != nil {
		return err
	}
	return q.syncDir(path.Dir(q.name))
}

func (q *request) refreshLock() error {
	now := q.opts.Now()
	for _, l := range q.locksOn(q.name, now) {
		if slices.Contains(q.lockTokens(), l.token) {
			l.expires = now.Add(lockDuration(q.r.Header.Get("Timeout")))
			q.locks.renew(l)
			return q.answerLock(http.StatusOK, l, now)
		}
	}
	return statusError{http.StatusPreconditionFailed, "the lock has ended"}
}

func (q *request) unlock() error {
	token := strings.Trim(q.r.Header.Get("Lock-Token"), "<> ") // Windows may leave the brackets out
	if token == "" {
		return badRequest("the header Lock-Token is missing")
	}
	for _, l := range q.locksOn(q.name, q.opts.Now()) {
		if l.token == token {
			q.locks.remove(l)
			q.w.WriteHeader(http.StatusNoContent)
			return nil
		}
	}
	return statusError{http.StatusConflict, "the file has no such lock"}
}

func (q *request) answerLock(status int, l davLock, now time.Time) error {
	return q.answerXML(status,
		`<D:prop xmlns:D="DAV:"><D:lockdiscovery>`+q.describeLock(l, now)+`</D:lockdiscovery></D:prop>`)
}

func (q *request) describeLock(l davLock, now time.Time) string {
	scope := "exclusive"
	depth := "0"
	if l.shared {
		scope = "shared"
	}
	if l.recursive {
		depth = infinity
	}
	// A lock above the visitor's root appears at that root.
	token := ""
	root := "."
	if l.token != "" {
		token = "<D:locktoken><D:href>" + l.token + "</D:href></D:locktoken>"
	}
	if visitorRoot := q.servedPath("."); !fspath.IsWithin(visitorRoot, l.name) {
		root = strings.TrimPrefix(l.name, visitorRoot+"/")
	}
	return fmt.Sprintf("<D:activelock><D:locktype><D:write/></D:locktype><D:lockscope><D:%s/></D:lockscope>"+
		"<D:depth>%s</D:depth><D:owner>%s</D:owner><D:timeout>Second-%d</D:timeout>"+
		"%s<D:lockroot><D:href>%s</D:href></D:lockroot></D:activelock>",
		scope, depth, l.ownerXML, l.expires.Sub(now)/time.Second, token, href(root, false))
}
