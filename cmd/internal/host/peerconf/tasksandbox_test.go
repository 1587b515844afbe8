package peerconf

import "testing"

func TestSettingsForTasksOutsideTheSandbox(t *testing.T) {
	for _, c := range []struct {
		set     func(*Config, string) error
		text    string
		want    NoSandboxSettings
		isWrong bool
	}{
		{set: setTaskSandbox, text: "required"},
		{set: setTaskSandbox, text: "optional", want: NoSandboxSettings{Optional: true}},
		{set: setTaskSandbox, text: "off", isWrong: true},
		{set: setTaskTrust, text: "a, b,a", want: NoSandboxSettings{Trust: "a,b"}},
		{set: setTaskTrust, text: "off"},
		{set: setTaskTrust, text: "desk*", isWrong: true},
		{set: setTaskScratch, text: "/var/tmp/"},
		{set: setTaskScratch, text: "scratch", isWrong: true},
		{set: setTaskGPUs, text: "0,2-3", want: NoSandboxSettings{GPUs: "0,2-3"}},
		{set: setTaskGPUs, text: "a100", isWrong: true},
	} {
		var cfg Config
		if err := c.set(&cfg, c.text); (err != nil) != c.isWrong || cfg.NoSandbox != c.want {
			t.Errorf("%q: got %+v, %v; want %+v", c.text, cfg.NoSandbox, err, c.want)
		}
	}
}

func TestScratchOnTheDriveGetsAWarning(t *testing.T) {
	for scratch, want := range map[string]int{"": 0, "/dfs": 1, "/dfs/tmp": 1, "/dfs-tmp": 0} {
		cfg := Config{Mount: "/dfs", NoSandbox: NoSandboxSettings{Scratch: scratch}}
		if got := cfg.taskSandboxWarnings(); len(got) != want {
			t.Errorf("%q: got %q, want %d warnings", scratch, got, want)
		}
	}
}
