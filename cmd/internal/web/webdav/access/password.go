package access

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"dfs/net/fault"
	"dfs/net/frozen"
)

// The Hash of a link with a password has the form "ADDRESS:SALT:KEY". Older versions compare all of it with the hash of
// an address, so they do not find such a link. They also keep it when they rewrite the table, unlike a new field.

// Lengths of the passwords that people choose, in bytes.
const (
	PasswordMin = 8
	PasswordMax = 1024
)

const pbkdf2Rounds = 600_000 // of PBKDF2; part of the format

// CheckPassword refuses a password that is too short, or that cannot be typed.
func CheckPassword(password string) error {
	typed := strings.TrimSpace(password)
	if len(typed) < PasswordMin || len(password) > PasswordMax || strings.ContainsFunc(typed, unicode.IsControl) {
		return fault.New("password", fault.Invalid, "it must be one line of %d to %d characters", PasswordMin,
			PasswordMax)
	}
	return nil
}

// normalizePassword returns the spelling of a password that is hashed. Phones add spaces after words, and differ in how
// they encode accents.
func normalizePassword(password string) string {
	return frozen.Normalize(norm.NFC.String, strings.TrimSpace(password))
}

// hashWithPassword is slow. It depends on the link's secret, so the table alone does not allow any guessing.
func hashWithPassword(secret, salt, password string) (string, error) {
	key, err := pbkdf2.Key(sha256.New, password, []byte(salt+secret), pbkdf2Rounds, sha256.Size)
	return hashSecret(secret) + ":" + salt + ":" + hex.EncodeToString(key), err
}

// linkHash returns the Hash for a new link. The password may be "".
func linkHash(secret, password string) (string, error) {
	if password == "" {
		return hashSecret(secret), nil
	}
	if err := CheckPassword(password); err != nil {
		return "", err
	}
	return hashWithPassword(secret, randomText(26), normalizePassword(password))
}

// IsProtected reports whether l is a link with a password.
func (l Credential) IsProtected() bool { return strings.Contains(l.Hash, ":") }

// MatchesPassword checks the password of a protected link. It is slow.
func (l Credential) MatchesPassword(secret, password string) bool {
	matches := func(spelling string) bool {
		sum, err := hashWithPassword(secret, strings.Split(l.Hash, ":")[1], spelling)
		return err == nil && hmac.Equal([]byte(sum), []byte(l.Hash))
	}
	password = normalizePassword(password)
	legacySpelling := norm.NFC.String(password) // releases up to 0.7.0 used the compiler's table
	return matches(password) || (legacySpelling != password && matches(legacySpelling))
}

// Ticket returns the proof that a visitor has given the password of a protected link. Visitors do not know the salt, so
// they cannot test passwords by making tickets.
func (l Credential) Ticket(secret string) string {
	mac := hmac.New(sha256.New, []byte(l.Hash))
	mac.Write([]byte(secret))
	return hex.EncodeToString(mac.Sum(nil))
}
