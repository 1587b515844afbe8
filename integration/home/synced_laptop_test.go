//go:build linux

package home

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs/synced"
	"dfs/net/clock"
)

// syncedFolder is a local folder with dfsctl sync, and its user. She shares the directory "both", and alone changes the
// one that has her name.
type syncedFolder struct {
	*scenario
	name, path string
	machine    *Machine
	own        documents // the model of her directory

	id       string
	pair     *synced.FolderPair
	mount    Mount    // of the latest call of the pair
	boot     int64    // of the machine, when the pair started
	epoch    string   // of the drive, when the sides were united
	unsynced sync.Map // the synced sizes of local files that have further bytes, by inode
	clones   atomic.Int64
}

func (s *scenario) addSyncedFolder(name string, m *Machine) {
	l := &syncedFolder{
		scenario: s,
		name:     name,
		path:     filepath.Join(s.dir, name),
		machine:  m,
		own:      documents{},
		id:       synced.NewID(),
	}
	s.Must(os.Mkdir(l.path, 0o755))
	l.restart()
	s.Must(l.unite())
	s.syncedFolders.folders = append(s.syncedFolders.folders, l)
}

func (l *syncedFolder) localPath(name string) string { return filepath.Join(l.path, name) }

// restart begins a new process after a power cut.
func (l *syncedFolder) restart() {
	l.Logf("%s's sync starts on %s", l.name, l.machine)
	l.loseUnsynced()
	pair, err := synced.New(synced.Options{ID: l.id, Local: l.openLocal, Drive: l.openDrive, Now: l.machine.Now})
	l.Must(err)
	l.pair = pair
	l.boot = l.machine.boots.Load()
}

// callPair calls a method of the pair.
func (l *syncedFolder) callPair(method func(*synced.FolderPair, context.Context) error) error {
	return l.machine.Use(func(d Mount) error {
		l.mount = d
		if l.boot != l.machine.boots.Load() {
			l.restart()
		}
		return method(l.pair, d.ctx)
	})
}

func (l *syncedFolder) unite() error {
	status, err := l.machine.Status()
	if err = cmp.Or(err, l.callPair((*synced.FolderPair).Unite)); err == nil {
		l.epoch = status.Cluster.Epoch
	}
	return err
}

// syncRound scans everything. It fails unless the pair calls itself equal.
func (l *syncedFolder) syncRound() error {
	l.pair.Hint(".")
	err := l.callPair((*synced.FolderPair).Round)
	r := l.pair.Report()
	l.Logf("    %s: %s's round: %v, %+v", l.machine, l.name, err, r)
	if err == nil && r.State != synced.Equal {
		return errors.New(l.name + "'s folder is " + string(r.State))
	}
	return err
}

func (l *syncedFolder) keepSyncing(ctx context.Context, d randomSource) {
	for began := time.Now(); clock.Sleep(ctx, d.upTo(time.Second+time.Since(began)/8)); {
		_ = l.syncRound() // the checker demands that it succeeds in the end
	}
}

// keepEditing goes on without the drive. No fake time passes in an edit, so the pair's calls come before or after it.
func (l *syncedFolder) keepEditing(ctx context.Context, d randomSource) {
	for began := time.Now(); clock.Sleep(ctx, d.upTo(time.Second+time.Since(began)/4)); {
		l.edit(d)
	}
}

func (d randomSource) documentPath(dir string) string {
	return path.Join(dir, pick(d, "a", "b", "c.txt", "old/a", "old/b"))
}

// edit changes a document, and syncs the change.
func (l *syncedFolder) edit(d randomSource) {
	dir := l.name
	model := l.own
	if d.oneIn(2) {
		dir = "both"
		model = documents{}
	}

	name, other := d.documentPath(dir), d.documentPath(dir)
	old, err := os.ReadFile(l.localPath(name))
	l.Must(ignoreErr(err, fs.ErrNotExist))

	switch exists := err == nil; {
	case exists && d.oneIn(5):
		l.Logf("    %s removes %s", l.name, name)
		l.Must(os.Remove(l.localPath(name)))
		_ = os.Remove(l.localPath(dir + "/old")) // if it is empty
		delete(model, name)
	case exists && d.oneIn(3) && inodeOf(l.localPath(other)) == 0:
		l.Logf("    %s renames %s to %s", l.name, name, other)
		l.Must(cmp.Or(os.MkdirAll(path.Dir(l.localPath(other)), 0o755),
			os.Rename(l.localPath(name), l.localPath(other))))
		model[other] = model[name]
		delete(model, name)
		return
	default:
		model[name] = l.newLine(d)
		if path.Base(name) == "c.txt" {
			model[name] = l.newLongLine(d)
		}
		l.save(name, pick(d, name, name+".new"), model[name])
	}

	for line := range strings.Lines(string(old)) {
		l.syncedFolders.wanted.Store(line, false)
	}
}

// save writes to a draft and renames it, or in place if both names are the same.
func (l *syncedFolder) save(name, draft, line string) {
	l.Logf("    %s saves %s in %s", l.name, strings.Fields(line), draft)
	draft = l.localPath(draft)
	now := l.machine.Now()
	l.Must(cmp.Or(os.MkdirAll(path.Dir(draft), 0o755), os.WriteFile(draft, []byte(line), 0o644),
		os.Chtimes(draft, now, now), os.Rename(draft, l.localPath(name))))
	l.unsynced.Delete(inodeOf(l.localPath(name)))
	l.syncedFolders.wanted.Store(line, true)
}

// documents are the texts of files by their paths. A directory has the text "/".
type documents map[string]string

func (ds documents) String() (text string) {
	for _, name := range slices.Sorted(maps.Keys(ds)) {
		text += "\n\t" + name + ": " + strings.Join(strings.Fields(ds[name]), " ")
	}
	return text
}

func (ds documents) filesBelow(dir string) documents {
	ds = maps.Clone(ds)
	maps.DeleteFunc(ds, func(name, text string) bool { return text == "/" || !strings.HasPrefix(name, dir+"/") })
	return ds
}
