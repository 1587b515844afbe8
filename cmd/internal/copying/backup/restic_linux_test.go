package backup

import (
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"dfs/cluster/admin"
)

func TestScheduledBackupGetsOnlyStoredEnv(t *testing.T) {
	shellEnv := []string{
		"PATH=/opt", "https_proxy=p", "NO_PROXY=", "SSH_AUTH_SOCK=/s", "TMPDIR=" + t.TempDir() + "/gone",
	}
	stored := StorageEnv([]string{"NO_PROXY=old"}, shellEnv)
	daemonEnv := []string{"PATH=/bin", "HTTP_PROXY=q"}

	for _, processEnv := range [][]string{shellEnv, daemonEnv} {
		if got := resticEnv(stored, processEnv, true); !slices.Equal(got, []string{"PATH=/opt", "https_proxy=p"}) {
			t.Errorf("with %q: %q", processEnv, got)
		}
	}
	if got := resticEnv(stored, shellEnv, false); envValue(got, "SSH_AUTH_SOCK") == "" {
		t.Errorf("a single run: %q", got)
	}
	if got := resticEnv(nil, daemonEnv, true); !slices.Equal(got, daemonEnv) {
		t.Errorf("a schedule of 0.3.0: %q", got)
	}
}

func TestStalledRunIsAborted(t *testing.T) {
	program := filepath.Join(t.TempDir(), "restic")
	const script = `#!/bin/sh
while :; do echo '{"message_type":"status","bytes_done":1,"seconds_remaining":'$((n+=1))'}'; sleep 0.02; done`
	if err := os.WriteFile(program, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}

	restic := &resticRunner{access: admin.BackupAccess{Program: program}, stallMax: 300 * time.Millisecond}
	if _, err := restic.backUp(t.Context(), nil, "host", func(admin.BackupProgress) {}); causeOf(err) != causeStalled {
		t.Error(err)
	}
}

// As under a quota, the disk has room, so that no version of restic sees the cause.
func TestRunEndsWhenSFTPRefusesWrites(t *testing.T) {
	const server = "/usr/lib/openssh/sftp-server"
	bin := t.TempDir()
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	access := admin.BackupAccess{Password: []byte("x")}
	restic, err := newRestic(Repository("sftp:localhost:"+t.TempDir()), access, t.TempDir(), false, func(string) {})
	if _, statErr := os.Stat(server); err != nil || statErr != nil {
		t.Skip("restic or sftp-server is missing: install restic and openssh-sftp-server")
	}

	const script = "#!/bin/sh\ntrap '' XFSZ; ulimit -f 16; exec " + server
	if err := errors.Join(os.WriteFile(bin+"/ssh", []byte(script), 0o755), restic.create(t.Context())); err != nil {
		t.Fatal(err)
	}

	restic.fullRetryMax = time.Millisecond
	out, err := restic.call(t.Context(), nil, nil, "backup", "--json", server)
	if causeOf(err) != causeFull || !strings.Contains(err.Error(), out.fullWatchdog.diskFullMessage) {
		t.Error(err)
	}
}

func TestRESTServerGetsCredentials(t *testing.T) {
	const password = "hush/@ hush"
	var authenticated atomic.Bool
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, givenPassword, _ := r.BasicAuth()
		authenticated.Store(user == "ann" && givenPassword == password)
		http.NotFound(w, r)
	}))
	defer server.Close()

	file := filepath.Join(t.TempDir(), "certificate")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}

	access := admin.BackupAccess{
		Password: []byte("x"),
		Env:      []string{"RESTIC_CACERT=" + file, "RESTIC_REST_USERNAME=ann", "RESTIC_REST_PASSWORD=" + password},
	}
	restic, err := newRestic(Repository("rest:"+server.URL), access, t.TempDir(), false, func(string) {})
	if err != nil {
		t.Skip("restic is missing: install restic")
	}

	if err := restic.open(t.Context()); causeOf(err) != causeMissing || !authenticated.Load() {
		t.Errorf("admitted: %v; %v", authenticated.Load(), err)
	}
	if env := newSecretRedactor(restic.env).Replace(strings.Join(restic.env, " ")); strings.Contains(env, "hush") {
		t.Error("a message could show the password")
	}
}
