// Package prereq says what a machine lacks to run commands in a sandbox, and the one step that adds it.
//
// The sandbox itself is tried first (package jail), because only that proves that it works. The error of the kernel is
// seldom of help: on Ubuntu 24.04, for instance, a mount within a new namespace fails, and the cause is AppArmor.
package prereq

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// HostFeatureReader is what Find reads of a machine.
type HostFeatureReader interface {
	ReadFile(name string) ([]byte, error) // in /proc, /sys, /etc, /run and /boot
	Landlock() LandlockState
	Root() bool // this process is root's
}

// LandlockState says whether the kernel has Landlock.
type LandlockState int

// The states of Landlock.
const (
	LandlockOn   LandlockState = iota
	LandlockOff                // built in, and left out at boot
	LandlockNone               // not built in
)

// MissingSandboxFeature is a missing part of the sandbox.
type MissingSandboxFeature struct {
	Problem string
	Fix     string // one next step
}

func (f MissingSandboxFeature) String() string {
	if f.Fix == "" {
		return f.Problem
	}
	return f.Problem + ": " + f.Fix
}

const allowWeaker = "dfsd config set weaker-sandbox true"

// Find returns the first known reason why m lacks the whole sandbox. The result is empty if there is none.
func Find(m HostFeatureReader) MissingSandboxFeature {
	probe := sandboxSupportProbe{m}
	return cmp.Or(checkKernel(probe), checkNamespaces(probe), checkMemoryGroups(probe), checkLandlock(probe))
}

// Essentials returns the lack of a machine on which even a weaker sandbox has failed, or an empty one if the reason is
// unknown. Neither control groups nor the setting weaker-sandbox would help there.
func Essentials(m HostFeatureReader) MissingSandboxFeature {
	probe := sandboxSupportProbe{m}
	if probe.isContainer() {
		return cmp.Or(checkKernel(probe),
			MissingSandboxFeature{"this container forbids the namespaces or mounts of the sandbox",
				"run a peer outside of the container"})
	}
	return cmp.Or(checkKernel(probe), checkNamespaces(probe))
}

// Groups returns the lack of a machine that can have a weaker sandbox, but no control groups with limits.
func Groups(m HostFeatureReader) MissingSandboxFeature {
	const problem = "no control group limits the memory of programs"
	probe := sandboxSupportProbe{m}
	if probe.isContainer() {
		return MissingSandboxFeature{problem, "run dfsd outside of this container, or " + allowWeaker}
	}

	if m.Landlock() == LandlockNone { // control groups alone would not complete the sandbox
		return MissingSandboxFeature{problem + ", and this kernel has no Landlock", allowWeaker}
	}
	if missing := checkMemoryGroups(probe); missing.Problem != "" {
		return missing
	}

	ownCgroup := probe.readText("/proc/self/cgroup")
	// Only a user's own systemd delegates, and only groups of version 2.
	if !m.Root() && strings.Contains(ownCgroup, "/user.slice/") && !strings.Contains(ownCgroup, "/dfsd.service") &&
		probe.exists("/sys/fs/cgroup/cgroup.controllers") {
		return MissingSandboxFeature{problem,
			"dfsd service install, or systemd-run --user --scope -p Delegate=yes dfsd up"}
	}
	return MissingSandboxFeature{problem, allowWeaker}
}

type sandboxSupportProbe struct{ HostFeatureReader }

// readText returns a file without the white space and zero bytes around it, "" if it cannot be read.
func (p sandboxSupportProbe) readText(name string) string {
	b, err := p.ReadFile(name)
	if err != nil {
		return ""
	}
	return strings.Trim(string(b), " \t\r\n\x00")
}

func (p sandboxSupportProbe) exists(name string) bool {
	_, err := p.ReadFile(name)
	return err == nil
}

// osReleaseField returns a field of os-release, such as ID.
func (p sandboxSupportProbe) osReleaseField(field string) string {
	for line := range strings.Lines(p.readText("/etc/os-release")) {
		if name, value, _ := strings.Cut(strings.TrimSpace(line), "="); name == field {
			return strings.Trim(value, `"'`)
		}
	}
	return ""
}

// isContainer looks for the marks of Docker, Podman, systemd and Kubernetes.
func (p sandboxSupportProbe) isContainer() bool {
	return p.exists("/.dockerenv") || p.exists("/run/.containerenv") ||
		cmp.Or(p.readText("/run/systemd/container"), "wsl") != "wsl" ||
		strings.Contains(p.readText("/proc/self/mountinfo"), "/kubelet/pods/")
}

func (p sandboxSupportProbe) isRaspberryPi() bool {
	return strings.HasPrefix(p.readText("/proc/device-tree/model"), "Raspberry Pi")
}

// bootParamAdvice returns the step that adds a parameter of the kernel.
func (p sandboxSupportProbe) bootParamAdvice(parameter string) string {
	for _, file := range []string{"/boot/firmware/cmdline.txt", "/boot/cmdline.txt"} {
		// Raspberry Pi OS 12 left a text in the old place that names the new one.
		if p.exists(file) {
			return fmt.Sprintf("add %s at the end of the line in %s, and reboot", parameter, file)
		}
	}
	if strings.Contains(p.osReleaseField("ID")+" "+p.osReleaseField("ID_LIKE"), "fedora") {
		return fmt.Sprintf(`sudo grubby --update-kernel=ALL --args="%s", and reboot`, parameter)
	}
	if p.exists("/etc/default/grub") {
		return fmt.Sprintf("add %s to GRUB_CMDLINE_LINUX in /etc/default/grub, then sudo update-grub, and reboot",
			parameter)
	}
	return "boot the kernel with " + parameter
}

// checkKernel checks the version: Landlock came with Linux 5.13, mount_setattr with 5.12.
func checkKernel(probe sandboxSupportProbe) MissingSandboxFeature {
	release := probe.readText("/proc/sys/kernel/osrelease")
	parts := strings.FieldsFunc(release, func(r rune) bool { return r < '0' || r > '9' })
	if len(parts) < 2 {
		return MissingSandboxFeature{}
	}

	major, _ := strconv.Atoi(parts[0])
	minor, _ := strconv.Atoi(parts[1])
	if major > 5 || (major == 5 && minor >= 13) {
		return MissingSandboxFeature{}
	}

	fix := "install a newer kernel"
	if probe.osReleaseField("ID") == "debian" || probe.osReleaseField("ID") == "raspbian" {
		fix = "upgrade to Debian 12, which has Linux 6.1"
	}
	return MissingSandboxFeature{fmt.Sprintf("the sandbox of programs needs Linux 5.13, and this is %s", release), fix}
}

// checkNamespaces checks whether this process may make user namespaces with capabilities in them.
func checkNamespaces(probe sandboxSupportProbe) MissingSandboxFeature {
	sysctl := func(name, value string) string { return fmt.Sprintf("sudo sysctl -w %s=%s", name, value) }
	if probe.readText("/proc/sys/user/max_user_namespaces") == "0" {
		return MissingSandboxFeature{"user namespaces are turned off", sysctl("user.max_user_namespaces", "10000")}
	}

	if probe.Root() {
		return MissingSandboxFeature{}
	}
	if probe.readText("/proc/sys/kernel/unprivileged_userns_clone") == "0" {
		return MissingSandboxFeature{"user namespaces are for root only",
			sysctl("kernel.unprivileged_userns_clone", "1")}
	}

	if probe.readText("/proc/sys/kernel/apparmor_restrict_unprivileged_userns") != "1" {
		return MissingSandboxFeature{}
	}
	// A profile that allows user namespaces gives the process another label.
	label, _, _ := strings.Cut(probe.readText("/proc/self/attr/current"), " ")
	if label != "" && label != "unconfined" && label != "unprivileged_userns" {
		return MissingSandboxFeature{}
	}
	return MissingSandboxFeature{"AppArmor keeps dfsplane from using user namespaces",
		"install dfs with its package or with sudo make install, and start the installed dfsd"}
}

// checkMemoryGroups checks whether the kernel was booted without control groups for memory, as that of Raspberry Pi OS
// is.
func checkMemoryGroups(probe sandboxSupportProbe) MissingSandboxFeature {
	// Of two parameters the later one counts.
	disabled := false
	for word := range strings.FieldsSeq(probe.readText("/proc/cmdline")) {
		switch name, value, _ := strings.Cut(word, "="); {
		case !slices.Contains(strings.Split(value, ","), "memory"):
		case name == "cgroup_disable":
			disabled = true
		case name == "cgroup_enable":
			disabled = false
		}
	}

	controllers := probe.readText("/sys/fs/cgroup/cgroup.controllers") // version 2 only
	missing := controllers != "" && !slices.Contains(strings.Fields(controllers), "memory")
	if !disabled && !(missing && probe.isRaspberryPi()) {
		return MissingSandboxFeature{}
	}
	return MissingSandboxFeature{"control groups for memory were turned off at boot",
		probe.bootParamAdvice("cgroup_enable=memory")}
}

// checkLandlock checks the security module.
func checkLandlock(probe sandboxSupportProbe) MissingSandboxFeature {
	switch probe.Landlock() {
	case LandlockOff:
		if probe.isContainer() {
			return MissingSandboxFeature{"the host has turned the security module Landlock off",
				allowWeaker + " does without it"}
		}
		modules := "landlock"
		if activeModules := probe.readText("/sys/kernel/security/lsm"); activeModules != "" {
			modules += "," + activeModules
		}
		return MissingSandboxFeature{"the security module Landlock was left out at boot",
			probe.bootParamAdvice("lsm=" + modules)}
	case LandlockNone:
		return MissingSandboxFeature{"this kernel was built without the security module Landlock",
			allowWeaker + " does without it"}
	}
	return MissingSandboxFeature{}
}
