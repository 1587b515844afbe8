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
	x := &SubcommandFactory{Mounts: func() ([]mounttab.Mount, error) { return nil, nil }}
	b, err := x.readBatch(&cobra.Command{}, []byte(text))
	return b.Tasks, err
}

func TestBatchInputIsParsedOrRefusedByLine(t *testing.T) {
	one := `{"program": "print(1)"}`
	two := `{"command": ["echo", "x"]}`
	for _, text := range []string{
		one + "\n" + two + "\n", one + two, one + " " + two, "\n" + one + "\n\n" + two, "[" + one + "," + two + "]",
		"[\n" + one + ",\n" + two + "\n]\n", "[" + one + "]\n" + two,
	} {
		ts, err := readBatch(t, text)
		if err != nil || len(ts) != 2 || string(ts[0].Program) != "print(1)" || len(ts[1].Command) != 2 {
			t.Errorf("%q: %v %+v", text, err, ts)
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
		one + "\n" + `{"pogram": "x"}`:        "line 2: ",
		one + "\n\n{":                         "line 3: ",
		"[" + one:                             "line 1: ",
		"5":                                   "line 1: a task is a JSON object",
		one + "\n" + `{"command": "echo hi"}`: `line 2: the field command is "echo hi": write an array of texts`,
		`{"memory": "2X"}`:                    `the field memory is "2X": write bytes, such as 1000 or "2G"`,
		`{"timeout": 5}`:                      `the field timeout is 5: write a time, such as "10s"`,
		`{"priority": 1.5}`:                   `the field priority is 1.5: write a whole number`,
		`{"retries": -1}`:                     `the field retries is -1: write a whole number from 0 on`,
		`{"timeout": "5s", "timeout_ns": 5}`:  `the field timeout_ns is there twice`,
	} {
		if ts, err := readBatch(t, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v %+v", text, err, ts)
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

	for _, f := range reflect.VisibleFields(reflect.TypeFor[control.TaskAsk]()) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); !acceptsField(name, json.RawMessage("null")) {
			t.Errorf("%s does not fit", name)
		} else if _, known := batchFields[name]; !known {
			t.Errorf("%s is no field", name)
		}
	}

	ts, err := readBatch(t, `{"command": ["a"], "memory": "2G", "output": "1K", "timeout": "5s", "cpu": "1m",
		"estimate": "2s", "grace": "0s", "retries": "3", "at-most-once": true, "env": "A=1,2", "after": "7,8",
		"claim": ["cpu=2", "gpu=1"], "array": "1-9%3", "args": "[5]", "cached": false, "priority": -1}
		{"command": ["a"], "Memory": 2147483648, "output": 1024, "timeout_ns": 5000000000, "cpu_ns": 60000000000,
		"estimate_ns": 2000000000, "grace_ns": -1, "retries": 3, "at_most_once": true, "env": ["A=1,2"],
		"after": ["7", "8"], "claims": {"cpu": 2, "gpu": 1}, "array": {"first": 1, "last": 9, "at_once": 3},
		"args": [5], "cached": false, "priority": -1}`)
	if err != nil || len(ts) != 2 || !reflect.DeepEqual(ts[0], ts[1]) || ts[0].Memory != 2<<30 || !ts[0].Once {
		t.Errorf("%+v, %v", ts, err)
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

	x := &SubcommandFactory{Mounts: func() ([]mounttab.Mount, error) {
		return []mounttab.Mount{{Point: drive, Data: data}},
			nil
	}}
	c := &cobra.Command{}
	c.SetContext(t.Context())
	c.Flags().String("data", "", "")

	b, err := x.readBatch(c, []byte(`{"command": ["a"], "input": "in", "out": "made"}
		{"command": ["a"], "inputs": ["/in"], "out": "/made"}`))
	if err != nil || len(b.Tasks) != 2 || !reflect.DeepEqual(b.Tasks[0], b.Tasks[1]) || b.Tasks[0].Out != "/made" {
		t.Errorf("%+v, %v", b.Tasks, err)
	}
}

// A task may take as long as it likes, unless its submitter sets a limit.
func TestTasksHaveNoTimeLimitByDefault(t *testing.T) {
	x := &SubcommandFactory{Mounts: func() ([]mounttab.Mount, error) { return nil, nil }}
	for _, c := range []struct {
		args []string
		want time.Duration
	}{
		{nil, control.Unlimited},
		{[]string{"--timeout", "5s"}, 5 * time.Second},
		{[]string{"--timeout", "0s"}, control.Unlimited},
	} {
		f := &taskFlags{}
		cmd := &cobra.Command{}
		f.register(cmd)
		cmd.Flags().String("data", "", "")
		if err := cmd.ParseFlags(c.args); err != nil {
			t.Fatal(err)
		}

		ask, err := f.buildRequest(x, cmd, []string{"true"}, true)
		if err != nil || ask.Timeout != c.want || ask.CPU != control.Unlimited {
			t.Errorf("%v: %v, %v of CPU time, %v", c.args, ask.Timeout, ask.CPU, err)
		}
	}

	ts, err := readBatch(t, `{"command": ["true"]}{"command": ["true"], "timeout_ns": 5}`)
	if err != nil || ts[0].Timeout != control.Unlimited || ts[1].Timeout != 5 {
		t.Errorf("%+v, %v", ts, err)
	}
}
