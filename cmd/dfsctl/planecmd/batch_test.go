package planecmd

import (
	"encoding/base64"
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"dfs/cmd/internal/host/mounttab"
	"dfs/sched/control"
)

func readBatch(t *testing.T, text string) ([]control.BatchTask, error) {
	t.Helper()
	factory := &SubcommandFactory{Mounts: func() ([]mounttab.Mount, error) { return nil, nil }}
	batch, err := buildBatch(factory, &cobra.Command{}, []byte(text))
	return batch.Tasks, err
}

func buildBatch(factory *SubcommandFactory, cmd *cobra.Command, text []byte) (control.Batch, error) {
	drafts, err := factory.newRequestBuilder(cmd, true).readBatch(text)
	return newBatch(drafts), err
}

func TestBatchInputIsParsedOrRefusedByLine(t *testing.T) {
	first := `{"program": "print(1)"}`
	second := `{"command": ["echo", "x"]}`
	for _, text := range []string{
		first + "\n" + second + "\n", first + second, first + " " + second,
		"\n" + first + "\n\n" + second, "[" + first + "," + second + "]",
		"[\n" + first + ",\n" + second + "\n]\n", "[" + first + "]\n" + second, "\ufeff" + first + "\r\n" + second,
	} {
		tasks, err := readBatch(t, text)
		if err != nil || len(tasks) != 2 || string(tasks[0].Program) != "print(1)" || len(tasks[1].Command) != 2 {
			t.Errorf("%q: %v %+v", text, err, tasks)
		}
	}

	const module = "\x00asm\x01\x00\x00\x00\xff\xfe\xfd\xfc\xfb"
	for text, want := range map[string]string{
		"x = 1\n": "x = 1\n",
		"pass":    "pass",
		base64.StdEncoding.EncodeToString([]byte("x = 1\n")): "x = 1\n",
		base64.StdEncoding.EncodeToString([]byte(module)):    module,
	} {
		if got := string(decodeSource(text)); got != want {
			t.Errorf("%q is %q, want %q", text, got, want)
		}
	}

	for text, want := range map[string]string{
		first + "\n" + `{"pogram": "x"}`:        "line 2: ",
		first + "\n\n{":                         "line 3: ",
		"[" + first:                             "line 1: ",
		"5":                                     "line 1: a task is a JSON object",
		first + "\n" + `{"command": "echo hi"}`: `line 2: the field command is "echo hi": write an array of texts`,
		`{"memory": "2X"}`:                      `the field memory is "2X": write bytes, such as 1000 or "2G"`,
		`{"timeout": 5}`:                        `the field timeout is 5: write a time, such as "10s"`,
		`{"priority": 1.5}`:                     `the field priority is 1.5: write a whole number`,
		`{"retries": -1}`:                       `the field retries is -1: write a whole number from 0 on`,
		`{"timeout": "5s", "timeout_ns": 5}`:    `the field timeout_ns is there twice`,
	} {
		if tasks, err := readBatch(t, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v %+v", text, err, tasks)
		}
	}
}

// A field of a task has the name and the values of a flag of run, or of a field of the request.
func TestBatchFieldsMatchRunFlags(t *testing.T) {
	flags := &cobra.Command{}
	(&taskFlags{}).register(flags)
	flags.Flags().VisitAll(func(f *pflag.Flag) {
		if _, known := batchFields[f.Name]; !known {
			t.Errorf("--%s is no field", f.Name)
		}
	})

	isFromSbatchLines := map[string]bool{"error_log": true, "log_mode": true, "slurm": true, "must_fit": true}
	isFromSbatchLines["may_wait"] = true     // or from --wait
	isFromSbatchLines["out_patterns"] = true // or from the symbols in "out"
	for _, f := range reflect.VisibleFields(reflect.TypeFor[control.TaskAsk]()) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); !acceptsField(name, json.RawMessage("null")) {
			t.Errorf("%s does not fit", name)
		} else if _, known := batchFields[name]; !known && !isFromSbatchLines[name] {
			t.Errorf("%s is no field", name)
		}
	}

	tasks, err := readBatch(t, `{"program": "x", "function": "f", "memory": "2G", "output": "1K",
		"timeout": "5s", "cpu": "1m",
		"estimate": "2s", "grace": "0s", "retries": "3", "at-most-once": true, "env": "A=1,2", "after": "7,8",
		"claim": ["cpu=2", "gpu=1"], "array": "1-9%3", "args": "[5]", "cached": false, "priority": -1}
		{"program": "x", "function": "f", "Memory": 2147483648.0, "output": 1024,
		"timeout_ns": 5000000000, "cpu_ns": 60000000000,
		"estimate_ns": 2000000000, "grace_ns": -1, "retries": 3, "at_most_once": true, "env": ["A=1,2"],
		"after": ["7", "8"], "claims": {"cpu": 2, "gpu": 1}, "array": {"first": 1, "last": 9, "at_once": 3},
		"args": [5], "cached": false, "priority": -1.0}`)
	if err != nil || len(tasks) != 2 || !reflect.DeepEqual(tasks[0], tasks[1]) || tasks[0].Memory != 2<<30 ||
		!tasks[0].Once {
		t.Errorf("%+v, %v", tasks, err)
	}
}

// The files of a task are named as on this machine.
func TestBatchAcceptsLocalAndDrivePaths(t *testing.T) {
	t.Setenv("DFS_DATA", "")
	drive, data := t.TempDir(), t.TempDir()
	if err := os.WriteFile(filepath.Join(drive, "in"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	t.Chdir(drive)

	factory := &SubcommandFactory{Mounts: func() ([]mounttab.Mount, error) {
		return []mounttab.Mount{{Point: drive, Data: data}},
			nil
	}}
	cmd := &cobra.Command{}
	cmd.SetContext(t.Context())
	cmd.Flags().String("data", "", "")

	batch, err := buildBatch(factory, cmd, []byte(`{"command": ["a"], "input": "in", "out": "made"}
		{"command": ["a"], "inputs": ["/in"], "out": "/made"}`))
	if err != nil || len(batch.Tasks) != 2 || !reflect.DeepEqual(batch.Tasks[0], batch.Tasks[1]) ||
		batch.Tasks[0].Out != "/made" {
		t.Errorf("%+v, %v", batch.Tasks, err)
	}
}

// A task has no time limit unless its submitter sets one.
func TestTasksHaveNoTimeLimitByDefault(t *testing.T) {
	factory := &SubcommandFactory{Mounts: func() ([]mounttab.Mount, error) { return nil, nil }}
	for _, c := range []struct {
		args []string
		want time.Duration
	}{
		{nil, control.Unlimited},
		{[]string{"--timeout", "5s"}, 5 * time.Second},
		{[]string{"--timeout", "0s"}, control.Unlimited},
	} {
		flags := &taskFlags{}
		cmd := &cobra.Command{}
		flags.register(cmd)
		cmd.Flags().String("data", "", "")
		if err := cmd.ParseFlags(append(c.args, "--", "true")); err != nil {
			t.Fatal(err)
		}

		draft, err := flags.draft(cmd, cmd.Flags().Args())
		if err != nil {
			t.Fatal(err)
		}
		err = factory.newRequestBuilder(cmd, false).build(draft)
		req := draft.request()
		if err != nil || req.Timeout != c.want || req.CPU != control.Unlimited {
			t.Errorf("%v: %v, %v of CPU time, %v", c.args, req.Timeout, req.CPU, err)
		}
	}

	tasks, err := readBatch(t, `{"command": ["true"]}{"command": ["true"], "timeout_ns": 5}`)
	if err != nil || tasks[0].Timeout != control.Unlimited || tasks[1].Timeout != 5 {
		t.Errorf("%+v, %v", tasks, err)
	}
}
