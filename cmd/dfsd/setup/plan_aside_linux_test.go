package setup

import (
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/cluster/identity"
)

func TestPuttingDriveAsideNeedsTypedConfirmation(t *testing.T) {
	token := identity.Token{Cluster: identity.ClusterID{7}, Addrs: []string{"127.0.0.1:9001"}}.Text()
	driveStopped := func(s *machineState) { s.recovery = &admin.Recovery{Unreachable: []string{"server"}} }
	for name, c := range map[string]struct {
		change func(*machineState)
		flags  map[*question]string
	}{
		"removed":        {func(s *machineState) { s.removed = true }, nil},
		"without copies": {func(s *machineState) { driveStopped(s); s.status.Peers[1].NoStore = true }, nil},
		"--join yes":     {driveStopped, map[*question]string{joinQuestion: yes}},
		"another token":  {driveStopped, map[*question]string{tokenQuestion: token}},
		"not running":    {func(s *machineState) { s.running = false }, map[*question]string{tokenQuestion: token}},
	} {
		for typed, wantAside := range map[string]bool{"--yes": false, "": false, "yes": false, "Aside," + token: true} {
			s := configuredDesktop()
			s.unsentFiles = &admin.UnsentFiles{Paths: []string{"/ann/letter"}, Files: 1}
			c.change(&s)

			var out strings.Builder
			d := &dialogue{ctx: t.Context(), out: &out, flagAnswers: c.flags, usedFlags: map[*question]bool{}}
			if typed != "--yes" {
				d.tty = newScriptedTerminal(t, strings.Split(typed, ","))
			}

			steps, err := newPlanner(d).plan(s)
			planned := len(steps) == 1 && steps[0].String() == "dfsd leave --put-aside --yes"
			if planned != wantAside || (err == nil) != wantAside || !strings.Contains(out.String(), "/ann/letter") {
				t.Errorf("%s, %.5q: %v, %v\n%s", name, typed, steps, err, &out)
			}
		}
	}
}
