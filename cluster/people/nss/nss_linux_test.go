package nss

import (
	"os"
	"os/exec"
	"slices"
	"testing"

	"dfs/net/testenv"
)

// extraUsersScript runs its arguments on a machine whose user and group only libnss-extrausers knows.
const extraUsersScript = `mount -t tmpfs none /var/lib/extrausers && cd /var/lib/extrausers
echo 'dora:x:70001:70001::/home/dora:/bin/sh' >passwd
echo 'choir:x:70002:dora' >group
printf 'passwd: files extrausers\ngroup: files extrausers\n' >conf
mount --bind conf /etc/nsswitch.conf
IN_DIRECTORY=1 exec "$@"`

func TestLookupFindsNamesKnownOnlyToGetent(t *testing.T) {
	if os.Getenv("IN_DIRECTORY") == "" {
		testenv.Need(t, testenv.Mounts)
		if _, err := os.Stat("/var/lib/extrausers"); err != nil {
			t.Skip("needs libnss-extrausers")
		}

		self, _ := os.Executable()
		child := exec.Command("unshare", "-m", "sh", "-ec", extraUsersScript, "sh", self, "-test.run="+t.Name())
		if out, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}

	u, err := Lookup("dora")
	if err != nil || u.Uid != "70001" {
		t.Fatalf("dora is %v: %v", u, err)
	}
	if ids, err := GroupIDs(u); err != nil || !slices.Equal(ids, []string{"70001", "70002"}) {
		t.Errorf("her groups are %v: %v", ids, err)
	}
	if u, err := LookupID("70001"); err != nil || u.Username != "dora" {
		t.Errorf("70001 is %v: %v", u, err)
	}
	if g, err := LookupGroup("choir"); err != nil || g.Gid != "70002" {
		t.Errorf("choir is %v: %v", g, err)
	}
	if g, err := LookupGroupID("70002"); err != nil || g.Name != "choir" {
		t.Errorf("70002 is %v: %v", g, err)
	}

	for _, group := range []string{"choir", "70002", "70001"} {
		if got := Members(group); !slices.Equal(got, []Member{{"dora", 70001}}) {
			t.Errorf("the members of %s are %v", group, got)
		}
	}
	for _, group := range []string{"", "absent", "--help"} {
		if got := Members(group); got != nil {
			t.Errorf("the members of %q are %v", group, got)
		}
	}
	for _, name := range []string{"", "0", "+0", " 0", "-0", "--help", "absent"} {
		u, _ := Lookup(name)
		if g, _ := LookupGroup(name); u != nil || g != nil {
			t.Errorf("the name %q gives %v and %v", name, u, g)
		}
	}
}
