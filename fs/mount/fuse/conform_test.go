//go:build linux

package fuse

import (
	"maps"
	"slices"
	"syscall"
	"testing"

	"github.com/hanwen/go-fuse/v2/posixtest"

	"dfs/fs/fstest"
	"dfs/net/testenv"
)

// TestMountPassesConformanceCases runs the conformance cases through the kernel.
func TestMountPassesConformanceCases(t *testing.T) {
	s, _ := mountDrive(t, Options{})
	fstest.RunDir(t, "mount", s.Point())
}

// TestMountPassesRandomOperations runs random operations through the kernel.
func TestMountPassesRandomOperations(t *testing.T) {
	s, _ := mountDrive(t, Options{})
	fstest.RunRandom(t, testenv.ByTier(1000, 5000, 5000), s.Point(), s.Point())
}

// skippedPosixTests lists the tests of go-fuse that do not hold here, with the reason.
var skippedPosixTests = map[string]string{
	"FcntlFlockLocksFile": "it expects that a POSIX lock blocks its own process; ext4 grants that lock, too",
}

// TestMountPassesGoFusePosixSuite runs the tests that go-fuse has for any file system.
func TestMountPassesGoFusePosixSuite(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o022)) // the suite expects it
	for _, name := range slices.Sorted(maps.Keys(posixtest.All)) {
		if skippedPosixTests[name] != "" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			if name == "OpenSymlinkRace" {
				testenv.NeedAll(t, "it races for seconds")
			}
			s, _ := mountDrive(t, Options{})
			posixtest.All[name](t, s.Point())
		})
	}
}
