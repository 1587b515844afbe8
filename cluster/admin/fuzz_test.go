package admin_test

import (
	"net/http"
	"strings"
	"testing"
)

// FuzzQuestion sends arbitrary requests to the control socket. Each must get an answer, or a refusal that states its
// kind.
func FuzzQuestion(f *testing.F) {
	f.Add("where", `{"path":"/a"}`)
	f.Add("nothing", `{}`)
	f.Add("status", `{"token":{"ttl_ns":-1}}`)
	f.Fuzz(func(t *testing.T, verb, body string) {
		if strings.ContainsFunc(verb, func(r rune) bool {
			return r <= ' ' || r >= 0x7f ||
				strings.ContainsRune("%?#/\\.", r)
		}) {
			return
		}

		r := requestAs(t, newRecordingPeer("admin"), root, verb+" "+body)
		if r.code != http.StatusOK && r.code != http.StatusUnprocessableEntity {
			t.Errorf("%s %q: %+v", verb, body, r)
		}
	})
}
