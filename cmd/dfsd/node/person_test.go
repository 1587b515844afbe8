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

// briefMount calls a function in place of mounting.
type briefMount struct {
	drive.OSMountFrontend
	call func()
}

func (m *briefMount) Mount(*vfs.FS) drive.OSMountFrontend { m.call(); return m }
func (*briefMount) Run(context.Context) error             { return nil }
func (*briefMount) Unmount() error                        { return nil }
func (*briefMount) CanExpire() bool                       { return false }
func (*briefMount) Guard() coherence.LeaseExpiryWatchdog  { return nil }

// findAtStart runs a peer until it mounts, and looks for a person at that moment.
func findAtStart(t *testing.T, name, data string, change ...func(*Config)) (p *mount.WindowsUserIdentity, err error) {
	cfg := config(t, data, change...)
	m := &briefMount{}
	cfg.Mount = t.TempDir()
	cfg.Machine.Kernel = m
	n, err := Open(t.Context(), cfg)
	must(t, err)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	m.call = func() {
		p, err = n.mounted.FindPerson(ctx, name)
		cancel()
	}

	must(t, n.Run(ctx))
	return p, err
}

func TestUnclearPersonGetsNoMount(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		a := up(t, filepath.Join(t.TempDir(), "a"))
		must(t, a.RememberPeople(t.Context(), []admin.Person{{Kind: people.User, Name: "former", Number: 41000},
			{Kind: people.User, Name: "twice", Number: 41001}, {Kind: people.User, Name: "twice", Number: 41002}}))

		data := t.TempDir()
		token := a.token()
		for name, want := range map[string]fault.Kind{
			"unknown": fault.NotExist, "former": fault.NotExist, "twice": fault.Conflict,
		} {
			if p, err := findAtStart(t, name, data, token); p != nil || !errors.Is(err, want) {
				t.Errorf("%s: %v, %v", name, p, err)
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
	onFakeClock(t, func(t *testing.T) {
		ids, err := people.ParseIDs(account.Uid+"=41000", account.Gid+"=42000")
		must(t, err)
		a := up(t, filepath.Join(t.TempDir(), "a"), func(c *Config) {
			c.AllowOther = true
			c.IDs = ids
		})

		data := t.TempDir()
		first, err := findAtStart(t, account.Username, data, a.token())
		if err != nil || first.UID != 41000 || first.Groups[0] != 42000 {
			t.Fatalf("%v, %v", first, err)
		}

		a.stop()
		if again, err := findAtStart(t, account.Username, data); fmt.Sprint(again) != fmt.Sprint(first) {
			t.Errorf("without the admin: %v, %v", again, err)
		}
	})
}

// withChoir runs its arguments on a machine whose user is in a group that only libnss-extrausers knows.
const withChoir = `mount -t tmpfs none /var/lib/extrausers && cd /var/lib/extrausers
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
		again := exec.Command("unshare", "-m", "sh", "-ec", withChoir, "sh", self, "-test.run="+t.Name())
		if out, err := again.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}

	onFakeClock(t, func(t *testing.T) {
		a := up(t, filepath.Join(t.TempDir(), "a"))
		p, err := findAtStart(t, "dora", t.TempDir(), a.token())
		if err != nil || !slices.Contains(p.Groups, 70002) {
			t.Errorf("%v, %v", p, err)
		}
	})
}
