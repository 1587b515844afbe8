package people

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/net/fault"
)

func mustParse(t *testing.T, text string) *Map {
	t.Helper()
	m, err := Parse(User, text)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestMapsArePermutations(t *testing.T) {
	for text, want := range map[string][]uint32{
		"":            {0, 1, 2, 3, 4},
		"off":         {0, 1, 2, 3, 4},
		"1=1":         {0, 1, 2, 3, 4},
		"1=2, 1=2":    {0, 2, 1, 3, 4},
		"1=2,2=1":     {0, 2, 1, 3, 4},
		"1=ann:2,2=3": {0, 2, 3, 1, 4},
		"3=4,1=2,2=3": {0, 2, 3, 4, 1},
	} {
		m := mustParse(t, mustParse(t, text).String())
		for localID, driveID := range want {
			if m.Drive(uint32(localID)) != driveID || m.Here(driveID) != uint32(localID) {
				t.Errorf("%q: %d is %d, and %d comes from %d",
					text, localID, m.Drive(uint32(localID)), driveID, m.Here(driveID))
			}
		}
	}
}

func TestParseRefusesInvalidMaps(t *testing.T) {
	for _, text := range []string{"1", "1=", "=1", "0=1", "1=0", "root=1", "1=65534", "1=4294967295", "1=4294967296",
		"-1=2", "1=2,1=3", "1=3,2=3", "no-such-login=1", "1=a;b:2", "1=2=3", "off,1=2", "daemon=daemon"} {
		if _, err := Parse(User, text); !errors.Is(err, fault.Invalid) || fault.NextStep(err) == "" {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// newMachineLogins returns a machine whose users have the numbers from 1000 on. The pairs may use their names.
func newMachineLogins(t *testing.T, name, pairs string, users ...string) MachineLogins {
	passwd := ""
	for i, user := range users {
		passwd += fmt.Sprintf("%s:x:%d:100::/:/bin/sh\n", user, 1000+i)
		pairs = strings.ReplaceAll(pairs, user+"=", fmt.Sprint(1000+i, "="))
	}
	return MachineLogins{
		name,
		Logins{Users: mustParse(t, pairs).logins(passwd, func(int) bool { return true })}.Checked(),
	}
}

func TestCompareSuggestsMappingForConflicts(t *testing.T) {
	for _, c := range []struct{ pairs, users, want string }{
		{"", "ann bob eve", ""},
		{"", "bob ann", "bob=1001,ann=1000"},
		{"33=34", "eve ann", "eve=20000,ann=1000,33=34"},
		{"ann=1000", "eve ann", "ann=1000,eve=20000 eve is bob ann=1000,eve=bob:1001"},
		{"", "anna", "anna=20000 anna is ann anna=ann:1000"},
		{"anna=ann:1000", "anna", ""},
		{"eve=ann:1000", "eve ann", "eve=20000,ann=1000"},
		{"ann=5", "ann", "off"},
	} {
		conflicts, fixes := UnixIDRegistry{}.Compare([]MachineLogins{newMachineLogins(t, "desktop", "", "ann", "bob"),
			newMachineLogins(t, "laptop", c.pairs, strings.Fields(c.users)...)}, nil)
		got := ""
		for _, f := range fixes {
			got += strings.TrimSpace(strings.TrimPrefix(f.Peer, "laptop") + f.Value + " " + f.If + " " + f.Instead)
		}
		if got != c.want || (len(conflicts) == 0) != (got == "") {
			t.Errorf("%+v: %q for %v", c, got, conflicts)
		}
	}
}

func TestAdviceEndsAllConflicts(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		var machines []MachineLogins
		var users [][]string
		for _, name := range []string{"a", "b", "c", "d"} {
			names := []string{"ann", "bob", "cy", "di", "eve"}
			rng.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
			names = names[:rng.IntN(len(names))]
			pair := fmt.Sprint(1000+rng.IntN(6), "=", 1000+rng.IntN(6))
			users = append(users, names)
			machines = append(machines, newMachineLogins(t, name, pair, names...))
		}

		registry := UnixIDRegistry{}.Learn(machines[:rng.IntN(5)], time.Time{})
		_, fixes := registry.Compare(machines, nil)
		for _, f := range fixes {
			i := int(f.Peer[0] - 'a')
			machines[i] = newMachineLogins(t, f.Peer, f.Value, users[i]...)
			if i == 0 {
				t.Fatalf("%v: the first machine must change: %v", users, f)
			}
		}

		if conflicts, moreFixes := registry.Compare(machines, nil); len(conflicts)+len(moreFixes) > 0 {
			t.Fatalf("%v with %v: %v %v", users, fixes, conflicts, moreFixes)
		}
	}
}

func TestCheckedDropsUnsafeLoginsOfOtherPeers(t *testing.T) {
	good := Login{"ann", Pair{1, 2, ""}}
	got := Logins{Users: []Login{{"a;b", good.Pair}, good, {"bob", Pair{1, 2, "$x"}}, {"eve", Pair{1, 0, ""}}}}
	if !slices.Equal(got.Checked().Users, []Login{good}) {
		t.Error(got.Checked())
	}
}

func TestConflictsNameThePersonOfAnAccount(t *testing.T) {
	desktop, laptop := newMachineLogins(t, "desk", "ann=pi:1000", "ann"), newMachineLogins(t, "lap", "", "ann")
	for want, machines := range map[string][]MachineLogins{
		"user 1000 is pi (with the account ann) on desk and ann on lap": {desktop, laptop},
		"user 1000 was ann and is pi (with the account ann) on desk":    {desktop},
	} {
		conflicts, _ := UnixIDRegistry{{Kind: User, Number: 1000, Name: "ann"}}.Compare(machines, nil)
		if len(conflicts) != 1 || conflicts[0].Text != want {
			t.Errorf("%+v, want %q", conflicts, want)
		}
	}
}
