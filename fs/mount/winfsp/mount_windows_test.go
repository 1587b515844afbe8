package winfsp

import (
	"context"
	"errors"
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/mount"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// Without WinFsp, Mount returns an error with a next step. cgofuse would panic.
func TestMountWithoutWinFspReturnsAdvice(t *testing.T) {
	if mount.CheckReady() == nil {
		t.Skip("WinFsp is installed")
	}
	_, err := Mount(context.Background(), "Q:", fstest.NewDrive(t, vfs.Options{}).FS, Options{})
	if !errors.Is(err, fault.Unsupported) || fault.NextStep(err) == "" {
		t.Errorf("%v, next: %q", err, fault.NextStep(err))
	}
}
