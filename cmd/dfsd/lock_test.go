package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/net/testenv"
)

// A passphrase is set, asked for, changed, joined by a key file and taken away. Each mistake is named with a way out,
// and changes nothing.
func TestLockSetsChangesAndRemovesPassphrase(t *testing.T) {
	dir := installPrograms(t)
	data := filepath.Join(t.TempDir(), "data")
	key := filepath.Join(t.TempDir(), "key")

	run := func(stdin string, want int, say string, args ...string) {
		t.Helper()
		r := startDfsd(t, dir, stdin, args...)
		code := r.waitForExit(t)
		said := r.stdout() + r.stderr.String()
		if code != want || !strings.Contains(said, say) || (want != 0 && !strings.Contains(said, "next: ")) {
			t.Errorf("dfsd %s: exit code %d, want %d and %q: %s", strings.Join(args, " "), code, want, say, said)
		}
	}

	busy := cli.Conflict // exit code of a removal while the peer runs
	startAndStop := func(stdin string, args ...string) {
		t.Helper()
		r := startDfsd(t, dir, stdin, args...)
		eventually(t, "it serves", func() bool { return strings.Contains(r.stdout(), "status page") })
		run(stdin+"words\n", busy, "", "lock", "--data", data, "--remove")
		r.cmd.Process.Signal(syscall.SIGTERM)
		if code := r.waitForExit(t); code != 0 {
			t.Errorf("exit code %d: %s", code, &r.stderr)
		}
	}

	expectLocked := func(want bool) {
		t.Helper()
		for _, name := range []string{"key.pem", "secret"} {
			text, err := os.ReadFile(filepath.Join(data, "identity", name))
			if err != nil || strings.Contains(string(text), "LOCKED BY DFS") != want {
				t.Errorf("%s locked: %v, want %v (%v)", name, !want, want, err)
			}
		}
	}

	writeKeyFile := func(text string) {
		t.Helper()
		if err := os.WriteFile(key, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	up := []string{"up", "--data", data}
	unlock := append(up, "--unlock")

	run("", cli.NotFound, "no peer is in", "lock", "--data", data)
	run("", cli.Usage, "no passphrase", append(peerArgs("up", data), "--unlock")...)
	startAndStop("first\n", append(peerArgs("up", data), "--unlock")...) // a new peer
	expectLocked(true)
	run("first\n", cli.Refused, "no passphrase was given", up...)
	run("", cli.Usage, "no passphrase was given", unlock...)
	run("wrong\n", cli.Refused, "this passphrase does not open", unlock...)
	run("wrong\nsecond\n", cli.Refused, "this passphrase does not open", "lock", "--data", data)
	run("second\n", cli.Usage, "the present passphrase is missing", "lock", "--data", data)
	run("first\nsecond\nthird\n", cli.Usage, "more than", "lock", "--data", data)
	run("first\nsecond\n", cli.OK, "--unlock", "lock", "--data", data)
	run("first\n", cli.Refused, "this passphrase does not open", unlock...)

	writeKeyFile("words\r\n")
	run("second\n", cli.OK, "is locked", "lock", "--data", data, "--unlock-file", key)
	writeKeyFile("words")
	run("wrong\nthird\n", cli.Refused, "this passphrase does not open", "lock", "--data", data)
	run("second\nthird\n", cli.OK, "passphrase changed", "lock", "--data", data) // although the key file opens it, too
	run("second\n", cli.Refused, "this passphrase does not open", unlock...)
	run("second\n", cli.OK, "passphrase changed", "lock", "--data", data)
	startAndStop("", up...)
	startAndStop("second\n", unlock...)

	writeKeyFile("")
	run("", cli.Usage, "or type the passphrase: dfsd up", up...)
	writeKeyFile("other")
	run("", cli.Refused, "the key file "+key+" does not open", up...)
	if err := os.Remove(key); err != nil {
		t.Fatal(err)
	}
	run("", cli.NotFound, "no such file", up...)
	expectLocked(true)

	run("second\n", cli.OK, "not locked any more", "lock", "--data", data, "--remove")
	expectLocked(false)
	busy = cli.Usage // there is none
	startAndStop("", up...)
	run("second\n", cli.Usage, "is not locked", unlock...)
	run("", cli.Usage, "will not start by itself", "lock", "--data", data) // before it has read a passphrase

	writeKeyFile("words")
	run("", cli.OK, "is locked", "lock", "--data", data, "--unlock-file", key)
	expectLocked(true)
	busy = cli.Conflict
	startAndStop("", up...)

	// A credential of systemd replaces the key file.
	credentials := t.TempDir()
	if err := os.Rename(key, filepath.Join(credentials, credentialName)); err != nil {
		t.Fatal(err)
	}
	run("", cli.NotFound, "no such file", up...)
	t.Setenv("CREDENTIALS_DIRECTORY", credentials)
	startAndStop("", up...)

	if err := os.Rename(filepath.Join(data, "identity", "lock.json"), key+".json"); err != nil {
		t.Fatal(err)
	}
	run("", cli.NotFound, "put lock.json back", up...)
	run("new\n", cli.NotFound, "put lock.json back", "lock", "--data", data)
}

// A peer whose private key and secret are away is not taken for a new one: lock.json must still open them.
func TestKeyLockSurvivesMissingSecretFiles(t *testing.T) {
	testenv.NeedAll(t, "it derives keys from a passphrase")
	data := t.TempDir()
	cfg := peerconf.Config{Data: data, UnlockFile: filepath.Join(data, "key")}
	if err := os.WriteFile(cfg.UnlockFile, []byte("words"), 0o600); err != nil {
		t.Fatal(err)
	}

	key, err := unlockIdentity(&cobra.Command{}, cfg, false, true)
	if err = errors.Join(err, os.WriteFile(filepath.Join(data, "parts.json"), []byte("{}"), 0o600)); err != nil {
		t.Fatal(err)
	}

	if _, err := unlockIdentity(&cobra.Command{}, cfg, false, true); err != nil {
		t.Fatal(err)
	}
	if now, err := openIdentity(peerdir.Identity(data), unlockSecret{text: []byte("words")}); err != nil ||
		now != key || key.IsZero() {
		t.Errorf("the lock holds another key: %v", err)
	}
}
