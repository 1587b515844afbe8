package jail

import (
	"context"
	"io/fs"
	"strings"
	"testing"
)

func TestHostsFileHidesNoNameOfMachinesNetwork(t *testing.T) {
	original := lookupHost
	t.Cleanup(func() { lookupHost = original })
	lookups := 0
	lookupHost = func(_ context.Context, name string) ([]string, error) {
		lookups++
		if name == "in-dns" {
			return []string{"192.0.2.1"}, nil
		}
		return nil, fs.ErrNotExist
	}

	for _, tc := range []struct {
		peer       string
		hasNetwork bool
		want       string
	}{
		{"in-dns", true, "127.0.1.2 task"},
		{"in-dns", true, "127.0.1.2 task"},
		{"unknown", true, "127.0.1.2 task unknown"},
		{"in-dns", false, "127.0.1.2 task in-dns"},
		{"localhost", false, "127.0.1.2 task"},
	} {
		spec := Spec{ProgramEnvironment: ProgramEnvironment{Hostname: "task", PeerName: tc.peer}}
		spec.Network = tc.hasNetwork
		if got, _, _ := strings.Cut(string(spec.hostsFile()), "\n"); got != tc.want {
			t.Errorf("%+v: got %q", tc, got)
		}
	}

	if lookups != 2 {
		t.Errorf("got %d lookups, want one for each name with the network", lookups)
	}
}
