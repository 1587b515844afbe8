// Package samba finds out whether the Samba of this machine has the module that dfs's shares use. It changes nothing.
package samba

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const (
	// Module makes Samba ask the mount for the spelling of a name. Without it, Samba lists the whole directory for each
	// name that does not exist. fs/mount/DESIGN.md describes its price. Samba refuses a share whose module is missing.
	Module = "glusterfs_fuse"
	// Packages says where Module is, if samba-vfs-modules lacks it.
	Packages = "Debian 13: samba-vfs-glusterfs; Ubuntu 24.04: samba-vfs-modules-extra"
)

// Installed reports whether this machine has Samba's server, and whether that has Module.
func Installed() (server, module bool) {
	smbd, err := exec.LookPath("smbd")
	if err != nil {
		smbd = "/usr/sbin/smbd" // Debian leaves this directory out of a user's PATH
	}
	options, _ := exec.Command(smbd, "--build-options").Output() // without Samba there are none
	for line := range strings.Lines(string(options)) {
		if dir, ok := strings.CutPrefix(strings.TrimSpace(line), "MODULESDIR: "); ok {
			_, err := os.Stat(filepath.Join(dir, "vfs", Module+".so"))
			return true, err == nil
		}
	}
	return false, false
}

// NeedsModule reports whether a configured share names Module.
func NeedsModule() bool {
	config, _ := exec.Command("testparm", "--suppress-prompt").Output() // follows includes, and drops comments
	for line := range strings.Lines(string(config)) {
		if strings.HasPrefix(strings.TrimSpace(line), "vfs objects = ") && strings.Contains(line, Module) {
			return true
		}
	}
	return false
}
