package delegate_test

import (
	"errors"
	"testing"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// A search without regard to case sees the changes that have not reached the log.
func TestLookupSpellingSeesQueuedNames(t *testing.T) {
	r := newMount(t, t.TempDir())
	tree := r.newDelegatedTree()
	writeFile(t, tree, "Before", "")
	own, err := r.fs.NewestEntry(t.Context(), meta.Root, "own")
	if err := errors.Join(err, r.manager.WaitLogged(t.Context())); err != nil {
		t.Fatal(err)
	}

	r.log.freeze()
	defer r.log.setPaused(false)
	writeFile(t, tree, "Été", "")
	if err := tree.Rename("Before", "After"); err != nil {
		t.Fatal(err)
	}

	for name, want := range map[string]string{"éTÉ": "Été", "AFTER": "After", "BEFORE": ""} {
		got, err := r.fs.LookupSpelling(t.Context(), own.Ino, name)
		if got != want || (want == "") != errors.Is(err, fault.NotExist) {
			t.Errorf("%s is spelled %q (%v), want %q", name, got, err, want)
		}
	}
}
