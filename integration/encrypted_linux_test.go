package integration

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/blockstore/crypt"
	"dfs/cluster/identity"
	"dfs/cluster/level"
	"dfs/cluster/raft"
	"dfs/integration/harness"
)

// secretMarkers are texts in users' data of each kind.
var secretMarkers = []string{"mark-in-name", "mark-in-body", "mark-in-attribute", "mark-in-key", "mark-in-value",
	"mark-in-message", "mark-in-argument", "mark-in-output", "mark-in-secret"}

// storeMarkers stores every marker on a peer.
func storeMarkers(t *testing.T, p *harness.Peer) {
	t.Helper()
	path := p.Path("mark-in-name")
	must(t, os.WriteFile(path, []byte(strings.Repeat("mark-in-body\n", 1000)), 0o644))
	must(t, os.WriteFile(p.Path("small"), []byte("mark-in-body"), 0o644))
	must(t, unix.Setxattr(path, "user.mark-in-attribute", []byte("mark-in-attribute"), 0))
	for _, args := range [][]string{
		{"kv", "set", "mark-in-key", "mark-in-value"},
		{"queue", "create", "q"}, {"queue", "send", "q", "mark-in-message"},
		{"run", "--", "sh", "-c", "echo $0 | tr A-Z a-z", "MARK-IN-OUTPUT"}, {"run", "--", "true", "mark-in-argument"},
		{"run", "--confidential", "--", "echo", "mark-in-secret"},
	} {
		if out, code := p.Ctl(args...); code != 0 {
			t.Fatalf("%q: %d %s", args, code, out)
		}
	}
}

// wantMarkersReadable reports markers that are not in the drive or the control plane.
func wantMarkersReadable(t *testing.T, p *harness.Peer) {
	t.Helper()
	content, err := os.ReadFile(p.Path("mark-in-name"))
	attribute := make([]byte, 100)
	n, xattrErr := unix.Getxattr(p.Path("mark-in-name"), "user.mark-in-attribute", attribute)
	if err := errors.Join(err, xattrErr); err != nil || !bytes.HasPrefix(content, []byte("mark-in-body")) ||
		string(attribute[:n]) != "mark-in-attribute" {
		t.Errorf("%s: the file has %.20q and %q, %v", p.Name(), content, attribute[:max(n, 0)], err)
	}

	for want, args := range map[string][]string{
		"mark-in-value":   {"kv", "get", "mark-in-key"},
		"mark-in-message": {"queue", "peek", "q"},
	} {
		if out, code := p.Ctl(args...); code != 0 || !strings.Contains(out, want) {
			t.Errorf("%s: %q: %d %s", p.Name(), args, code, out)
		}
	}
}

// wantMarkersEncrypted reports files that show a marker. Only identity/ may do that, and it has no users' data.
func wantMarkersEncrypted(t *testing.T, p *harness.Peer, when string) {
	t.Helper()
	files := 0
	must(t, filepath.WalkDir(p.Data, func(path string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil // deleted meanwhile
		}
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		files++
		for _, marker := range secretMarkers {
			if offset := bytes.Index(content, []byte(marker)); offset >= 0 {
				t.Errorf("%s, %s: %s shows %q at %d", p.Name(), when, path, marker, offset)
			}
		}
		return err
	}))
	if files < 10 {
		t.Errorf("%s, %s: only %d files were searched", p.Name(), when, files)
	}
}

// A cluster of the first release is encrypted, although all peers are killed meanwhile and one stays away. When the
// command says that it is done, no disk shows a marker.
func TestOlderClusterIsEncrypted(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{ProgramsDir: harness.Releases[0].Programs(t)})
	first, absent := c.Peer(1), c.Peer(3)
	storeMarkers(t, first)

	c.Update(c.Peers()...)
	c.WaitHealthy()
	waitUntil(t, "the new format level begins", func() bool {
		return first.Status().Cluster.FormatLevel == level.Newest
	})

	absent.Kill()
	waitUntil(t, "the encryption begins", func() bool {
		_, err := first.Admin.Encrypt(t.Context(), false)
		return err == nil
	})

	for _, p := range otherPeers(c, absent) {
		p.Kill()
	}
	first.Up()
	c.Peer(2).Restart()

	waitUntil(t, "only the absent peer is left", func() bool {
		st, err := first.Admin.Status(t.Context())
		encryption := st.Encryption
		want := []string{absent.Name()}
		return err == nil && !encryption.Running && slices.Equal(encryption.Remains, want) &&
			slices.Equal(encryption.Away, want)
	})
	for _, p := range otherPeers(c, absent) {
		wantMarkersEncrypted(t, p, "finished")
	}

	absent.Restart()
	if out, code := first.Ctl("cluster", "encrypt", "--wait", "--timeout", "2m"); code != 0 {
		t.Fatalf("exit code %d: %s", code, out)
	}
	for _, p := range c.Peers() {
		wantMarkersEncrypted(t, p, "all finished")
		wantMarkersReadable(t, p)
	}
}

// raftLogContains reports whether the log of a peer has a proposal with a text. The peer may run.
func raftLogContains(t *testing.T, p *harness.Peer, text string) (bool, error) {
	t.Helper()
	id, err := identity.Load(filepath.Join(p.Data, "identity"), nil)
	must(t, err)

	logCopy := t.TempDir()
	if err := os.CopyFS(logCopy, os.DirFS(filepath.Join(p.Data, "log"))); err != nil {
		return false, err // a segment was deleted meanwhile
	}

	log, err := raft.OpenSurvivor(logCopy, id.Cluster.String(), id.ID(), crypt.NewLocalCipher(id.LocalKey()))
	if err != nil {
		return false, err // the copy may be torn
	}
	found, err := log.Find(func(body []byte) bool { return bytes.Contains(body, []byte(text)) })
	return found, errors.Join(err, log.Close())
}
