package syncer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/fs/synced"
	"dfs/fs/synced/folder"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/fspath"
)

const (
	statusTimeout       = 20 * time.Second
	retryDelayMin       = 250 * time.Millisecond
	offlinePollInterval = 4 * time.Second
	pollInterval        = time.Minute // between two scans where there are no events
)

// daemonClient talks to the peer whose mount has a folder. That peer may stop and start at any time.
type daemonClient struct {
	driveDir string

	mu     sync.Mutex
	client *admin.Client
}

var _ folder.DaemonClient = (*daemonClient)(nil)

// Options returns the options for the folder's pair.
func (f FolderConfig) Options() synced.Options {
	return synced.Options{
		ID:     f.ID,
		Ignore: f.Ignore,
		Local:  folder.Local(f.Local),
		Drive:  folder.Drive(f.Drive, &daemonClient{driveDir: f.Drive}),
		Paths:  []string{f.Local, f.Drive},
	}
}

// CheckDaemon fails unless the peer serves, and its version works with this program.
func (f FolderConfig) CheckDaemon(ctx context.Context) error {
	d := daemonClient{driveDir: f.Drive}
	_, err := d.Era(ctx)
	return err
}

// locate returns the client, and the folder's path within the drive.
func (d *daemonClient) locate() (*admin.Client, string, error) {
	mounts, err := mounttab.Mounts()
	if err != nil {
		return nil, "", err
	}
	m, below, ok := mounttab.Containing(mounts, d.driveDir)
	if !ok {
		return nil, "", cli.Hint(errors.New("the drive is not mounted"), "start the peer; dfsctl status says how")
	}

	inside, err := m.Locate(below)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.client == nil || d.client.Data() != m.Data {
		d.client = admin.NewClient(m.Data)
	}
	return d.client, inside, err
}

func (d *daemonClient) Era(ctx context.Context) (string, error) {
	client, _, err := d.locate()
	if err != nil {
		return "", err
	}

	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	st, err := client.Status(ctx)
	switch {
	case err != nil:
		return "", cli.Hint(errors.New(fault.Text(err)), "dfsctl status")
	case !st.Self.Ready:
		return "", cli.Hint(fmt.Errorf("the drive does not serve: %s", st.Self.Reason), "%s",
			cmp.Or(st.Self.Next, "go on working; changes travel when the drive is back"))
	}

	if err := peerconf.CheckVersion(ctx, client.Data()); err != nil {
		return "", err
	}
	return synced.Era(st.Cluster.ID, st.Cluster.Epoch, st.Cluster.Losses), nil
}

func (d *daemonClient) Writers(ctx context.Context, paths []string) []error {
	answers, err := d.queryWriters(ctx, paths)
	if err != nil { // not wrapped, because a missing socket is no missing file
		err = errors.New("cannot ask for writers: " + fault.Text(err))
		return slices.Repeat([]error{err}, len(paths))
	}
	errs := make([]error, len(paths))
	for i := range errs {
		errs[i] = writerError(answers[i])
	}
	return errs
}

func (d *daemonClient) Versions(ctx context.Context, paths []string) (versions []uint64) {
	answers, _ := d.queryWriters(ctx, paths) // files without a version are hashed
	for _, a := range answers {
		versions = append(versions, a.Written)
	}
	return versions
}

func (d *daemonClient) CloneSource(ctx context.Context, file, draft string) synced.ContentID {
	client, rootPath, err := d.locate()
	if err != nil {
		return synced.ContentID{}
	}
	source, err := client.CloneSource(ctx, d.pathInDrive(rootPath, file), d.pathInDrive(rootPath, draft))
	if err != nil || source.Written == 0 {
		return synced.ContentID{}
	}
	era, err := d.Era(ctx)
	if err != nil {
		return synced.ContentID{}
	}
	return synced.ContentID{Era: era, Ino: source.Ino, Version: source.Written}
}

// SharedFolders is synced.Tree.SharedFolders for the drive's side, which need not exist.
func (f FolderConfig) SharedFolders(ctx context.Context) ([]string, error) {
	return (&daemonClient{driveDir: f.Drive}).SharedFolders(ctx)
}

func (d *daemonClient) SharedFolders(ctx context.Context) (dirs []string, err error) {
	client, rootPath, err := d.locate()
	if err != nil {
		return nil, err
	}
	list, err := client.SharedFolders(ctx)
	if err != nil { // not wrapped, as in Writers
		return nil, errors.New("cannot ask for shared folders: " + fault.Text(err))
	}

	rootPath = path.Join("/", rootPath)
	for _, f := range list.Folders {
		if dir := string(f.Path); fspath.IsWithin(rootPath, dir) {
			dirs = append(dirs, ".")
		} else if fspath.IsWithin(dir, rootPath) {
			dirs = append(dirs, strings.TrimPrefix(dir[len(rootPath):], "/"))
		}
	}
	return dirs, nil
}

func (d *daemonClient) queryWriters(ctx context.Context, paths []string) ([]admin.Writing, error) {
	client, rootPath, err := d.locate()
	if err != nil {
		return nil, err
	}
	drivePaths := make([]string, len(paths))
	for i, p := range paths {
		drivePaths[i] = d.pathInDrive(rootPath, p)
	}
	return client.Writers(ctx, drivePaths)
}

func (d *daemonClient) pathInDrive(rootPath, absolute string) string {
	return path.Join(rootPath, strings.TrimPrefix(absolute, d.driveDir))
}

func writerError(w admin.Writing) error {
	switch w.State {
	case admin.WriterNone:
		if w.Lost {
			return synced.ErrLost
		}
		return nil
	case admin.WriterOpen:
		return synced.ErrWriter
	case admin.WriterAbsent:
		return fs.ErrNotExist
	case admin.WriterDenied:
		return fs.ErrPermission
	case admin.WriterUnknown:
		return cli.Hint(fmt.Errorf("%w: %s", synced.ErrMaybeWriter, w.Reason),
			"it is synced when that machine is back, or has been offline for ten minutes")
	}
	return errors.New(w.Reason)
}

// pathChangeListener is told which paths to check. Paths are relative to the folder.
type pathChangeListener interface {
	pathChanged(path string)   // with all below it
	rightsChanged(path string) // of a directory, or its other attributes
}

// followEvents passes the drive's events on until ctx ends. It reports the whole folder whenever events begin or end.
func (d *daemonClient) followEvents(ctx context.Context, listener pathChangeListener) {
	for delay := retryDelayMin; ; delay = min(2*delay, pollInterval) {
		began := time.Now()
		d.watchUntilError(ctx, listener)
		listener.pathChanged(".") // that round finds and reports the cause
		if d.awaitDrive(ctx) || time.Since(began) > pollInterval {
			delay = retryDelayMin
		}
		if !clock.Sleep(ctx, delay) {
			return
		}
	}
}

// awaitDrive returns when the drive serves or ctx ends.
func (d *daemonClient) awaitDrive(ctx context.Context) (wasOffline bool) {
	for delay := retryDelayMin; ; delay = min(2*delay, offlinePollInterval) {
		if _, err := d.Era(ctx); err == nil || !clock.Sleep(ctx, delay) {
			return delay > retryDelayMin
		}
	}
}

// watchUntilError returns at the first error.
func (d *daemonClient) watchUntilError(ctx context.Context, listener pathChangeListener) {
	if _, err := d.Era(ctx); err != nil {
		return
	}
	client, rootPath, err := d.locate()
	if err != nil {
		return
	}

	var losses uint64
	for req := (admin.WatchAsk{Path: admin.Path(rootPath)}); ; {
		doc, err := client.Watch(ctx, req)
		if err != nil {
			return
		}

		// At the start, and after missed events or a loss, single paths do not tell what has changed.
		if doc.Missed || !req.Again || doc.Losses != losses {
			listener.pathChanged(".")
		}
		losses = doc.Losses
		for _, e := range doc.Events {
			forwardEvent(e, string(doc.Path), listener)
		}
		req = admin.WatchAsk{Path: doc.Path, From: doc.Next, Wait: time.Minute, Again: true, Passive: true}
	}
}

func forwardEvent(e admin.FileEvent, rootPath string, listener pathChangeListener) {
	report := listener.pathChanged
	if e.Event == "change" && e.Type == "directory" {
		report = listener.rightsChanged
	}
	for _, name := range []string{cmp.Or(string(e.Name), e.Path), cmp.Or(string(e.FromName), e.From)} {
		switch {
		case name == "":
		case fspath.IsWithin(rootPath, name):
			report(".")
		case fspath.IsWithin(name, rootPath):
			report(strings.TrimPrefix(name[len(rootPath):], "/"))
		}
	}
}
