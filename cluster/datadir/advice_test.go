package datadir

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

	"dfs/cluster/identity/keylock"
	"dfs/net/fault"
)

// A failed disk ends the peer for good. A full disk does not.
func TestWrapDiskFailure(t *testing.T) {
	dir := New("/data", keylock.Key{}, false, nil)
	for _, c := range []struct {
		err  error
		want fault.Kind
	}{
		{nil, fault.Other},
		{fmt.Errorf("log: %w", syscall.EIO), fault.ReadOnly},
		{fault.Wrap("log", syscall.EROFS), fault.ReadOnly},
		{errors.Join(fault.Wrap("log", syscall.EIO), fault.New("kv close", fault.ReadOnly, "")), fault.ReadOnly},
		{fault.WrapKind("log", fault.NoSpace, syscall.ENOSPC), fault.NoSpace},
		{fault.New("state", fault.ReadOnly, "tables cannot be written"), fault.ReadOnly},
		{fault.New("start", fault.Busy, "port in use"), fault.Busy},
	} {
		if got := dir.WrapDiskFailure(c.err); fault.KindOf(got) != c.want || (got == nil) != (c.err == nil) {
			t.Errorf("%v became %v", c.err, got)
		}
	}

	if got := RootCause(fault.Wrap("a", fault.WrapKind("b", fault.ReadOnly, syscall.EIO))); got !=
		"input/output error" {
		t.Errorf("the cause is %q", got)
	}
}
