package disk

import (
	"errors"
	"testing"

	"dfs/net/fault"
)

// A removed file that is still open takes writes like any other, but loses them all when the process ends: Sync must
// report that.
func TestSyncOfRemovedFileFails(t *testing.T) {
	d := Dir(t.TempDir())
	f, err := d.Open("a", true)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	if err := errors.Join(f.WriteAll(0, []byte("x")), f.Sync(), d.Remove("a")); err != nil {
		t.Fatal(err)
	}
	if err := f.Sync(); !errors.Is(err, fault.NotExist) {
		t.Errorf("synced: %v", err)
	}
}
