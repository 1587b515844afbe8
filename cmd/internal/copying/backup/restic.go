package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/net/fault"
)

const (
	openTries        = 3
	openTimeout      = 2 * time.Minute
	interruptTimeout = 3 * time.Second // between the interrupt, after which restic removes its lock, and the kill
	stallMax         = 6 * time.Hour   // without progress; restic reports none while a slow link takes its last packs
)

// Exit codes of restic. Before 0.17, all but the first are 1.
const (
	exitIncomplete = 3
	exitMissing    = 10
	exitLocked     = 11
	exitPassword   = 12
)

// incompleteTag marks the snapshots in a repository that lack files.
const incompleteTag = "incomplete"

// missingTexts are the ways in which storage says that a repository's first file does not exist.
var missingTexts = []string{"specified key does not exist", "specified bucket does not exist", "file does not exist",
	"<config/> does not exist", "object doesn't exist", "no such file or directory",
	"specified blob does not exist", "specified container does not exist"}

// resticRunner runs the program of that name on one repository.
type resticRunner struct {
	repository   Repository
	access       admin.BackupAccess
	env          []string // with the secrets: only the same user can read the variables of a process
	note         func(string)
	stallMax     time.Duration
	fullRetryMax time.Duration
	excludeArgs  []string // flags for backUp

	input     []byte    // for standard input
	rawStdout io.Writer // gets standard output, unless it is nil

	processMonitor func(context.Context, *os.Process) // runs until the process ends, and may pause it; may be nil
}

// FindProgram returns the path of restic. It prefers the one that a schedule has stored, because a service may have
// another PATH than the user had.
func FindProgram(stored string) (string, error) {
	path, err := exec.LookPath(cmp.Or(stored, "restic"))
	if err != nil && stored != "" {
		return FindProgram("")
	}
	if err != nil {
		return "", withCause(causeProgram, cli.Hint(fault.New("backup", fault.NotExist, "restic is not installed"),
			"install the package restic, for example with: sudo apt-get install restic"))
	}
	return path, nil
}

// newRestic returns a restic whose cache is in the given directory, unless the user has chosen one. A service may have
// no home directory. scheduled says that the run belongs to a schedule, or sets one.
func newRestic(
	repository Repository, access admin.BackupAccess, cache string, scheduled bool, note func(string),
) (_ *resticRunner, err error) {
	access.Program, err = FindProgram(access.Program)
	if err != nil {
		return nil, err
	}
	env := slices.Concat([]string{"RESTIC_CACHE_DIR=" + cache}, resticEnv(access.Env, os.Environ(), scheduled),
		[]string{"RESTIC_REPOSITORY=" + repository.withLogin(access.Env), "RESTIC_PASSWORD=" + string(access.Password),
			"RESTIC_PROGRESS_FPS=2"})
	return &resticRunner{
		repository:   repository,
		access:       access,
		env:          env,
		note:         note,
		stallMax:     stallMax,
		fullRetryMax: fullRetryMax,
	}, nil
}

// open checks that the repository exists, and that the secrets are right. It does not wait for all retries, because
// newer versions also repeat requests after a missing bucket or a wrong key.
func (r *resticRunner) open(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	var retries []string
	variant := *r
	variant.note = func(retry string) {
		if retries = append(retries, retry); len(retries) == openTries {
			cancel()
		}
	}
	out, err := variant.call(ctx, nil, nil, "cat", "config", "--no-lock")
	if err != nil && len(retries) >= openTries {
		_, answer, _ := strings.Cut(retries[openTries-1], retryText)
		_, answer, _ = strings.Cut(answer, ": ")
		return r.explainExit(1, "unable to open config file: "+answer, out)
	}
	return err
}

func (r *resticRunner) create(ctx context.Context) error {
	_, err := r.call(ctx, nil, nil, "init")
	return err
}

var errStalled = withCause(causeStalled,
	cli.Hint(fault.New("restic", fault.Timeout, "it has made no progress for hours"),
		"check the disk or the network of the repository"))

// backUp copies the content of a directory. restic compares it with the last snapshot of the same host and path. The
// summary may name a snapshot also after an error.
func (r *resticRunner) backUp(
	ctx context.Context, dir *os.File, host string, progress func(admin.BackupProgress),
) (resticSummary, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(r.stallMax, func() { cancel(errStalled) })
	defer stall.Stop()

	var last admin.BackupProgress
	watch := func(p admin.BackupProgress) {
		progress(p)

		// The estimate changes even while nothing moves, so it does not count as progress.
		p.SecondsLeft = 0
		if p != last {
			last = p
			stall.Reset(r.stallMax)
		}
	}

	backUp := func(target string) (*resticOutput, error) {
		args := []string{"backup", "--json", "--host=" + host, "--tag=dfs", target}
		return r.callLocking(ctx, dir, watch, append(args, r.excludeArgs...)...)
	}

	out, err := backUp(".")
	if err != nil && out.unreadCount == 0 && strings.Contains(out.stderrTail(), "snapshot is empty") {
		out, err = backUp(filepath.Join("..", filepath.Base(dir.Name()))) // the directory itself
		out.summary.empty = true
	}

	if err != nil && context.Cause(ctx) == errStalled {
		err = errStalled
	}
	if err == nil && out.summary.Snapshot == "" {
		err = withCause(causeOther, fault.New("restic", fault.Other, "it has ended without naming its snapshot"))
	}
	return out.summary, err
}

// markIncomplete tags a snapshot, so that people do not take it for a good one when they restore.
func (r *resticRunner) markIncomplete(ctx context.Context, snapshot string) {
	if snapshot == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), openTimeout)
	defer cancel()
	if _, err := r.callLocking(ctx, nil, nil, "tag", "--add="+incompleteTag, "--", snapshot); err != nil {
		r.note("the incomplete snapshot " + admin.Printable(snapshot) +
			" is in the repository, and could not be tagged")
	}
}

// callLocking is call for a command that locks the repository. A killed restic leaves its lock. unlock removes only
// locks whose process is dead, or has not renewed them for half an hour.
func (r *resticRunner) callLocking(
	ctx context.Context, dir *os.File, progress func(admin.BackupProgress), args ...string,
) (*resticOutput, error) {
	out, err := r.call(ctx, dir, progress, args...)
	if causeOf(err) == causeLocked {
		if _, err := r.call(ctx, nil, nil, "unlock"); err == nil {
			return r.call(ctx, dir, progress, args...)
		}
	}
	return out, err
}

// certificateFlags repeats the variables that restic ignores before 0.16.
func (r *resticRunner) certificateFlags() (flags []string) {
	if files := envValue(r.env, "RESTIC_CACERT"); files != "" {
		flags = append(flags, "--cacert="+files)
	}
	if file := envValue(r.env, "RESTIC_TLS_CLIENT_CERT"); file != "" {
		flags = append(flags, "--tls-client-cert="+file)
	}
	return flags
}

// call runs restic, in dir if that is not nil.
func (r *resticRunner) call(
	ctx context.Context, dir *os.File, progress func(admin.BackupProgress), args ...string,
) (*resticOutput, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	out := &resticOutput{
		progress:     progress,
		note:         r.note,
		redactor:     newSecretRedactor(r.env),
		fullWatchdog: diskFullWatchdog{timeout: r.fullRetryMax, kill: cancel},
	}
	stdout := &lineWriter{onLine: out.readMessage}
	stderr := &lineWriter{onLine: out.readError}

	cmd := exec.CommandContext(ctx, r.access.Program, append(r.certificateFlags(), args...)...)
	cmd.Env = slices.Clone(r.env)
	cmd.Stdout = stdout
	cmd.Stderr = stderr
	if r.input != nil {
		cmd.Stdin = bytes.NewReader(r.input)
	}
	if r.rawStdout != nil {
		cmd.Stdout = r.rawStdout
	}
	if dir != nil {
		cmd.Dir = mounttab.PathOfOpen(dir)
		cmd.Env = append(cmd.Env, "PWD="+dir.Name())
	}

	cmd.WaitDelay = interruptTimeout
	cmd.SysProcAttr = endWithParent(r.processMonitor != nil)
	if runtime.GOOS != "windows" {
		cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	}

	runtime.LockOSThread() // the kernel signals restic when the thread that started it ends
	err := r.run(ctx, cmd)
	runtime.UnlockOSThread()

	stdout.flush()
	stderr.flush()
	endedAsFull := out.fullWatchdog.stop()
	var exit *exec.ExitError
	switch {
	case err == nil, errors.Is(err, exec.ErrWaitDelay) && ctx.Err() == nil: // ssh may keep the pipes open
		return out, nil
	case endedAsFull:
		return out, r.explainExit(1, out.fullWatchdog.diskFullMessage, out)
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return out,
			withCause(causeOpen, cli.Hint(fault.New("restic", fault.Timeout, "%s does not answer", r.repository),
				"check the address and the network"))
	case errors.As(err, &exit):
		return out, r.explainExit(exit.ExitCode(), cmp.Or(out.stderrTail(), exit.String()), out)
	}
	return out, withCause(causeProgram, fault.WrapKind("start restic", fault.Other, err))
}

func (r *resticRunner) run(ctx context.Context, cmd *exec.Cmd) error {
	if err := cmd.Start(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var monitor sync.WaitGroup
	defer monitor.Wait()
	defer cancel()
	if r.processMonitor != nil {
		monitor.Go(func() { r.processMonitor(ctx, cmd.Process) })
	}
	return cmd.Wait()
}

// explainExit returns the error for an exit code and the last messages of restic.
func (r *resticRunner) explainExit(code int, stderr string, out *resticOutput) error {
	stderrHas := func(texts ...string) bool {
		return slices.ContainsFunc(texts, func(s string) bool { return strings.Contains(stderr, s) })
	}
	failure := func(cause string, kind fault.Kind, next string) error {
		return withCause(cause, cli.Hint(fault.WrapKind("restic", kind, errors.New(stderr)), "%s", next))
	}

	diskFull := diskFullPattern.MatchString(stderr)
	cache := envValue(r.env, "RESTIC_CACHE_DIR")
	openFailed := stderrHas("unable to open config file", "unable to open repository", "create repository at")
	switch {
	case code == exitIncomplete:
		return withCause(causeIncomplete, cli.Hint(fault.WrapKind("the backup is incomplete", fault.Other,
			errors.New(cmp.Or(out.unreadableText(), stderr))),
			"try again while all peers run, as a user who may read the files; "+
				"replace or remove the damaged ones, which dfsctl fsck finds"))
	case code == exitPassword || stderrHas("wrong password"):
		return withCause(causePassword, cli.Hint(fault.New("backup", fault.Permission, "the password does not open %s",
			r.repository), "give the password with which the repository was created"))
	case code == exitLocked || stderrHas("already locked"):
		return failure(causeLocked, fault.Busy, "wait until the other restic has ended; if none runs, restic unlock")
	case diskFull && stderrHas("restic-temp-pack-", "restic-check-cache-"):
		return failure(causeTempDiskFull, fault.NoSpace,
			"free up space there, or repeat the command with another TMPDIR")
	case diskFull && cache != "" && stderrHas(cache+string(filepath.Separator)):
		return failure(causeTempDiskFull, fault.NoSpace, "free up space there, or choose another RESTIC_CACHE_DIR")
	case diskFull:
		return failure(causeFull, fault.NoSpace, "free up space there; restic forget --prune removes old backups")
	// Old versions also ask whether there is a repository after a refusal or a failure of the network.
	case code == exitMissing || (stderrHas("unable to open config file") && stderrHas(missingTexts...)):
		return r.repository.missingError("")
	case openFailed && strings.HasPrefix(string(r.repository), "sftp:"):
		return failure(causeOpen, fault.Other, "check the address; a schedule needs an SSH key without a passphrase")
	case openFailed:
		return failure(causeOpen, fault.Other, "check the address, the rights, and keys such as AWS_ACCESS_KEY_ID")
	}
	return failure(causeOther, fault.Other, "remove that cause, and try again; restic check tests the repository")
}
