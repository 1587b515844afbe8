package main

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/fs/mount"
	"dfs/fs/mount/mounttest"
)

// The locks of root's peer cannot be read by others, who must not be told to unmount its drive.
func TestOnlyDeadMountCountsAsLeftBehind(t *testing.T) {
	mounttest.NeedFUSE(t)
	m := mounttab.Mount{Point: t.TempDir(), Data: t.TempDir()} // no lock
	subtype := strings.TrimPrefix(mounttab.FSType, "fuse.")
	fd, err := mount.Attach(m.Point, mount.AttachOptions{Source: m.Data, Subtype: subtype, MaxRead: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { mount.Detach(m.Point, true) })

	if isLeftBehind(m) {
		t.Error("a mount counts as left behind while its daemon lives")
	}

	unix.Close(fd)
	if !isLeftBehind(m) {
		t.Error("the mount of a dead daemon does not count as left behind")
	}
}

func TestMissingKernelFeatures(t *testing.T) {
	for release, want := range map[string]int{
		"6.18.5":            0,
		"7.0.0-rc1":         0,
		"6.16.0":            0,
		"6.12.48+deb13":     2,
		"6.6.0":             3,
		"6.1.0-18-amd64":    5,
		"5.15.0-91-generic": 5,
		"unknown":           0,
	} {
		if got := missingKernelFeatures(release); len(got) != want {
			t.Errorf("%s: %v", release, got)
		}
	}
}

func TestRequiredFileLimitGrowsWithCapacity(t *testing.T) {
	data, extraDisk := t.TempDir(), t.TempDir()
	for _, tc := range []struct {
		cfg            peerconf.Config
		tooFew, enough uint64
	}{
		{peerconf.Config{Capacity: 10e12, NoStore: true}, 1000, 1024},
		{peerconf.Config{Capacity: 500e9}, 1024, 4096},
		{peerconf.Config{Capacity: 10e12}, 9300, 11000},
		{peerconf.Config{Capacity: 10e12, Disks: extraDisk + ":8000000000000"}, 17000, 18000},
	} {
		tc.cfg.Data = data
		if evaluateFileLimit(tc.cfg, tc.tooFew).OK || !evaluateFileLimit(tc.cfg, tc.enough).OK {
			t.Errorf("%+v; want between %d and %d", evaluateFileLimit(tc.cfg, tc.tooFew), tc.tooFew, tc.enough)
		}
	}
}
