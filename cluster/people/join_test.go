package people

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestFindSwapReportsOnlyNumbersOfOtherPeople(t *testing.T) {
	server := newMachineLogins(t, "server", "", "ann", "bob")
	formerCy := UnixIDRegistry{{Kind: User, Number: 1002, Name: "cy"}}
	register := formerCy.Learn([]MachineLogins{server}, time.Time{})
	for name, c := range map[string]struct {
		machines    []MachineLogins
		users, want string
	}{
		"the same people":  {[]MachineLogins{server, server}, "ann bob", ""},
		"a swap":           {[]MachineLogins{server}, "bob ann", "user 1000 is ann on server and bob on this machine"},
		"an absent server": {nil, "bob", "user 1000 was ann and is bob on this machine"},
		"a former person":  {[]MachineLogins{server}, "ann bob di", "user 1002 was cy and is di on this machine"},
		"a second number":  {[]MachineLogins{server}, "- - - ann", ""},
		"a swapped member": {[]MachineLogins{newMachineLogins(t, "desk", "", "bob", "ann")}, "ann bob", ""},
	} {
		own := newMachineLogins(t, "server", "", strings.Fields(c.users)...) // "-" is no account

		err := FindSwap(EncodeAccounts(register, c.machines), own.Logins)

		var swap *Swap
		got := ""
		if errors.As(err, &swap) {
			got = swap.Conflicts[0].Text
		} else if err != nil {
			t.Fatal(err)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestOnlyOffSkipsTheComparison(t *testing.T) {
	drive := []Login{{"ann", Pair{Here: 1000, Drive: 1000}}, {"cy", Pair{Here: 1001, Drive: 1001}}}
	doc := EncodeAccounts(nil, []MachineLogins{{"server", Logins{drive, drive}}})
	const accounts = "bob:x:1000:1000\nann:x:1001:1001\n"
	const complete = "1001=1000,1000=20000"
	all := func(int) bool { return true }
	for _, c := range []struct{ mapUser, mapGroup, want string }{
		{"", "", "map-user off"},
		{"", "off", "map-user off"},
		{"", complete, "map-user off"},
		{"1001=1000", "off", "map-user off"}, // Bob gets the number of Cy
		{complete, "", "map-group off"},
		{complete, "1001=1000", "map-group off"},
		{complete, "off", ""},
		{complete, complete, ""},
		{"1001=1000,1000=cy:1001", "off", ""},
		{"off", "", ""},
	} {
		ids, err := ParseIDs(c.mapUser, c.mapGroup)
		if err != nil {
			t.Fatal(err)
		}
		own := Logins{ids.Users.logins(accounts, all), ids.Groups.logins(accounts, all)}

		err = FindSwap(doc, own.withoutWaived(c.mapUser, c.mapGroup))

		var swap *Swap
		got := ""
		if errors.As(err, &swap) {
			got = strings.Join(swap.OffSetting(), " ")
		} else if err != nil {
			t.Fatal(err)
		}
		if got != c.want {
			t.Errorf("maps %q and %q: got the advice %q, want %q", c.mapUser, c.mapGroup, got, c.want)
		}
	}
}

func TestSpareNumbersAvoidTheNameService(t *testing.T) {
	machines := []MachineLogins{newMachineLogins(t, "server", "", "ann"), newMachineLogins(t, "desk", "", "bob")}
	inDirectory := func(k Kind, number uint32) bool { return k == User && 20000 <= number && number < 22500 }

	_, fixes := UnixIDRegistry{}.Compare(machines, inDirectory)

	if got, _, _ := Settings(fixes); !slices.Equal(got, []string{"map-user", "bob=23000"}) {
		t.Errorf("got %q, want bob=23000", got)
	}
}

func FuzzFindSwap(f *testing.F) {
	own := Logins{Users: []Login{{"bob", Pair{1000, 1000, ""}}}}
	f.Add(EncodeAccounts(UnixIDRegistry{{Kind: User, Number: 1000, Name: "ann"}}, []MachineLogins{{"desk", own}}))
	f.Add(EncodeAccounts(UnixIDRegistry{{Kind: User, Number: 1000, Name: "a;b"}}, nil))
	f.Fuzz(func(t *testing.T, doc []byte) {
		var swap *Swap
		if !errors.As(FindSwap(doc, own), &swap) {
			return
		}
		ifDistinct, ifSame, _ := Settings(swap.Fixes)
		if text := strings.Join(append(ifDistinct, ifSame...), ""); strings.ContainsAny(text, " ;$`'\"\n") {
			t.Errorf("the advice %q is not safe in a shell", text)
		}
	})
}
