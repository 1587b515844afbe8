package dashboard

import (
	"net/http"
	"net/http/cookiejar"
	"testing"

	"dfs/cmd/internal/web/once"
)

func TestRepeatedChangeIsAnsweredOnlyToItsSession(t *testing.T) {
	first := startDashboard(t, Options{})
	second := first
	jar, _ := cookiejar.New(nil)
	second.client = &http.Client{Jar: jar}
	makeFolder := func(p pageFixture, want int) {
		t.Helper()
		if code, text := p.request(http.MethodPost, "/folder/a", "", once.Header, "1"); code != want {
			t.Errorf("got %d %q, want %d", code, text, want)
		}
	}

	makeFolder(first, http.StatusCreated)
	makeFolder(first, http.StatusCreated)
	makeFolder(second, http.StatusUnauthorized)

	second.request(http.MethodGet, first.server.NewLoginLink(), "")
	makeFolder(second, http.StatusConflict)
}
