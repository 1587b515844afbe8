package delegate_test

import (
	"errors"
	"testing"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// A search without regard to case sees the changes that have not reached the log.
func TestLookupSpellingSeesQueuedNames(t *testing.T) {
	mount := newMount(t, t.TempDir())
	tree := mount.newDelegatedTree()
	writeFile(t, tree, "Before", "")
	ownDir, err := mount.fs.NewestEntry(t.Context(), meta.Root, "own")
	if err := errors.Join(err, mount.manager.WaitLogged(t.Context())); err != nil {
		t.Fatal(err)
	}

	mount.log.freeze()
	defer mount.log.setPaused(false)
	writeFile(t, tree, "Été", "")
	if err := tree.Rename("Before", "After"); err != nil {
		t.Fatal(err)
	}

	for name, want := range map[string]string{"éTÉ": "Été", "AFTER": "After", "BEFORE": ""} {
		got, err := mount.fs.LookupSpelling(t.Context(), ownDir.Ino, name)
		if got != want || (want == "") != errors.Is(err, fault.NotExist) {
			t.Errorf("%s is spelled %q (%v), want %q", name, got, err, want)
		}
	}
}
