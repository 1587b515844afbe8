package backup

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/cluster/people"
)

// parseUsers reads a list such as "ann=1000 bob=1001".
func parseUsers(text string) (owners namedOwners) {
	for pair := range strings.FieldsSeq(text) {
		name, number, _ := strings.Cut(pair, "=")
		n, _ := strconv.Atoi(number)
		owners = append(owners, namedOwner{userOf(n), name})
	}
	return owners
}

func newFakeAccountIndex(drive, accounts namedOwners) accountIndex {
	index := accountIndex{
		nameOf:   func(o ownerID) string { return append(accounts.names(o), "")[0] },
		numberOf: func(k people.Kind, name string) uint32 { return append(accounts.numbers(k, name), 0)[0] },
	}
	for _, p := range drive {
		name, account, _ := strings.Cut(p.Name, "/")
		index.drivePeople = append(index.drivePeople,
			admin.Person{Kind: p.Kind, Name: name, Account: account, Number: p.Number})
	}
	return index
}

func TestOwnerMappingTranslatesUIDsByName(t *testing.T) {
	for _, c := range []struct{ name, saved, drive, accounts, want string }{
		{"swapped", "ann=1000 bob=1001", "", "bob=1000 ann=1001", "1000=1001 1001=1000 0=0"},
		{"absent", "ann=1000", "old=20000", "bob=20010", "1000=20030 20020=20020"},
		{"on another machine", "ann=1000", "ann=1005", "", "1000=1005"},
		{"placeholder", "ann=1000", "ann=1005", "dfs-1005=1005", "1000=1005"},
		{"alias", "ann=1000", "ann/anna=1005", "anna=1005", "1000=1005"},
		{"alias and account", "ann=1000 anna=1001", "ann/anna=1005", "anna=1005", "1000=1005 1001=20000"},
		{"two names", "carl=1002 dave=1002", "", "carl=1000 dave=1002", "1002=20000"},
		{"two numbers", "ann=1000 ann=1001", "", "ann=1000", "1000=20000 1001=20010"},
		{"two numbers at home", "ann=1000 ann=1001", "ann=1000 ann=1001", "ann=1000", "1000=1000 1001=1001"},
		{"a successor has the number", "carl=1002", "carl=1002", "dave=1002", "1002=20000"},
		{"nameless", "", "old=1001", "www=33 ann=1000", "33=33 1000=20000 1001=20010 1002=1002"},
		{"a service", "", "", "libvirt-qemu=64055 ldap=70000", "64055=64055 70000=20000"},
		{"restored before", "", "unknown-1000=20050", "ann=1000", "1000=20050"},

		{"own drive: two names", "pi=1000 ann=1000", "pi=1000", "ann=1000", "1000=1000"},
		{"own drive: another machine", "pi=1000", "pi=1000", "ann=1000", "1000=1000"},
		{"own drive: renamed", "pi=1000 ann=1000", "ann=1000", "ann=1000", "1000=1000"},
		{"own drive: not translated", "ann=1000 bob=1001", "ann=1000 bob=1001", "bob=1000 ann=1001",
			"1000=1000 1001=1001"},
		{"own drive: translated", "pi=1000 ann=1000 bob=1001", "bob=1000 pi=1001", "", "1000=1001 1001=1000"},
		{"own drive: two numbers", "ann=1000 ann=1001", "ann=1000", "", "1000=1000 1001=1001"},
		{"own drive: nameless", "", "ann=1000", "ann=1000", "1000=1000"},
		{"own drive: a new number", "fay=70003", "", "fay=70004", "70003=70004"},
		{"own drive: passed on", "carl=1002", "dave=1002", "dave=1002", "1002=20000"},
	} {
		var owners []ownerID
		for _, p := range parseUsers(c.want) {
			from, _ := strconv.Atoi(p.Name)
			owners = append(owners, userOf(from))
		}

		mapping := newOwnerMapping(parseUsers(c.saved), append([]ownerID{}, owners...),
			newFakeAccountIndex(parseUsers(c.drive), parseUsers(c.accounts)),
			strings.HasPrefix(c.name, "own drive"))
		var got []string
		for _, o := range owners {
			got = append(got, fmt.Sprint(o.Number, "=", mapping.translate(o)))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestRunIsAttributedOnlyToItsDrive(t *testing.T) {
	for path, dir := range map[string]string{
		"/dfs/.snapshots/backup-0a":         "/",
		"/mnt/d/a/.snapshots/backup-0a/b c": "/a/b c",
	} {
		snapshot := resticSnapshot{Paths: []string{path}}
		source := sourceOf("ours", dir)
		if !snapshot.isOfDrive("ours", source) || snapshot.isOfDrive("theirs", source) ||
			snapshot.isOfDrive("ours", "") {
			t.Error(path)
		}
	}
}

func TestBackupNamesBothUsersOfANumber(t *testing.T) {
	index := newFakeAccountIndex(parseUsers("carl=1002 ann/anna=1000"),
		parseUsers("dave=1002 anna=1000 ldap=70000 www=33"))
	got, want := index.nameOwners(userOf(70000), userOf(33)), parseUsers("ldap=70000 carl=1002 dave=1002 ann=1000")
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// useradd -u N also creates the group N, which must not have the files of another group.
func TestUnusedNumbersHaveOneNameInBothKinds(t *testing.T) {
	saved := append(parseUsers("dora=1002"), namedOwner{groupOf(1002), "parents"}, namedOwner{groupOf(1003), "dora"})
	for want, drive := range map[string]namedOwners{
		"20000 20000 20010": nil,
		"20010 20010 20020": {{groupOf(20000), "club"}},
		"20010 20010 20000": {{groupOf(20000), "parents"}, {groupOf(20010), "dora"}},
	} {
		mapping := newOwnerMapping(saved, nil, newFakeAccountIndex(drive, nil), false)
		if got := fmt.Sprint(mapping.translate(userOf(1002)), mapping.translate(groupOf(1003)),
			mapping.translate(groupOf(1002))); got != want {
			t.Errorf("Dora, her group and the parents get %s, want %s", got, want)
		}
	}
}
