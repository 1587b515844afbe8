// Package access keeps the logins and links of one WebDAV server, and lends a goroutine the rights of their accounts.
//
// The grants (logins and links) are one file in the server's state directory. Commands and the server change it under a
// lock file, and the server reads it again when it has changed. It has only the hashes of secrets.
package access

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"dfs/cluster/admin"
)

// GrantKind says what a grant allows.
type GrantKind string

// The kinds of grants. All but the first two are links.
const (
	Writer GrantKind = "read-write"
	Reader GrantKind = "read-only"
	Folder GrantKind = "folder"
	File   GrantKind = "file"
	Upload GrantKind = "upload"
)

// IsLogin reports whether a grant of this kind has a name and a password.
func (k GrantKind) IsLogin() bool { return k == Writer || k == Reader }

// IsLink reports whether a grant of this kind has a secret address.
func (k GrantKind) IsLink() bool { return k == Folder || k == File || k == Upload }

// Sizes for upload links.
const (
	DefaultLimit = 10 << 30
	FileCostMin  = 4 << 10 // so that the limit also bounds the number of files
)

// Credential is a login or a link.
type Credential struct {
	Kind    GrantKind  `json:"kind"`
	Name    string     `json:"name"`              // of a link: its id
	Hash    string     `json:"hash,omitempty"`    // fast, because secrets are random and long; but see password.go
	Path    admin.Path `json:"path"`              // absolute, so that a state directory opens nothing in another DIR
	Account string     `json:"account"`           // for Lookup
	Maker   string     `json:"maker,omitempty"`   // the login that made a link
	Object  string     `json:"object,omitempty"`  // of a link: meta.IdentityXattr; "" while the drive has none
	Folder  string     `json:"folder,omitempty"`  // of a login that is bound to a folder: the identity of that
	History bool       `json:"history,omitempty"` // of a login: it was given snapshots, versions and the trash
	Until   time.Time  `json:"until,omitzero"`
	Limit   int64      `json:"limit_bytes,omitempty"`
	Used    int64      `json:"used_bytes,omitempty"`
}

// HasEnded reports whether l is a link whose time is over.
func (l Credential) HasEnded(now time.Time) bool {
	return l.Kind.IsLink() && !now.Before(l.Until)
}

// NoFolder is the Folder of a login whose path had no folder when it was to be bound. No folder has this identity.
const NoFolder = "none"

// IsPersonal reports whether l is a login that is named like its account. All others borrow their account.
func (l Credential) IsPersonal() bool { return l.Kind.IsLogin() && l.Name == l.Account }

// IsUnbound reports whether l still lacks the object or folder that it must be bound to.
func (l Credential) IsUnbound() bool {
	if l.Kind.IsLink() {
		return l.Object == ""
	}
	return l.Folder == "" && !l.IsPersonal()
}

// Opens reports whether a login may open the folder with this identity.
func (l Credential) Opens(folder string) bool { return l.Folder == "" || l.Folder == folder }

// SeesHistory reports whether l gives the snapshots, versions and trash of its folder. The calling goroutine must have
// the rights of l's account.
func (l Credential) SeesHistory(folder fs.FileInfo) bool {
	return l.Kind == Writer && (l.History || (l.IsPersonal() && IsOwnFile(folder)))
}

// NameWithin returns the name of l's path within a directory, if it lies there.
func (l Credential) NameWithin(dir string) (name string, ok bool) {
	name, err := filepath.Rel(dir, string(l.Path))
	return name, err == nil && filepath.IsLocal(name)
}

// Credentials are the logins and links of a server.
type Credentials []Credential

// FindLogin returns the login with this name and password. Phones capitalise names, so the case of the name is ignored.
func (l Credentials) FindLogin(name, password string) (Credential, bool) {
	login, ok := l.findBySecret(password)
	return login, ok && login.Kind.IsLogin() && strings.EqualFold(login.Name, name)
}

// FindLink returns the link with this secret, even if it has ended or is IsProtected.
func (l Credentials) FindLink(secret string) (Credential, bool) {
	link, ok := l.findBySecret(secret)
	return link, ok && link.Kind.IsLink()
}

func (l Credentials) findBySecret(secret string) (Credential, bool) {
	sum := []byte(hashSecret(secret))
	for _, grant := range l {
		if secretHash, _, _ := strings.Cut(grant.Hash, ":"); subtle.ConstantTimeCompare(sum, []byte(secretHash)) == 1 {
			return grant, true
		}
	}
	return Credential{}, false
}

func hashSecret(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:])
}

// NewPassword returns 80 random bits, which can be typed on a phone.
func NewPassword() string { return randomText(16) }

// randomText returns up to 26 characters of five random bits each.
func randomText(length int) string { return strings.ToLower(rand.Text()[:length]) }

// linkPath matches only whole secrets, so a real folder with the name .link stays usable.
var linkPath = regexp.MustCompile(`^/\.link/([a-z2-7]{26})(/|$)`)

// LinkPath returns the path of a link in URLs, with a slash at both ends.
func LinkPath(secret string) string { return "/.link/" + secret + "/" }

// SecretOf returns the secret in the path of a URL, or "" if that is no link.
func SecretOf(urlPath string) string {
	if m := linkPath.FindStringSubmatch(urlPath); m != nil {
		return m[1]
	}
	return ""
}
