package node

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/driveadmin"
	"dfs/net/fault"
)

// Every peer lists the programs that have a file open (none here, because these peers have no mounts). Each peer has
// one session.
func TestOpenFilesAndSessionsAreListedAndEvicted(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken())
		ino := a.writeFile("f", make([]byte, 512))
		if doc, err := a.Users(t.Context(), "/f"); err != nil || doc.Ino != uint64(ino) ||
			len(doc.Open)+len(doc.Silent) != 0 {
			t.Errorf("%+v, %v", doc, err)
		}

		doc, err := a.Sessions(t.Context())
		if err != nil || len(doc.Sessions) != 2 {
			t.Fatalf("%+v, %v", doc, err)
		}
		for _, s := range doc.Sessions {
			if s.State != "alive" || s.Since.IsZero() || s.ID == "" {
				t.Errorf("%+v", s)
			}
		}

		oldSession := driveadmin.SessionText(b.session.ID.Load())
		if _, err := a.EvictSession(t.Context(), oldSession, false); !errors.Is(err, fault.Refused) {
			t.Errorf("the session of a peer that is alive: %v", err)
		}
		for id, want := range map[string]fault.Kind{"": fault.NotExist, "x": fault.NotExist} {
			if _, err := a.EvictSession(t.Context(), id, true); !errors.Is(err, want) {
				t.Errorf("%q: %v", id, err)
			}
		}

		if s, err := a.EvictSession(t.Context(), oldSession[:len(oldSession)-1], true); err != nil ||
			s.ID != oldSession || s.Peer != b.id.ID().String() {
			t.Errorf("%+v, %v", s, err)
		}
		b.waitUntil("it has begun another session", func() bool {
			doc, err := a.Sessions(t.Context())
			return err == nil && len(doc.Sessions) == 2 &&
				!slices.ContainsFunc(doc.Sessions, func(s admin.Session) bool { return s.ID == oldSession })
		})
		b.writeFile("g", make([]byte, 512))

		b.stop()
		if doc, err := a.Users(t.Context(), "/f"); err != nil ||
			!slices.Equal(doc.Silent, []string{b.id.ID().String()}) {
			t.Errorf("of a peer that is gone: %+v, %v", doc, err)
		}
		if _, err := a.Users(t.Context(), "/none"); !errors.Is(err, fault.NotExist) {
			t.Error(err)
		}
	})
}
