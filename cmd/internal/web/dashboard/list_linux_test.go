package dashboard

import (
	"net/http"
	"strings"
	"syscall"
	"testing"
)

func TestFIFOIsNotOpenedAsFolder(t *testing.T) {
	p := startDashboard(t, Options{})
	if err := syscall.Mkfifo(p.drive+"/pipe", 0o600); err != nil {
		t.Fatal(err)
	}
	for _, address := range []string{"/list/pipe", "/search/pipe?find=a", "/entry/pipe/a"} {
		if _, text := p.request(http.MethodGet, address, ""); !strings.Contains(text, "not a folder") {
			t.Errorf("%s: %s", address, text)
		}
	}
}
