package identity_test

import (
	"crypto/sha256"
	"errors"
	"strings"
	"testing"
	"time"

	"dfs/cluster/identity"
	"dfs/net/fault"
)

func TestParseTokenIgnoresCaseAndWhiteSpace(t *testing.T) {
	ident, _ := createIdentity(t, (&fakeClock{t: noon}).now)
	for _, token := range []identity.Token{
		ident.NewToken(noon.Add(24*time.Hour),
			[]string{"10.0.0.1:9001", "[fe80::1]:9001", "host.example:9001", "a fourth:1"}),
		ident.NewToken(time.Time{}, nil),
	} {
		text := token.Text()
		if !strings.HasPrefix(text, "dfs1") || len(text) > 400 {
			t.Errorf("%q", text)
		}

		for name, s := range map[string]string{
			"as printed":       text,
			"in capitals":      strings.ToUpper(text),
			"with white space": "  " + text[:50] + "\n  " + text[50:] + "\r\n",
		} {
			parsed, err := identity.ParseToken(s)
			if err != nil || parsed.Text() != text || !parsed.Expiry.Equal(token.Expiry) ||
				len(parsed.Addrs) != len(token.Addrs) || len(parsed.Addrs) > 3 {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}

func TestMistypedTokenIsInvalid(t *testing.T) {
	ident, _ := createIdentity(t, nil)
	text := ident.NewToken(noon, []string{"10.0.0.1:9001"}).Text()
	mistyped := map[string]string{
		"nothing":             "",
		"a word":              "hello",
		"the prefix":          "dfs1",
		"cut off":             text[:len(text)-3],
		"doubled":             text + text,
		"longer":              text + "a",
		"a foreign character": text[:20] + "!" + text[21:],
		"huge":                strings.Repeat("dfs1", 10000),
	}

	for pos := 4; pos < len(text); pos += 7 {
		c := byte('a')
		if text[pos] == c {
			c = 'b'
		}
		mistyped["one character at "+text[pos:]] = text[:pos] + string(c) + text[pos+1:]
	}

	for name, s := range mistyped {
		if _, err := identity.ParseToken(s); !errors.Is(err, fault.Invalid) || errors.Is(err, fault.Refused) {
			t.Errorf("%s: %v, want Invalid", name, err)
		}
	}
}

func TestTokensAreDistinctAndTheirIDsParse(t *testing.T) {
	ident, _ := createIdentity(t, nil)
	a, b := ident.NewToken(noon, nil), ident.NewToken(noon, nil)
	if a.ID == b.ID || a.Secret == b.Secret || a.Key() == b.Key() {
		t.Error("two tokens are alike")
	}
	id, err := identity.ParseTokenID(a.ID.String())
	if err != nil || id != a.ID {
		t.Errorf("%v, %v", id, err)
	}
	if _, err := identity.ParseTokenID("x"); !errors.Is(err, fault.Invalid) {
		t.Errorf("%v, want Invalid", err)
	}
}

// The cluster stores the key, so the key must not reveal the secret.
func TestTokenKeyIsHashOfSecret(t *testing.T) {
	i, _ := createIdentity(t, nil)
	token := i.NewToken(noon, nil)
	if got, want := token.Key(), sha256.Sum256(token.Secret[:]); got != want {
		t.Errorf("key %x, want %x", got, want)
	}
}

func FuzzToken(f *testing.F) {
	ident, _ := createIdentity(f, nil)
	f.Add(ident.NewToken(noon, []string{"10.0.0.1:9001", "b:2"}).Text())
	f.Add(ident.NewToken(time.Time{}, nil).Text())
	f.Add("dfs1aaaa")
	f.Fuzz(func(t *testing.T, s string) {
		token, err := identity.ParseToken(s)
		if err != nil {
			return
		}
		parsed, err := identity.ParseToken(token.Text())
		if err != nil || parsed.Text() != token.Text() {
			t.Fatalf("%q: %v", s, err)
		}
	})
}

// FuzzTokenFields tests the parser behind the checksum.
func FuzzTokenFields(f *testing.F) {
	f.Add(make([]byte, 74))
	f.Fuzz(func(t *testing.T, b []byte) {
		token, err := identity.ParseTokenFields(b)
		if err != nil {
			return
		}
		if _, err := identity.ParseToken(token.Text()); err != nil {
			t.Fatalf("%x: %v", b, err)
		}
	})
}
