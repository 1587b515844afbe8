package main

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/cluster/admin/admintest"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/net/fault"
)

// spaceCheckingPeer has one answer for every check of space. Without one, the check fails.
type spaceCheckingPeer struct {
	*admintest.Fake
	fits string
}

func (p spaceCheckingPeer) ReplicaSpace(context.Context, string, string) (admin.ReplicaSpace, error) {
	switch p.fits {
	case "":
		return admin.ReplicaSpace{}, fault.New("layout", fault.Busy, "little space")
	case admin.FitsYes:
		return admin.ReplicaSpace{Fits: p.fits}, nil
	}
	return admin.ReplicaSpace{Fits: p.fits, Warning: "little space"}, nil
}

func TestLayoutSetAsksOnlyIfReplicasDoNotFit(t *testing.T) {
	for name, c := range map[string]struct {
		fits, flag string
		typed      string // on a terminal; "" is no terminal
		wantSet    bool
	}{
		"fits":         {fits: admin.FitsYes, wantSet: true},
		"in doubt":     {fits: admin.FitsUnknown, wantSet: true},
		"failed check": {wantSet: true},
		"script":       {fits: admin.FitsNo},
		"--yes":        {fits: admin.FitsNo, flag: "--yes", wantSet: true},
		"agreed":       {fits: admin.FitsNo, typed: "y\n", wantSet: true},
		"declined":     {fits: admin.FitsNo, typed: "\n"},
		"JSON":         {fits: admin.FitsNo, flag: "--json", typed: "y\n"},
	} {
		t.Run(name, func(t *testing.T) {
			p := startCustomFakePeer(t, func(f *admintest.Fake) admin.ManagedPeer {
				return spaceCheckingPeer{f, c.fits}
			})
			cmd := newRootCmd(&locate.Locator{ListMounts: func() ([]mounttab.Mount, error) {
				return []mounttab.Mount{{Point: p.mnt, Data: p.data}}, nil
			}})
			var out bytes.Buffer
			cmd.SetOut(&out)
			cmd.SetErr(&out)
			cmd.SetIn(strings.NewReader("y\n"))
			cmd.SetArgs(append([]string{"layout", "set", p.mnt, "Replicas=3"}, strings.Fields(c.flag)...))
			if c.typed != "" {
				keyboard, terminal := openTerminal(t, 80, 24)
				if _, err := keyboard.WriteString(c.typed); err != nil {
					t.Fatal(err)
				}
				cmd.SetIn(terminal)
			}

			code := cli.Main(t.Context(), cmd, &out)

			layout, _ := p.fake.Layout(t.Context(), "/")
			if isSet := layout.Copies == 3; isSet != c.wantSet || (code == 0) != c.wantSet {
				t.Errorf("exit code %d and %d copies, want it set: %v\n%s", code, layout.Copies, c.wantSet, &out)
			}
			if strings.Contains(out.String(), "little space") == (c.fits == admin.FitsYes) {
				t.Errorf("got %q, want a warning unless the replicas fit", &out)
			}
		})
	}
}
