//go:build linux

package fuse

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"dfs/fs/mount"
)

// The notify for another mount's write waits for a dirty page, and so for a request. The flush waits for that notify.
func TestHandOverServesTheRequestOfABlockedNotify(t *testing.T) {
	s, _ := mountDrive(t, Options{})
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()

	notified := make(chan struct{})
	notify := func(mount.Device) error {
		defer close(notified)
		return os.Mkdir(filepath.Join(s.Point(), "request"), 0o755)
	}
	errQuiet := errors.New("the mount is quiet") // keeps the mount served
	flushAll := func(ctx context.Context) error {
		select {
		case <-notified:
			return errQuiet
		default:
		}

		go s.notifier.send(notify)
		select {
		case <-notified:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}

	if err := s.HandOver(ctx, flushAll); err != errQuiet {
		t.Errorf("got %v, want a second try", err)
	}
}
