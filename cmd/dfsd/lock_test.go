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

// A passphrase is set, asked for, changed, joined by a key file and removed. Each mistake is reported with a next step,
// and changes nothing.
func TestLockSetsChangesAndRemovesPassphrase(t *testing.T) {
	dir := installPrograms(t)
	data := filepath.Join(t.TempDir(), "data")
	keyFile := filepath.Join(t.TempDir(), "key")

	expectRun := func(stdin string, want int, wantText string, args ...string) {
		t.Helper()
		proc := startDfsd(t, dir, stdin, args...)
		code := proc.waitForExit(t)
		output := proc.stdout() + proc.stderr.String()
		if code != want || !strings.Contains(output, wantText) || (want != 0 && !strings.Contains(output, "next: ")) {
			t.Errorf("dfsd %s: exit code %d, want %d and %q: %s", strings.Join(args, " "), code, want, wantText, output)
		}
	}

	removeExitCode := cli.Conflict // exit code of a removal while the peer runs
	startAndStop := func(stdin string, args ...string) {
		t.Helper()
		proc := startDfsd(t, dir, stdin, args...)
		eventually(t, "it serves", func() bool { return strings.Contains(proc.stdout(), "status page") })
		expectRun(stdin+"words\n", removeExitCode, "", "lock", "--data", data, "--remove")
		proc.cmd.Process.Signal(syscall.SIGTERM)
		if code := proc.waitForExit(t); code != 0 {
			t.Errorf("exit code %d: %s", code, &proc.stderr)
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
		if err := os.WriteFile(keyFile, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	upArgs := []string{"up", "--data", data}
	unlockArgs := append(upArgs, "--unlock")

	expectRun("", cli.NotFound, "no peer is in", "lock", "--data", data)
	expectRun("", cli.Usage, "no passphrase", append(peerArgs("up", data), "--unlock")...)
	startAndStop("first\n", append(peerArgs("up", data), "--unlock")...) // a new peer
	expectLocked(true)
	expectRun("first\n", cli.Refused, "no passphrase was given", upArgs...)
	expectRun("", cli.Usage, "no passphrase was given", unlockArgs...)
	expectRun("wrong\n", cli.Refused, "this passphrase does not open", unlockArgs...)
	expectRun("wrong\nsecond\n", cli.Refused, "this passphrase does not open", "lock", "--data", data)
	expectRun("second\n", cli.Usage, "the present passphrase is missing", "lock", "--data", data)
	expectRun("first\nsecond\nthird\n", cli.Usage, "more than", "lock", "--data", data)
	expectRun("first\nsecond\n", cli.OK, "--unlock", "lock", "--data", data)
	expectRun("first\n", cli.Refused, "this passphrase does not open", unlockArgs...)

	writeKeyFile("words\r\n")
	expectRun("second\n", cli.OK, "is locked", "lock", "--data", data, "--unlock-file", keyFile)
	writeKeyFile("words")
	expectRun("wrong\nthird\n", cli.Refused, "this passphrase does not open", "lock", "--data", data)
	// although the key file opens it, too
	expectRun("second\nthird\n", cli.OK, "passphrase changed", "lock", "--data", data)
	expectRun("second\n", cli.Refused, "this passphrase does not open", unlockArgs...)
	expectRun("second\n", cli.OK, "passphrase changed", "lock", "--data", data)
	startAndStop("", upArgs...)
	startAndStop("second\n", unlockArgs...)

	writeKeyFile("")
	expectRun("", cli.Usage, "or type the passphrase: dfsd up", upArgs...)
	writeKeyFile("other")
	expectRun("", cli.Refused, "the key file "+keyFile+" does not open", upArgs...)
	if err := os.Remove(keyFile); err != nil {
		t.Fatal(err)
	}
	expectRun("", cli.NotFound, "no such file", upArgs...)
	expectLocked(true)

	expectRun("second\n", cli.OK, "not locked any more", "lock", "--data", data, "--remove")
	expectLocked(false)
	removeExitCode = cli.Usage // the peer has no passphrase
	startAndStop("", upArgs...)
	expectRun("second\n", cli.Usage, "is not locked", unlockArgs...)
	expectRun("", cli.Usage, "will not start by itself", "lock", "--data", data) // before it has read a passphrase

	writeKeyFile("words")
	expectRun("", cli.OK, "is locked", "lock", "--data", data, "--unlock-file", keyFile)
	expectLocked(true)
	removeExitCode = cli.Conflict
	startAndStop("", upArgs...)

	// A credential of systemd replaces the key file.
	credentials := t.TempDir()
	if err := os.Rename(keyFile, filepath.Join(credentials, credentialName)); err != nil {
		t.Fatal(err)
	}
	expectRun("", cli.NotFound, "no such file", upArgs...)
	t.Setenv("CREDENTIALS_DIRECTORY", credentials)
	startAndStop("", upArgs...)

	if err := os.Rename(filepath.Join(data, "identity", "lock.json"), keyFile+".json"); err != nil {
		t.Fatal(err)
	}
	expectRun("", cli.NotFound, "put lock.json back", upArgs...)
	expectRun("new\n", cli.NotFound, "put lock.json back", "lock", "--data", data)
}

// A peer whose private key and secret are missing is not taken for a new one: lock.json must still open them.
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
	if openedKey, err := openIdentity(peerdir.Identity(data), unlockSecret{text: []byte("words")}); err != nil ||
		openedKey != key || key.IsZero() {
		t.Errorf("the lock holds another key: %v", err)
	}
}
