package planecmd

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/host/mounttab"
	"dfs/sched/control"
	"dfs/sched/plane"
)

// newLinkedDrive makes HOME/mnt with the file a/f, and the link HOME/drive to it.
func newLinkedDrive(t *testing.T) (factory *SubcommandFactory, home string) {
	home, err := filepath.EvalSymlinks(t.TempDir())
	if err = errors.Join(err, os.MkdirAll(home+"/mnt/a", 0o755), os.WriteFile(home+"/mnt/a/f", nil, 0o644),
		os.Symlink("mnt", home+"/drive")); err != nil {
		t.Fatal(err)
	}
	t.Setenv("DFS_DATA", "")
	return &SubcommandFactory{Mounts: func() ([]mounttab.Mount, error) {
		return []mounttab.Mount{{Point: home + "/mnt", Data: home + "/data"}}, nil
	}}, home
}

func TestTaskPathsResolveSymlinkToDrive(t *testing.T) {
	factory, home := newLinkedDrive(t)
	t.Chdir(home + "/drive/a")
	cmd := &cobra.Command{}
	cmd.SetContext(t.Context())

	var req control.TaskAsk
	err := (&taskFlags{inputs: []string{"f"}, outDir: home + "/drive/new/out"}).setPaths(factory, cmd, &req)
	if err != nil || req.Mount != home+"/mnt" || req.Dir != "/a" || req.Inputs[0] != "/a/f" || req.Out != "/new/out" {
		t.Errorf("%v: %+v", err, req)
	}
}

func TestHomeOnDriveYieldsEnvFlagHint(t *testing.T) {
	factory, top := newLinkedDrive(t)
	for home, want := range map[string]string{
		top:              "",
		top + "/mnt/a/":  "--env HOME",
		top + "/drive/a": "--env HOME=" + top + "/mnt/a",
	} {
		t.Setenv("HOME", home)
		if options, _ := plane.SplitOptions(factory.homeEnv()); options.HomeFlag != want {
			t.Errorf("%s: %q, want %q", home, options.HomeFlag, want)
		}
	}
}

func TestPathFromOutsideMountGetsNote(t *testing.T) {
	factory, home := newLinkedDrive(t)
	t.Chdir(home)
	for name, hasNote := range map[string]bool{"mnt/a/f": true, home + "/drive/a/f": true, home + "/mnt/a/f": false} {
		message := "wc: " + name + ": No such file or directory"
		asArgument := &control.TaskAsk{Command: []string{"wc", name}}
		for _, note := range []string{factory.unreachableArgumentNote(asArgument.Command),
			factory.hiddenFileNote(&control.TaskAsk{}, "p", message)} {
			if strings.HasSuffix(note, "write "+home+"/mnt/a/f") != hasNote {
				t.Errorf("%s: %q", name, note)
			}
		}
		if note := factory.hiddenFileNote(asArgument, "p", message); note != "" {
			t.Errorf("%s has a second note: %s", name, note)
		}
	}

	factory.Mounts = func() ([]mounttab.Mount, error) { return nil, nil }
	if note := factory.hiddenFileNote(&control.TaskAsk{}, "p",
		"wc: mnt/a/f: not found"); !strings.Contains(note, "run -i") {
		t.Errorf("without a mount: %q", note)
	}
}

func TestDotDotAfterSymlinkUsesTargetsParent(t *testing.T) {
	factory, home := newLinkedDrive(t)
	if err := errors.Join(os.Mkdir(home+"/mnt/a/b", 0o755), os.Symlink("a/b", home+"/mnt/link")); err != nil {
		t.Fatal(err)
	}
	t.Chdir(home + "/drive")
	cmd := &cobra.Command{}
	cmd.SetContext(t.Context())

	for _, name := range []string{"link/../out", home + "/drive/link/../out"} {
		if path, err := factory.pathOnDrive(cmd, &control.TaskAsk{}, name); err != nil || path != "/a/out" {
			t.Errorf("%s: %s, %v", name, path, err)
		}
	}
}

func TestUnreachablePathInsideArgumentGetsNote(t *testing.T) {
	factory, home := newLinkedDrive(t)
	t.Chdir(home + "/drive")
	for _, word := range []string{"rm -rf HOME/drive/a; ls", "--to=HOME/drive/a", `echo >"HOME/drive/a"`} {
		note := factory.unreachableArgumentNote([]string{strings.Replace(word, "HOME", home, 1)})
		if !strings.HasSuffix(note, "write "+home+"/mnt/a") {
			t.Errorf("%s: %q", word, note)
		}
	}
	if note := factory.unreachableArgumentNote(
		[]string{"sh", "-c", "cat " + home + "/mnt/a/f >/dev/null"}); note != "" {
		t.Error(note)
	}
}
