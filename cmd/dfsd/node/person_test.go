package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"testing"

	"dfs/cluster/admin"
	"dfs/cluster/people"
	"dfs/fs/coherence"
	"dfs/fs/drive"
	"dfs/fs/mount"
	"dfs/fs/vfs"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// fakeMount calls a function in place of mounting.
type fakeMount struct {
	drive.OSMountFrontend
	onMount func()
}

func (m *fakeMount) Mount(*vfs.FS) drive.OSMountFrontend { m.onMount(); return m }
func (*fakeMount) Run(context.Context) error             { return nil }
func (*fakeMount) Unmount() error                        { return nil }
func (*fakeMount) CanExpire() bool                       { return false }
func (*fakeMount) Guard() coherence.LeaseExpiryWatchdog  { return nil }

// findPersonAtMount runs a peer until it mounts, and looks for a person at that moment.
func findPersonAtMount(
	t *testing.T, name, data string, change ...func(*Config),
) (person *mount.WindowsUserIdentity, err error) {
	cfg := newConfig(t, data, change...)
	fake := &fakeMount{}
	cfg.Mount = t.TempDir()
	cfg.Machine.Kernel = fake
	node, err := Open(t.Context(), cfg)
	must(t, err)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	fake.onMount = func() {
		person, err = node.mounted.FindPerson(ctx, name)
		cancel()
	}

	must(t, node.Run(ctx))
	return person, err
}

func TestFindPersonRefusesUnknownOrAmbiguousName(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a := startPeer(t, filepath.Join(t.TempDir(), "a"))
		must(t, a.RememberPeople(t.Context(), []admin.Person{
			{Kind: people.User, Name: "former", Number: 41000},
			{Kind: people.User, Name: "twice", Number: 41001},
			{Kind: people.User, Name: "twice", Number: 41002},
		}))

		data := t.TempDir()
		token := a.withNewToken()
		for name, want := range map[string]fault.Kind{
			"unknown": fault.NotExist,
			"former":  fault.NotExist,
			"twice":   fault.Conflict,
		} {
			if person, err := findPersonAtMount(t, name, data, token); person != nil || !errors.Is(err, want) {
				t.Errorf("%s: %v, %v", name, person, err)
			}
		}
	})
}

func TestPersonIsFoundAndRemembered(t *testing.T) {
	users := people.IDs{}.Local(true).Users
	if len(users) == 0 {
		t.Skip("this machine has no ordinary account")
	}
	account, err := user.Lookup(users[0].Name)
	must(t, err)
	runOnFakeClock(t, func(t *testing.T) {
		ids, err := people.ParseIDs(account.Uid+"=41000", account.Gid+"=42000")
		must(t, err)
		a := startPeer(t, filepath.Join(t.TempDir(), "a"), func(c *Config) {
			c.AllowOther = true
			c.IDs = ids
		})

		data := t.TempDir()
		first, err := findPersonAtMount(t, account.Username, data, a.withNewToken())
		if err != nil || first.UID != 41000 || first.Groups[0] != 42000 {
			t.Fatalf("%v, %v", first, err)
		}

		a.stop()
		if remembered, err := findPersonAtMount(t, account.Username,
			data); fmt.Sprint(remembered) != fmt.Sprint(first) {
			t.Errorf("without the admin: %v, %v", remembered, err)
		}
	})
}

// extraGroupScript runs its arguments on a machine whose user is in a group that only libnss-extrausers knows.
const extraGroupScript = `mount -t tmpfs none /var/lib/extrausers && cd /var/lib/extrausers
echo 'dora:x:41000:41000::/home/dora:/bin/sh' >users
echo 'choir:x:70002:dora' >group
printf 'passwd: files\ngroup: files extrausers\n' >conf
mount --bind users /etc/passwd
mount --bind conf /etc/nsswitch.conf
WITH_CHOIR=1 exec "$@"`

func TestPersonHasGroupsThatOnlyGetentKnows(t *testing.T) {
	if os.Getenv("WITH_CHOIR") == "" {
		testenv.Need(t, testenv.Mounts)
		if _, err := os.Stat("/var/lib/extrausers"); err != nil {
			t.Skip("needs libnss-extrausers")
		}
		self, err := os.Executable()
		must(t, err)
		cmd := exec.Command("unshare", "-m", "sh", "-ec", extraGroupScript, "sh", self, "-test.run="+t.Name())
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}

	runOnFakeClock(t, func(t *testing.T) {
		a := startPeer(t, filepath.Join(t.TempDir(), "a"))
		person, err := findPersonAtMount(t, "dora", t.TempDir(), a.withNewToken())
		if err != nil || !slices.Contains(person.Groups, 70002) {
			t.Errorf("%v, %v", person, err)
		}
	})
}
