package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// With the printed share, Samba finds names in any case, and lists no folder for that.
func TestSambaIgnoresCase(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers)
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	dir := t.TempDir()
	p, other := c.Peer(1), c.Peer(2)
	must(t, os.Chmod(filepath.Dir(dir), 0o755)) // also above the mounts

	var share struct{ Config string }
	p.CtlJSON(&share, "serve", "samba", p.Mount, "--print", "--user", "nobody", "--name", "all")
	smb := startSamba(t, dir, share.Config)
	if !strings.Contains(share.Config, " glusterfs_fuse\n") {
		harness.SkipOrFail(t, "Samba's module glusterfs_fuse is missing: apt-get install samba-vfs-glusterfs")
	}
	must(t, os.WriteFile(filepath.Join(dir, "photo"), []byte("uploaded"), 0o644))

	// createFiles makes files that contain their own names in angle brackets.
	createFiles := func(peer *harness.Peer, folder string, names ...string) {
		harness.Shell(t, peer.Mount, `umask 0; mkdir -p "$0"; for n; do echo "<$n>" > "$0/$n"; done`,
			append([]string{folder}, names...)...)
	}

	// wantOutput runs commands that must print want, and no other error.
	wantOutput := func(t *testing.T, commands, want string) string {
		t.Helper()
		out, _ := smb("all", commands)
		if !strings.Contains(out, want) || strings.Count(out, "NT_STATUS") != strings.Count(want, "NT_STATUS") {
			t.Errorf("%s printed %q, want %q", commands, out, want)
		}
		return out
	}

	const notFound = "NT_STATUS_OBJECT_NAME_NOT_FOUND"

	t.Run("new names need no listing", func(t *testing.T) {
		createFiles(other, "large", "First.jpg")
		countListings := func() float64 { return p.Metric(`dfs_mount_request_seconds_count{request="readdirplus"}`) }
		wantOutput(t, `ls large\*`, "First.jpg")
		before := countListings()
		wantOutput(t, `put photo large\Second.jpg; put photo LARGE\FIRST.JPG; get large\First.jpg -`, "uploaded")
		if n := countListings() - before; n != 0 {
			t.Errorf("%v requests for listings", n)
		}
	})

	t.Run("in a delegated folder", func(t *testing.T) {
		for _, peer := range []*harness.Peer{p, other} {
			createFiles(peer, peer.Name(), "Été Жук Σοφία")
			wantOutput(t, fmt.Sprintf(`get "%s\éTÉ жУК σΟΦΊΑ" -`, peer.Name()), "<Été Жук Σοφία>")
		}
	})

	t.Run("changed elsewhere", func(t *testing.T) {
		createFiles(p, "changed")
		wantOutput(t, `get changed\LETTER -`, notFound)
		createFiles(other, "changed", "Letter")
		wantOutput(t, `ls changed\LETTER`, "  Letter ")
		must(t, os.Remove(other.Path("changed", "Letter")))
		wantOutput(t, `get changed\LETTER -`, notFound)
	})

	t.Run("renamed", func(t *testing.T) {
		createFiles(other, "renamed", "one", "two")
		wantOutput(t, `cd renamed; rename one TWO`, "NT_STATUS_OBJECT_NAME_COLLISION")
		wantOutput(t, `cd renamed; rename one One; ls`, "  One ")
	})

	t.Run("twins", func(t *testing.T) {
		createFiles(other, "twins", "twin", "twiN")
		wantOutput(t, `get twins\twin -`, "<twin>")
		wantOutput(t, `get twins\twiN -`, "<twiN>")
		wantOutput(t, `get twins\TWIN -`, "<twi")
		wantOutput(t, `del twins\twin; get twins\twin -`, "<twiN>")
	})

	t.Run("mangled", func(t *testing.T) {
		createFiles(other, "mangled", "10:15.png")
		name := regexp.MustCompile(`\S+~\S+`).FindString(wantOutput(t, `ls mangled\*`, "~"))
		wantOutput(t, fmt.Sprintf(`cd mangled; get %s -; del %[1]s`, name), "<10:15.png>")
	})

	t.Run("long", func(t *testing.T) {
		longest, tooLong := strings.Repeat("a", 227), strings.Repeat("b", 250)
		createFiles(other, "long", tooLong)
		wantOutput(t, fmt.Sprintf(`cd long; put photo %s; get %s -`, longest, strings.ToUpper(longest)), "uploaded")
		wantOutput(t, fmt.Sprintf(`cd long; get %s -; rename %[1]s short`, tooLong), "<"+tooLong+">")
	})

	t.Run("previous version", func(t *testing.T) {
		createFiles(other, "past/Sub", "Gone", "Edited")
		if out, code := p.Ctl("snapshot", "create", p.Path("past"), "2001-02-03T04-05-06Z"); code != 0 {
			t.Fatal(out)
		}
		must(t, os.Rename(other.Path("past", "Sub", "Gone"), other.Path("past", "Sub", "Later")))
		wantOutput(t, `get PAST\.snapshots\2001-02-03t04-05-06z\SUB\GONE -`, "<Gone>")
		must(t, os.Truncate(other.Path("past", "Sub", "Edited"), 0))
		wantOutput(t, `get @GMT-2001.02.03-04.05.06\past\SUB\EDITED -`, "<Edited>")
		wantOutput(t, `get @GMT-2001.02.03-04.05.06\past\SUB\Gone -`, "<Gone>") // Samba 4.17 never finds GONE
		wantOutput(t, `get @GMT-2001.02.03-04.05.06\past\Sub\LATER -`, notFound)
	})

	t.Run("not listable", func(t *testing.T) {
		createFiles(other, "inbox", "Secret")
		must(t, os.Chmod(other.Path("inbox"), 0o733))
		wantOutput(t, `put photo inbox\new; get inbox\new -`, "uploaded")
		wantOutput(t, `get inbox\SECRET -`, "NT_STATUS")
	})

	t.Run("another file system", func(t *testing.T) {
		createFiles(p, "inner")
		if err := unix.Mount("inner", p.Path("inner"), "tmpfs", 0, ""); err != nil {
			harness.SkipOrFail(t, "cannot mount a tmpfs: "+err.Error())
		}
		defer unix.Unmount(p.Path("inner"), unix.MNT_DETACH)
		createFiles(p, "inner", "Local")
		wantOutput(t, `get inner\LOCAL -`, "<Local>")
	})
}
