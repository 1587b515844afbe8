package people

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/net/fault"
)

func TestFormerPeopleKeepTheirNumbers(t *testing.T) {
	registry := UnixIDRegistry{}.Learn([]MachineLogins{newMachineLogins(t, "server", "", "ann", "carl")},
		time.Unix(1, 0))
	for _, c := range []struct{ pairs, server, laptop, conflict, fix string }{
		{"", "ann", "ann", "", ""},
		{"", "ann dave", "ann", "user 1001 was carl and is dave on server", "server dave=20000 dave=carl:1001"},
		{"", "ann dave", "ann carl", "user 1001 is dave on server and carl on laptop",
			"server dave=20000 dave=carl:1001"},
		{"dave=20000", "ann dave", "ann", "", ""},
		{"carla=carl:1001", "ann carla", "ann", "", ""},
		{"", "ann dfs-1001 dave", "ann", "", ""},
		{"", "ann dfs-1001 carl", "ann", "user carl was 1001 and is 1002 on server", "server carl=1001 "},
	} {
		machines := []MachineLogins{newMachineLogins(t, "server", c.pairs, strings.Fields(c.server)...),
			newMachineLogins(t, "laptop", "", strings.Fields(c.laptop)...)}
		conflicts, fixes := registry.Learn(machines, time.Unix(2, 0)).Compare(machines, nil)
		var conflict, fix string
		for _, c := range conflicts {
			conflict += c.Text
		}
		for _, f := range fixes {
			fix += f.Peer + " " + f.Value + " " + f.Instead
		}
		if conflict != c.conflict || fix != c.fix {
			t.Errorf("%+v: %q, %q", c, conflict, fix)
		}
	}
}

func TestOnlyForgettingReplacesAName(t *testing.T) {
	withCarl := []MachineLogins{newMachineLogins(t, "a", "", "carl")}
	withBea := []MachineLogins{newMachineLogins(t, "a", "", "bea")}
	old := UnixIDRegistry{}.Learn(withCarl, time.Unix(1, 0))

	checkWinsMerge := func(a, b UnixIDRegistry) {
		t.Helper()
		if !slices.Equal(a.Merge(b), a) || !slices.Equal(b.Merge(a), a) {
			t.Errorf("%v does not win over %v", a, b)
		}
	}

	checkWinsMerge(old, UnixIDRegistry{}.Learn(withBea, time.Unix(2, 0)))
	checkWinsMerge(old, UnixIDRegistry{{Kind: User, Number: 1000, Name: "a;b", Version: 1}})
	if _, err := old.Add(User, "bea", 1000, time.Time{}); !errors.Is(err, fault.Conflict) {
		t.Errorf("a taken number: %v", err)
	}
	if _, err := old.Forget("carl", withCarl); !errors.Is(err, fault.Refused) {
		t.Errorf("a present person: %v", err)
	}

	freed, err := old.Forget("carl", withBea)
	renamed := freed.Learn(withBea, time.Unix(3, 0))
	if err != nil || renamed[0].Name != "bea" {
		t.Fatal(renamed, err)
	}
	checkWinsMerge(freed, old)
	checkWinsMerge(renamed, freed)
}
