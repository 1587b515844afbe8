package planecmd

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"dfs/cluster/identity"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/sched/control"
)

// writeScript writes a program and returns its path.
func writeScript(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "program.py")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Only a program has an exit code.
func TestExitCodeIsShownOnlyIfProgramExited(t *testing.T) {
	code := int64(0)
	for cause, want := range map[string]string{
		"exited":    "exited, exit code 0",
		"lost":      "lost",
		"cancelled": "cancelled",
		"":          "cancelled",
	} {
		if got := formatEnding(control.TaskInfo{State: "cancelled", Cause: cause, ExitCode: &code}); got != want {
			t.Errorf("%q: %q, want %q", cause, got, want)
		}
	}
}

// A confidential task comes with a note about its parts on the drive, which other peers can read.
func TestConfidentialTaskWithDriveFilesGetsNote(t *testing.T) {
	drive := t.TempDir()
	factory := &SubcommandFactory{Mounts: func() ([]mounttab.Mount, error) {
		return []mounttab.Mount{{Point: drive, Data: "data"}},
			nil
	}}

	for _, c := range []struct {
		program string
		ask     control.TaskAsk
		want    string
	}{
		{filepath.Join(drive, "a.py"), control.TaskAsk{}, ""},
		{filepath.Join(t.TempDir(), "a.py"), control.TaskAsk{Confidential: true}, ""},
		{filepath.Join(drive, "a.py"), control.TaskAsk{Confidential: true, Program: []byte("x")}, "its program"},
		{"", control.TaskAsk{Confidential: true, Dir: "/d", Out: "/out", Inputs: []string{"/in"}},
			"its inputs, the directory it works in, its output directory"},
	} {
		if got := factory.confidentialNote(c.program, &c.ask); !strings.HasSuffix(got, c.want) ||
			(got == "") != (c.want == "") {
			t.Errorf("%s %+v: %q, want %q", c.program, c.ask, got, c.want)
		}
	}
}

// Tasks of a batch work in the directory of dfsctl, except those that may be answered by an earlier result.
func TestBatchSetsWorkDirAndSendsProgramOnce(t *testing.T) {
	t.Setenv("DFS_DATA", "")
	drive, data := t.TempDir(), t.TempDir()
	t.Chdir(drive)
	factory := &SubcommandFactory{Mounts: func() ([]mounttab.Mount, error) {
		return []mounttab.Mount{{Point: drive, Data: data}},
			nil
	}}
	cmd := &cobra.Command{}
	cmd.SetContext(t.Context())
	cmd.Flags().String("data", "", "")

	batch, err := buildBatch(factory, cmd, []byte(`{"command": ["true"]}`+"\n"+`{"command": ["true"], "cached": true}`))
	if err != nil || len(batch.Tasks) != 2 || batch.Tasks[0].Dir != "/" || batch.Tasks[1].Dir != "" {
		t.Errorf("%+v, %v", batch, err)
	}

	otherData := t.TempDir() // another peer of this machine gets the task
	cmd.Flags().Set("data", otherData)
	driveCluster := identity.NewClusterID()
	for _, cluster := range []identity.ClusterID{identity.NewClusterID(), driveCluster} {
		for dir, id := range map[string]identity.ClusterID{data: driveCluster, otherData: cluster} {
			os.Mkdir(filepath.Join(dir, "identity"), 0o700)
			text, _ := json.Marshal(map[string]any{"schema": 1, "id": id, "name": "x"})
			if err := os.WriteFile(filepath.Join(dir, "identity", "cluster.json"), text, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		batch, err := buildBatch(factory, cmd, []byte(`{"command": ["true"]}`))
		if err != nil || (batch.Tasks[0].Dir == "/") != (cluster == driveCluster) {
			t.Errorf("the same cluster %v: %+v, %v", cluster == driveCluster, batch, err)
		}
	}

	program := writeScript(t, "x = 1\n")
	line := fmt.Sprintf("{%q: %q}\n", "file", program)
	batch, err = buildBatch(factory, cmd, []byte(line+line))
	if err != nil || len(batch.Tasks) != 2 || batch.Tasks[1].Program != nil ||
		string(batch.Programs[program]) != "x = 1\n" {
		t.Errorf("a program is not sent once: %+v, %v", batch, err)
	}

	if _, err = buildBatch(factory, cmd,
		[]byte(`{"command": ["true"], "patience": "5s"}`)); cli.ExitCode(err) != cli.Usage {
		t.Errorf("a field that nobody knows: %v", err)
	}
}
