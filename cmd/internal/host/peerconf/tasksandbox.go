package peerconf

import (
	"os"
	"path"
	"slices"
	"strings"

	"dfs/cmd/internal/host/mounttab"
	"dfs/net/fault"
	"dfs/sched/gpu"
	"dfs/sched/plane"
)

// NoSandboxSettings are the settings for tasks outside the sandbox. The zero value admits none.
type NoSandboxSettings struct {
	Optional bool   // task-sandbox
	Trust    string // task-trust: names of peers, or plane.TrustAll, with commas between them
	Scratch  string // task-scratch; "": the default
	GPUs     string // task-gpus, for gpu.ParseSelection; "": all
}

// TrustedPeers returns the entries of Trust.
func (s *NoSandboxSettings) TrustedPeers() []string {
	return strings.FieldsFunc(s.Trust, func(r rune) bool { return r == ',' })
}

func setTaskSandbox(c *Config, s string) error {
	if s != "required" && s != "optional" {
		return fault.New("task-sandbox", fault.Invalid, "%q: required or optional", s)
	}
	c.NoSandbox.Optional = s == "optional"
	return nil
}

// setTaskTrust does not look the peers up: they may join later.
func setTaskTrust(c *Config, list string) error {
	var names []string
	for name := range strings.SplitSeq(list, ",") {
		name = strings.TrimSpace(name)
		if len(name) > plane.OwnerMax || strings.ContainsAny(name, "*?") {
			return fault.New("task-trust", fault.Invalid, "%q: names of peers with commas between them, all, or off",
				name)
		}
		if name != "" && name != "off" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}

	if len(names) > plane.TrustedPeersMax {
		return fault.New("task-trust", fault.Invalid, "at most %d names, or all", plane.TrustedPeersMax)
	}
	c.NoSandbox.Trust = strings.Join(names, ",")
	return nil
}

const defaultTaskScratch = "/var/tmp"

func setTaskScratch(c *Config, dir string) error {
	if !path.IsAbs(dir) {
		return fault.New("task-scratch", fault.Invalid, "%q: the absolute path of a directory on a local disk", dir)
	}

	c.NoSandbox.Scratch = ""
	if dir = path.Clean(dir); dir != defaultTaskScratch {
		c.NoSandbox.Scratch = dir
	}
	return nil
}

func setTaskGPUs(c *Config, text string) error {
	if _, err := gpu.ParseSelection(text); err != nil {
		return fault.New("task-gpus", fault.Invalid, "%q: all, none, or indexes of cards, such as 0,2-3", text)
	}

	c.NoSandbox.GPUs = ""
	if text != "all" {
		c.NoSandbox.GPUs = text
	}
	return nil
}

// taskSandboxWarnings names the settings that probably do not work as intended.
func (c *Config) taskSandboxWarnings() (warnings []string) {
	if c.NoSandbox.Optional && os.Getuid() == 0 && c.TaskGroup == "" {
		warnings = append(warnings, "--task-sandbox optional has no effect: root's peer admits only its --task-group")
	}
	if c.NoSandbox.Trust != "" && !c.NoSandbox.Optional {
		warnings = append(warnings, "--task-trust has no effect without --task-sandbox optional")
	}
	if scratch := c.NoSandbox.Scratch; c.Mount != "" && (scratch == c.Mount || mounttab.IsBelow(c.Mount, scratch)) {
		warnings = append(warnings, "--task-scratch is on the drive, so temporary files are copied to other peers; "+
			"choose a local disk")
	}
	return warnings
}
