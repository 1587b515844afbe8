package setup

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"dfs/cluster/people"
)

// Bob has a folder on the drive, and gets his account on this machine later.
func TestLaterAccountGetsGroupAndUIDInteractively(t *testing.T) {
	renumbered := func(shared bool) func(*machineState) {
		return func(s *machineState) {
			s.logins.Conflicts = []people.Conflict{{Shared: shared}}
			s.logins.Fixes = []people.Fix{{Peer: "desktop", Setting: "map-user", Value: "bob=1005"}}
		}
	}
	const script, admitCommands = "--yes", "gpasswd -a bob home runuser -u bob -- mkdir -m 700 /dfs/.Trash/1001]"
	for name, c := range map[string]struct {
		change                  func(*machineState)
		typed, want, wantOutput string
	}{
		"Enter lets him in":     {nil, "", "[" + admitCommands, "bob cannot use /dfs/shared"},
		"no keeps him out":      {nil, ",,,no", "[]", "Add bob to the group home?"},
		"a script only says it": {nil, script, "[]", "dfsd setup --people bob"},
		"the group is missing too": {func(s *machineState) { delete(s.groups, "home") }, ",,,no",
			"[groupadd -g 3000 home " + admitCommands, ""},
		"Enter gives him his number":  {renumbered(false), "", "[dfsd config set map-user bob=1005]", ""},
		"a script keeps the numbers":  {renumbered(false), script, "[]", "until the UIDs and GIDs agree"},
		"he has another one's number": {renumbered(true), ",,no", "[]", "needs an answer"},
	} {
		s := configuredDesktop()
		s.folders["bob"] = folderAccess{isDir: true, uid: 1001}
		if c.change != nil {
			c.change(&s)
		}
		expectDefaultsHarmless(t, name, s)

		var out strings.Builder
		d := &dialogue{ctx: t.Context(), out: &out, usedFlags: map[*question]bool{}}
		if c.typed != script {
			d.tty = newScriptedTerminal(t, strings.Split(c.typed, ","))
		}

		steps, err := newPlanner(d).plan(s)
		if err != nil || fmt.Sprint(steps) != c.want || !strings.Contains(out.String(), c.wantOutput) {
			t.Errorf("%s: %v, %v; want %s and %q in\n%s", name, steps, err, c.want, c.wantOutput, &out)
		}
	}
}

// Ann has a folder, and Bob has none.
func TestEnterGivesAFolderOnlyToNewAccounts(t *testing.T) {
	for bobSince, wantsFolder := range map[int64]bool{100: false, 101: true} {
		s := configuredDesktop()
		s.knownSince = map[string]int64{"ann": 100, "bob": bobSince}

		_, screen := planWithInput(t, s, nil)
		scriptSteps, err := newPlanner(&dialogue{out: io.Discard, usedFlags: map[*question]bool{}}).plan(s)

		for _, text := range []string{"-o bob -g 100 /dfs/bob", "gpasswd -a bob home", "too: dfsd setup --people bob"} {
			if strings.Contains(screen, text) != wantsFolder {
				t.Errorf("since %d: want %v for %q in\n%s", bobSince, wantsFolder, text, screen)
			}
		}
		if len(scriptSteps) > 0 || err != nil {
			t.Errorf("since %d: a script gets %v, %v; want no steps", bobSince, scriptSteps, err)
		}
	}
}
