package driveadmin

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"dfs/blockstore/crypt"
	"dfs/cluster/people"
)

func TestUIDConflictRaisesOneAlarm(t *testing.T) {
	type conflicts = []people.Conflict
	joined := people.Conflict{Text: "joined", Shared: true, Peer: "a"}
	reused := people.Conflict{Text: "reused", Shared: true, Peer: "a", Former: "carl"}
	var alarm uidConflictAlarm
	now := time.Unix(1, 0)
	for i, c := range []struct {
		after time.Duration
		conflicts
		wantEvent bool
	}{
		{0, conflicts{{Shared: true, Peer: "b", Former: "carl"}, {Peer: "a", Former: "carl"}}, false},
		{mappingGrace, conflicts{joined}, false},
		{mappingGrace, conflicts{joined}, true},
		{0, conflicts{joined, reused}, true},
		{mappingGrace, conflicts{joined, reused}, false},
		{0, nil, false},
		{0, conflicts{reused}, true},
	} {
		now = now.Add(c.after)
		if text := alarm.dueEvent(c.conflicts, "a", now); (text != "") != c.wantEvent {
			t.Errorf("step %d: %q", i, text)
		}
	}
}

func TestDamagedUIDRegisterIsMovedAside(t *testing.T) {
	register := UIDRegisterFile{
		Dir:    t.TempDir(),
		Cipher: crypt.NewLocalCipher(crypt.Key{}),
		Log:    slog.New(slog.DiscardHandler),
	}
	path := filepath.Join(register.Dir, peopleFile)
	if err := os.WriteFile(path, []byte("rotten"), 0o600); err != nil {
		t.Fatal(err)
	}

	err := register.Change(func(people.UnixIDRegistry) (people.UnixIDRegistry, error) {
		return make(people.UnixIDRegistry, 1), nil
	})
	if movedAside, _ := os.ReadFile(path + ".damaged"); err != nil || string(movedAside) != "rotten" {
		t.Errorf("%q is kept: %v", movedAside, err)
	}
}
