package pidlock

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"dfs/net/fault"
)

func TestLockHasOneHolder(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lock")
	if pid := Holder(path); pid != 0 {
		t.Errorf("no file, but holder %d", pid)
	}

	lock, err := Take(path)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Take(path); !errors.Is(err, fault.Busy) {
		t.Errorf("second: %v", err)
	}
	if pid := Holder(path); pid != os.Getpid() {
		t.Errorf("holder %d", pid)
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := TakeWithin(ctx, path); !errors.Is(err, fault.Busy) {
		t.Errorf("waiting second: %v", err)
	}

	lock.Release()
	if pid := Holder(path); pid != 0 {
		t.Errorf("released, but holder %d", pid)
	}
	lock, err = TakeWithin(t.Context(), path)
	if err != nil {
		t.Fatal(err)
	}
	lock.Release()
}
