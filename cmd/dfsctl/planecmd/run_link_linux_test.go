package planecmd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/net/fault"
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

	draft := &taskDraft{paths: localPaths{inputs: []string{"f"}, outDir: home + "/drive/new/out"}}
	err := factory.newRequestBuilder(cmd, false).setPaths(draft)
	req := draft.req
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
		note := factory.hiddenFileNote(&control.TaskAsk{}, "p", message)
		if strings.HasSuffix(note, "write "+home+"/mnt/a/f") != hasNote {
			t.Errorf("%s: %q", name, note)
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

// buildInLinkedDrive builds a batch in the directory HOME/drive. HOME in text stands for that path.
func buildInLinkedDrive(t *testing.T, text string) (batch control.Batch, home string, err error) {
	factory, home := newLinkedDrive(t)
	t.Chdir(home + "/drive")
	cmd := &cobra.Command{}
	cmd.SetContext(t.Context())

	batch, err = buildBatch(factory, cmd, []byte(strings.ReplaceAll(text, "HOME", home)))
	return batch, home, err
}

func TestPathThatTaskCannotSeeIsRefused(t *testing.T) {
	for _, task := range []string{
		`{"command": ["rm", "-f", "HOME/drive/a"]}`,
		`{"command": ["sh", "-c", "rm -rf HOME/drive/a; ls"]}`,
		`{"command": ["cp", "--to=HOME/drive/a"]}`,
		`{"command": ["sh", "-c", "echo >\"HOME/drive/a\""]}`,
		`{"command": ["true"], "env": ["WORK=HOME/drive/a"]}`,
	} {
		_, home, err := buildInLinkedDrive(t, task)

		if cli.ExitCode(err) != exitRunFailed || !strings.HasSuffix(fault.NextStep(err), "write "+home+"/mnt/a") {
			t.Errorf("%s: %v; %s", task, err, fault.NextStep(err))
		}
	}
}

func TestPathThatTaskCanSeeIsAccepted(t *testing.T) {
	_, _, err := buildInLinkedDrive(t, `{"command": ["sh", "-c", "cat HOME/mnt/a/f a/f /proc/self/cwd/a >/dev/null"],
		"env": ["PATH=HOME/drive/a:/bin", "WORK=HOME/mnt"]}`)

	if err != nil {
		t.Error(err)
	}
}

func TestBatchPathInMountMeansThatFile(t *testing.T) {
	for _, top := range []string{"HOME/mnt", "HOME/drive", ""} {
		task := `{"command": ["true"], "out": "TOP/a/o", "log": "TOP/a/l", "dir": "TOP/a", "inputs": ["TOP/a/f"]}`

		batch, _, err := buildInLinkedDrive(t, strings.ReplaceAll(task, "TOP", top))

		if err != nil {
			t.Fatal(top, err)
		}
		req := batch.Tasks[0]
		got := fmt.Sprint([]string{req.Out, req.Log, req.Dir}, req.Inputs)
		if want := "[/a/o /a/l /a] [/a/f]"; got != want {
			t.Errorf("below %q: got %s, want %s", top, got, want)
		}
	}
}

func TestBatchRefusesToRecreateLocalDirectoryOnDrive(t *testing.T) {
	for _, field := range []string{"out", "log"} {
		_, _, err := buildInLinkedDrive(t, `{"command": ["true"], "`+field+`": "HOME/new/results"}`)

		if cli.ExitCode(err) != exitRunFailed || !strings.Contains(err.Error(), "but not on the drive") {
			t.Errorf("%s: %v", field, err)
		}
	}
}
