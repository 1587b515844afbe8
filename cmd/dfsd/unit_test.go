package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"dfs/cmd/dfsd/upsocket"
)

// systemd applies TimeoutStartSec to ExecReload, too.
func TestSystemdWaitsForTheLongestReload(t *testing.T) {
	_, rest, _ := strings.Cut(unitText, "\nTimeoutStartSec=")
	var seconds int
	if _, err := fmt.Sscan(rest, &seconds); err != nil || time.Duration(seconds)*time.Second <= upsocket.ReloadTimeout {
		t.Errorf("systemd waits for %d s (%v), but a reload may take %v", seconds, err, upsocket.ReloadTimeout)
	}
}
