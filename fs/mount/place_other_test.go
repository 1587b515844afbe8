//go:build !windows

package mount

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"dfs/net/fault"
)

func TestCheckPointRejectsUnusableMountPoints(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	full := filepath.Join(dir, "full")
	empty := filepath.Join(dir, "empty")
	for _, d := range []string{full, empty} {
		if err := os.Mkdir(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, f := range []string{file, filepath.Join(full, "file")} {
		if err := os.WriteFile(f, nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}

	for point, kind := range map[string]fault.Kind{
		file:                       fault.NotDir,
		full:                       fault.NotEmpty,
		filepath.Join(dir, "none"): fault.NotExist,
		"relative":                 fault.Invalid,
	} {
		if err := CheckPoint(point); !errors.Is(err, kind) {
			t.Errorf("%s: %v, want %v", point, err, kind)
		}
	}

	if err := CheckPoint(empty); err != nil {
		t.Errorf("empty directory refused: %v", err)
	}
}

// The error lists files that programs wrote at a mount point while no drive was mounted, and its next step saves them.
func TestErrorListsFilesAtTheMountPoint(t *testing.T) {
	point := filepath.Join(t.TempDir(), "my drive")
	for i, name := range []string{"b\n", "a", "c", "d"} {
		if err := errors.Join(os.MkdirAll(point, 0o755),
			os.WriteFile(filepath.Join(point, name), nil, 0o644)); err != nil {
			t.Fatal(err)
		}
		err := CheckPoint(point)
		if !errors.Is(err, fault.NotEmpty) {
			t.Fatalf("%d files: %v", i+1, err)
		}
		if cut := strings.HasSuffix(fault.WithoutAdvice(err).Error(), " and more: not empty"); cut != (i == 3) {
			t.Errorf("%d files: %v", i+1, err)
		}
		if i == 2 && !strings.Contains(err.Error(), `"a", "b\n", "c"`) {
			t.Error(err)
		}
	}

	nextStep := fault.NextStep(CheckPoint(point))
	command, _, _ := strings.Cut(nextStep, ", start again")
	if out, err := exec.Command("sh", "-c", command).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}
	if _, err := os.Stat(filepath.Join(point+".saved", "a")); err != nil {
		t.Error(err)
	}

	if err := errors.Join(MakePoint(point), CheckPoint(point)); err != nil {
		t.Error(err)
	}

	if err := os.WriteFile(filepath.Join(point, "later"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if nextStep := fault.NextStep(CheckPoint(point)); !strings.Contains(nextStep, "my drive.saved2'") {
		t.Errorf("the next step would overwrite the saved files: %s", nextStep)
	}
}

// An app that starts before the drive makes its directories at the mount point.
func TestEmptyDirectoriesLeaveAMountPointFree(t *testing.T) {
	point := t.TempDir()
	deepDir := filepath.Join(point, "app", "data", "cache")
	if err := errors.Join(os.MkdirAll(deepDir, 0o755), os.Mkdir(point+"/idle", 0o755), CheckPoint(point)); err != nil {
		t.Fatal(err)
	}

	for kind, create := range map[string]func(string) error{
		"file": func(path string) error { return os.WriteFile(path, nil, 0o644) },
		"link": func(path string) error { return os.Symlink(point+"/idle", path) },
	} {
		if err := create(deepDir + "/x"); err != nil {
			t.Fatal(err)
		}
		if err := CheckPoint(point); !errors.Is(err, fault.NotEmpty) || !strings.Contains(err.Error(), `hide: "app":`) {
			t.Errorf("with a %s: %v", kind, err)
		}
		os.Remove(deepDir + "/x")
	}
}
