package hook

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"dfs/blockstore/disk"
	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/net/clock"
	"dfs/net/fault"
)

// This file tells the hook that its peer has ended, or cannot start.

// Findings of probeDisk. Each begins a sentence.
const (
	diskDead = "the disk of its data directory has failed, and "
	diskHung = "the disk of its data directory does not answer, and "
)

const diskProbeTimeout = 10 * time.Second // a disk that takes longer counts as hung

// probeDisk returns diskDead, diskHung or "".
func probeDisk(dataDir string) string {
	dead := make(chan bool, 1)
	go func() { dead <- peerdir.DiskIsDead(dataDir) }() // owned by the process, because the disk may hang
	select {
	case isDead := <-dead:
		if isDead {
			return diskDead
		}
		return ""
	case <-time.After(diskProbeTimeout):
		return diskHung
	}
}

// NotifyEnded tells the hook that the peer has ended by itself.
func (n *AlertNotifier) NotifyEnded(ctx context.Context, code int, served bool) {
	if n.target != "" {
		n.notifyEnd(ctx, probeDisk(n.dataDir), fmt.Sprintf("it has ended with exit code %d", code), served)
	}
}

// notifyEnd calls the hook. A service manager repeats a failed start every few seconds, so a peer that has not served
// is reported only once in crashResetAfter. A failed call does not count, because the network may be down during a
// boot.
func (n *AlertNotifier) notifyEnd(ctx context.Context, diskTrouble, text string, served bool) {
	marker := n.endMarkerPath(diskTrouble)
	if info, err := os.Stat(marker); !served && err == nil && time.Since(info.ModTime()).Abs() < crashResetAfter {
		return
	}
	if n.notifyFailure(ctx, diskTrouble+text) && marker != "" && makeMarkerDir(filepath.Dir(marker)) == nil {
		os.WriteFile(marker, nil, 0o600) // otherwise the next start is reported too
	}
}

// makeMarkerDir creates the directory of a marker file. That of root is also the way of all users to the machine's
// socket.
func makeMarkerDir(dir string) error {
	if dir == filepath.Dir(admin.MachineSocket) {
		return disk.MkdirAllPublic(dir)
	}
	return os.MkdirAll(dir, 0o755)
}

// endMarkerPath returns the file whose mtime says when the hook last heard of such an end, or "". It lies outside the
// data directory, whose disk may be dead or full.
func (n *AlertNotifier) endMarkerPath(diskTrouble string) string {
	sum := sha256.Sum256([]byte(diskTrouble + n.dataDir))
	name := fmt.Sprintf("%x.failed", sum[:8])
	if dir := os.Getenv("XDG_RUNTIME_DIR"); dir != "" {
		return filepath.Join(dir, "dfs", name)
	}
	if os.Geteuid() == 0 {
		return filepath.Join(filepath.Dir(admin.MachineSocket), name)
	}
	if dir, err := os.UserCacheDir(); err == nil && diskTrouble != diskHung { // it may be on the same disk
		return filepath.Join(dir, "dfs", name)
	}
	return ""
}

// WatchStart tells the hook of a start that hangs or fails before the supervisor runs. The first call of end gives the
// result of the start.
func WatchStart(c *cobra.Command, dataDir string) (end func(error)) {
	notify := func(ctx context.Context, trouble, text string) {
		cfg := peerconf.HookSettings(dataDir, trouble != diskHung, c.Flags(), os.LookupEnv)
		New(cfg, cli.NewLog(slog.LevelWarn)).notifyEnd(ctx, trouble, text, false)
	}

	ctx, cancel := context.WithCancel(c.Context())
	var watcher sync.WaitGroup
	watcher.Go(func() {
		if clock.Sleep(ctx, silentAfter) && probeDisk(dataDir) == diskHung { // otherwise it waits for a passphrase
			notify(ctx, diskHung, "it cannot start")
		}
	})

	return func(err error) {
		alreadyEnded := ctx.Err() != nil
		cancel()
		watcher.Wait()
		if alreadyEnded || err == nil {
			return
		}

		diskTrouble := probeDisk(dataDir)
		if diskTrouble == "" &&
			(c.Name() == "join" || term.IsTerminal(int(os.Stderr.Fd())) || peerdir.IsRunning(dataDir)) {
			return // a person reads the error
		}
		notify(c.Context(), diskTrouble, "it cannot start: "+admin.Printable(fault.WithoutAdvice(err).Error()))
	}
}
