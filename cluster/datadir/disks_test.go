//go:build unix

package datadir

import (
	"testing"

	"dfs/net/mountinfo"
)

func TestAllowDiskRefusesUnmountedDisksAndDrives(t *testing.T) {
	mounts := []mountinfo.Mount{{Point: "/no/a"}, {Point: "/no/drive", Type: driveType}}
	const fstab = "UUID=1 / ext4\nUUID=2 /no/a/ ext4 nofail\n#UUID=3 /no/c ext4\nUUID=4 /no/b\\040b xfs\nx none swap\n"
	for dir, allowed := range map[string]bool{
		"/no/a":       true,
		"/no/a/dfs":   true,
		"/no/c":       true,
		"/no/b b2":    true,
		"/no/drives":  true,
		"/no/b b":     false,
		"/no/b b/dfs": false,
		"/no/drive":   false,
		"/no/drive/x": false,
	} {
		if err := allowDisk(dir, mounts, fstab); (err == nil) != allowed {
			t.Errorf("%s: %v", dir, err)
		}
	}
}
