package access

import (
	"testing"

	"golang.org/x/text/unicode/norm"
)

func TestLinkPasswordsMatchAcrossGoVersions(t *testing.T) {
	const typed, want = " a\u0308 \U000105d2\u0307", "ä \U000105d2\u0307" // Go 1.27 would compose the last two
	if got := normalizePassword(typed); got != want {
		t.Errorf("%+q, want %+q", got, want)
	}
	oldHash, err := hashWithPassword("secret", "salt", norm.NFC.String(want))
	if err != nil || !(Credential{Hash: oldHash}).MatchesPassword("secret", typed) {
		t.Errorf("the link of an earlier release stays closed: %v", err)
	}
}
