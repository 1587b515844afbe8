package backup

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

// fullRetryMax is how long restic may try to write to a full repository. Since 0.17 it would go on for a quarter of an
// hour. Older versions give up sooner by themselves, and so leave no partial files. But 0.14 can hang without a message
// if a local disk refuses only the last packs of a run. stallMax then ends it.
const fullRetryMax = 90 * time.Second

// diskFullPattern matches the ways in which storage says that it has no room. OpenSSH only says that a write has
// failed.
var diskFullPattern = regexp.MustCompile(`(?i)no space left on device|quota exceeded|not enough space on the disk|` +
	`insufficient storage|\b(Write|Close)\b[^"]*"Failure" \(SSH_FX_FAILURE\)`)

// diskFullWatchdog ends a restic whose repository keeps refusing writes. Only one goroutine at a time may use it.
type diskFullWatchdog struct {
	timeout time.Duration
	kill    func()

	timer           *time.Timer
	diskFullMessage string // the message that has started the timer; "": writes succeed
}

// observe takes a message of restic.
func (w *diskFullWatchdog) observe(text string) {
	switch {
	case !strings.HasPrefix(text, "Save("):
	case strings.Contains(text, "operation successful"):
		w.stop()
		w.diskFullMessage = ""
	case w.diskFullMessage == "" && diskFullPattern.MatchString(text):
		w.diskFullMessage = text
		w.timer = time.AfterFunc(w.timeout, w.kill)
	}
}

// stop reports whether the watchdog has ended restic.
func (w *diskFullWatchdog) stop() bool { return w.diskFullMessage != "" && !w.timer.Stop() }

// cleanUpFullDisk frees the space of a run that did not fit, which would otherwise fail all later runs too. It returns
// the run's error with the outcome. The command is in the text, because `dfsctl backup list` shows only that.
func (r *backupRun) cleanUpFullDisk(ctx context.Context, diskFullErr error) error {
	r.Note("the disk of the repository is full; trying to free the space of this run")
	outcome := "The space of this run is free again"
	if err := r.pruneLeftovers(ctx); err != nil {
		outcome = "The data of this run stays (" + fault.Text(err) + "). To free it, if restic check passes: " +
			"restic -r " + cli.ShellQuote(string(r.Repository)) + " prune --max-repack-size 0"
	}
	return withCause(causeFull, cli.Hint(fmt.Errorf("%w. %s", fault.WithoutAdvice(diskFullErr), outcome),
		"leave large files out with --exclude, or free up space there; restic forget --prune removes old backups"))
}

// pruneLeftovers deletes the packs that no snapshot uses. It repacks nothing, because that needs room.
func (r *backupRun) pruneLeftovers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var snapshots []resticSnapshot
	if err := r.restic.readJSON(ctx, &snapshots, "snapshots"); err != nil {
		return err
	}
	r.restic.readSources(ctx, snapshots, r.result.ID)
	if slices.ContainsFunc(snapshots, func(s resticSnapshot) bool {
		return s.backupID() != r.result.ID && s.source != r.source()
	}) {
		return fault.New("prune", fault.Refused, "the repository also has other backups")
	}
	if err := r.restic.check(ctx); err != nil {
		return err
	}
	_, err := r.restic.callLocking(ctx, nil, nil, "prune", "--max-repack-size=0")
	return err
}
