package restore

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// write creates a file and its directories.
func write(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644))
}

func want(t *testing.T, path, text string) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != text {
		t.Errorf("%s has %q, want %q: %v", path, got, text, err)
	}
}

func TestLinksAboveTheTargetAreNotFollowed(t *testing.T) {
	from, mount, outside := t.TempDir()+"/f", t.TempDir(), t.TempDir()
	write(t, from, "then")
	must(t, os.Symlink(outside, mount+"/link"))
	for _, inPlace := range []bool{true, false} {
		for _, to := range []string{"/link/f", "/link/missing/f"} {
			_, err := Run(t.Context(), from, mount+to, Options{InPlace: inPlace, Mount: mount})
			if made, _ := os.ReadDir(outside); !errors.Is(err, syscall.ENOTDIR) || len(made) > 0 {
				t.Fatalf("to %s: %v, and outside the drive %v", to, err, made)
			}
		}
	}
	_, err := Run(t.Context(), from, mount+"/a/b/f", Options{InPlace: true, Mount: mount})
	must(t, err)
	want(t, mount+"/a/b/f", "then")

	_, err = Run(t.Context(), from, mount+"/link/f", Options{Mount: t.TempDir()}) // the link lies outside that drive
	must(t, err)
	want(t, outside+"/f", "then")
}
