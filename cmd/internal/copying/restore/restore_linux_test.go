package restore

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// writeFile creates a file and its directories.
func writeFile(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644))
}

func expectFileContent(t *testing.T, path, text string) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != text {
		t.Errorf("%s has %q, want %q: %v", path, got, text, err)
	}
}

func TestLinksAboveTheTargetAreNotFollowed(t *testing.T) {
	from, mount, outside := t.TempDir()+"/f", t.TempDir(), t.TempDir()
	writeFile(t, from, "then")
	must(t, os.Symlink(outside, mount+"/link"))
	for _, inPlace := range []bool{true, false} {
		for _, to := range []string{"/link/f", "/link/missing/f"} {
			_, err := Run(t.Context(), from, mount+to, Options{InPlace: inPlace, Mount: mount})
			if created, _ := os.ReadDir(outside); !errors.Is(err, syscall.ENOTDIR) || len(created) > 0 {
				t.Fatalf("to %s: %v, and outside the drive %v", to, err, created)
			}
		}
	}

	_, err := Run(t.Context(), from, mount+"/a/b/f", Options{InPlace: true, Mount: mount})
	must(t, err)
	expectFileContent(t, mount+"/a/b/f", "then")

	_, err = Run(t.Context(), from, mount+"/link/f", Options{Mount: t.TempDir()}) // the link lies outside that drive
	must(t, err)
	expectFileContent(t, outside+"/f", "then")
}

func TestFileCreatedDuringRestoreIsMovedAside(t *testing.T) {
	top := t.TempDir()
	dir, err := openPath(top)
	must(t, err)
	defer dir.Close()

	c := &copier{}
	must(t, c.withStagingDir(dir, func() error {
		for _, name := range []string{"/a", "/b", "/c"} {
			writeFile(t, c.stagingDir.path+name, "then")
		}
		writeFile(t, top+"/b", "meanwhile")
		return c.moveStagedEntriesIn(&inPlaceRestoreDir{openDir: dir, stagingDir: c.stagingDir})
	}))

	for _, name := range []string{"/a", "/b", "/c"} {
		expectFileContent(t, top+name, "then")
	}
	expectFileContent(t, top+"/b"+asideSuffix, "meanwhile")
	if !slices.Equal(c.Displaced, []string{top + "/b" + asideSuffix}) {
		t.Errorf("displaced: %q", c.Displaced)
	}
}

func TestLateErrorNamesSetAsideVersion(t *testing.T) {
	from, mount := t.TempDir(), t.TempDir()
	writeFile(t, from+"/f", "then")
	writeFile(t, mount+"/d/f", "now")

	loseStage := func(Result) { // its removal, the last step, then fails
		stages, err := filepath.Glob(mount + "/d/" + stagePrefix + "*")
		must(t, err, os.Rename(stages[0], mount+"/d/renamed"))
	}

	result, err := Run(t.Context(), from, mount+"/d", Options{InPlace: true, Mount: mount, Progress: loseStage})
	if err == nil || result.Aside == "" || !strings.Contains(err.Error(), result.Aside) {
		t.Fatalf("aside %q: %v", result.Aside, err)
	}
	expectFileContent(t, result.Aside+"/f", "now")
	expectFileContent(t, mount+"/d/f", "then")
}

func TestStagingDirOfRunningRestoreIsKept(t *testing.T) {
	from, mount := t.TempDir(), t.TempDir()
	writeFile(t, from+"/f", "then")
	writeFile(t, mount+"/d/f", "now")

	runSecondRestore := func(Result) {
		result, err := Run(t.Context(), from, mount+"/d", Options{InPlace: true, Mount: mount})
		if err != nil || len(result.Left.Stages) != 1 {
			t.Fatalf("leftovers %q: %v", result.Left, err)
		}
		expectFileContent(t, result.Left.Stages[0]+"/f", "then")
	}

	_, err := Run(t.Context(), from, mount+"/d", Options{InPlace: true, Mount: mount, Progress: runSecondRestore})
	must(t, err)
	expectFileContent(t, mount+"/d/f", "then")
	expectFileContent(t, mount+"/d"+asideSuffix+"/f", "now")
}
