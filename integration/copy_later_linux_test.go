package integration

import (
	"bytes"
	"crypto/rand"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"dfs/integration/harness"
)

// wantRefusedJoin checks that a join through sponsor with --copy-later and a zone is refused. The joining machine runs
// the programs of programsOf.
func wantRefusedJoin(t *testing.T, programsOf, sponsor *harness.Peer, zone, wantMessage string) {
	t.Helper()
	members := len(sponsor.Status().Peers)
	out, code := programsOf.Dfsd("join", sponsor.Token(), "--data", t.TempDir(), "--copy-later", "1M", "--zone", zone,
		"--no-mount", "--listen", "127.0.0.1:0", "--http", "off", "--plane", "off")
	if code != 4 || !strings.Contains(out, wantMessage) || len(sponsor.Status().Peers) != members {
		t.Errorf("a join by %s: exit code %d: %s", sponsor.Name(), code, out)
	}
}

func TestCopyLaterSurvivesLossOfHome(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	home, far := c.Peer(1), c.Peer(2)
	wantCtlOutput := func(p *harness.Peer, want string, args ...string) {
		t.Helper()
		if out, _ := p.Ctl(args...); !strings.Contains(out, want) {
			t.Fatalf("%v does not say %q:\n%s", args, want, out)
		}
	}
	saveFile := func(name string, data []byte) {
		f, err := os.Create(home.Path(name))
		must(t, err)
		defer f.Close()
		_, err = f.Write(data)
		must(t, err)
		must(t, f.Sync())
	}

	const sameZoneMessage = "needs a --zone that differs from that of peer-"
	wantRefusedJoin(t, far, home, "", sameZoneMessage)

	far.Terminate()
	far.Up("--copy-later", "4M")
	if far.WaitExitCode() != 4 || far.CountInLog(sameZoneMessage) == 0 {
		t.Error("a start in the zone of the near peer is not refused")
	}

	must(t, os.WriteFile(filepath.Join(far.Data, "dfsd.toml"), []byte("zone = 'away'\ncopy-later = '4M'\n"), 0o600))
	far.Restart()
	far.Terminate()

	photo := make([]byte, 5<<20)
	rand.Read(photo)
	saveFile("photo", photo)
	must(t, os.Mkdir(home.Path("scratch"), 0o755))
	wantCtlOutput(home, "keeps the data from peers with --copy-later", "layout", "set",
		home.Path("scratch"), "copies=1")
	saveFile("scratch/file", photo[:1<<20])
	wantCtlOutput(home, "; peer-2 is 5.2 MB behind\n", "status")
	wantCtlOutput(home, "keep 1.0 MB from peer-2", "status")
	wantCtlOutput(home, `"behind_bytes":5242880`, "status", "--json")

	far.Restart()
	wantCtlOutput(home, "", "wait", "durable", home.Path(), "--timeout", "3m")
	wantCtlOutput(home, "the same command with --yes\n", "peer", "drop-state", "peer-2")
	wantCtlOutput(home, "deleted the state of", "peer", "drop-state", "peer-2", "--yes")
	saveFile("note", []byte("tiny"))
	saveFile("scratch/too small to share blocks", photo[:100<<10])
	if out, code := home.Ctl("wait", "durable", home.Path(), "--timeout", "3m"); code != 0 {
		t.Fatal(out)
	}
	wantCtlOutput(home, "peer-2 has the drive as it is now", "status")

	far.Terminate()
	must(t, os.WriteFile(filepath.Join(far.Data, "dfsd.toml"), []byte("zone = 'away'\ncopy-later = '64K'\n"), 0o600))
	far.Restart() // the new photo needs more than a minute
	saveFile("photo", bytes.Repeat([]byte("new"), 2<<20))
	must(t, os.Remove(home.Path("note")))
	wantCtlOutput(home, "of it stay on the off-site peer", "trash", "empty", "--yes")
	if _, err := os.Stat(far.Path("note")); !os.IsNotExist(err) {
		t.Fatalf("the far peer does not know of the removal: %v", err)
	}
	wantCtlOutput(home, "peer-2 has the drive as it was", "status")

	home.Kill()
	home.MarkRemoved()

	far.Terminate()
	newestDir, earlierDir := t.TempDir(), t.TempDir()
	out, _ := (&salvageFixture{T: t}).runSalvage(6, far.Data, "--to", newestDir)
	farState := regexp.MustCompile(`/\.snapshots/far-\S+`).FindString(out)
	if _, err := os.Stat(filepath.Join(newestDir, "photo")); err == nil || farState == "" {
		t.Fatalf("salvage mixes the states, or offers no earlier one:\n%s", out)
	}
	out, _ = (&salvageFixture{T: t}).runSalvage(6, far.Data, "--to", earlierDir, "--only", farState)
	if got, _ := os.ReadFile(filepath.Join(earlierDir, "photo")); !bytes.Equal(got, photo) ||
		!strings.Contains(out, "2 files are missing") { // those with copies=1
		t.Fatalf("the earlier photo has %d bytes:\n%s", len(got), out)
	}

	far.Up()
	recoverAlone(t, far)
	restoreArgs := []string{"snapshot", "restore", far.Path(), filepath.Base(farState)}
	wantCtlOutput(far, "--skip-damaged restores the others", restoreArgs...)
	wantCtlOutput(far, "cannot read them: 2", append(restoreArgs, "--skip-damaged")...)
	for name, want := range map[string][]byte{"photo": photo, "note": []byte("tiny")} {
		if got, err := os.ReadFile(far.Path(name)); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s has %d bytes: %v", name, len(got), err)
		}
	}
}

// Only 0.4.0 has far peers without stripes.
func TestUpdatedFarPeerGetsExistingStripes(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 4, harness.Options{ProgramsDir: harness.ReleaseOf("0.4.0").Programs(t)})
	home, far := c.Peer(1), c.Peer(4)

	far.Terminate()
	must(t, os.WriteFile(filepath.Join(far.Data, "dfsd.toml"), []byte("zone = 'away'\ncopy-later = '4M'\n"), 0o600))
	far.Restart()

	waitDurableArgs := []string{"wait", "durable", home.Path(), "--timeout", "2m"}
	ctlOK(t, home, "layout", "set", home.Path(), "ec=2+1")
	must(t, os.WriteFile(home.Path("photo"), bytes.Repeat([]byte("raw"), 1<<20), 0o644))
	ctlOK(t, home, "layout", "convert", "--wait", home.Path())
	must(t, os.WriteFile(home.Path("letter"), bytes.Repeat([]byte("dear"), 1<<12), 0o644))
	ctlOK(t, home, waitDurableArgs...) // a pass has copied the letter, and has left the stripe out

	c.Update(c.Peers()...)

	ctlOK(t, home, waitDurableArgs...)
}
