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
	name, path   string
	machine      *Machine
	ownDocuments documents // the model of her directory

	id       string
	pair     *synced.FolderPair
	mount    Mount    // of the latest call of the pair
	boot     int64    // of the machine, when the pair started
	epoch    string   // of the drive, when the sides were united
	unsynced sync.Map // the synced sizes of local files that have further bytes, by inode
	clones   atomic.Int64
}

func (s *scenario) addSyncedFolder(name string, m *Machine) {
	f := &syncedFolder{
		scenario:     s,
		name:         name,
		path:         filepath.Join(s.dir, name),
		machine:      m,
		ownDocuments: documents{},
		id:           synced.NewID(),
	}
	s.Must(os.Mkdir(f.path, 0o755))
	f.restart()
	s.Must(f.unite())
	s.syncedFolders.folders = append(s.syncedFolders.folders, f)
}

func (f *syncedFolder) localPath(name string) string { return filepath.Join(f.path, name) }

// restart begins a new process after a power cut.
func (f *syncedFolder) restart() {
	f.Logf("%s's sync starts on %s", f.name, f.machine)
	f.loseUnsynced()
	pair, err := synced.New(synced.Options{ID: f.id, Local: f.openLocal, Drive: f.openDrive, Now: f.machine.Now})
	f.Must(err)
	f.pair = pair
	f.boot = f.machine.boots.Load()
}

// callPair calls a method of the pair.
func (f *syncedFolder) callPair(method func(*synced.FolderPair, context.Context) error) error {
	return f.machine.Use(func(d Mount) error {
		f.mount = d
		if f.boot != f.machine.boots.Load() {
			f.restart()
		}
		return method(f.pair, d.ctx)
	})
}

func (f *syncedFolder) unite() error {
	status, err := f.machine.Status()
	if err = cmp.Or(err, f.callPair((*synced.FolderPair).Unite)); err == nil {
		f.epoch = status.Cluster.Epoch
	}
	return err
}

// syncRound scans everything. It fails unless the pair calls itself equal.
func (f *syncedFolder) syncRound() error {
	f.pair.Hint(".")
	err := f.callPair((*synced.FolderPair).Round)
	r := f.pair.Report()
	f.Logf("    %s: %s's round: %v, %+v", f.machine, f.name, err, r)
	if err == nil && r.State != synced.Equal {
		return errors.New(f.name + "'s folder is " + string(r.State))
	}
	return err
}

func (f *syncedFolder) keepSyncing(ctx context.Context, rng randomSource) {
	for start := time.Now(); clock.Sleep(ctx, rng.upTo(time.Second+time.Since(start)/8)); {
		_ = f.syncRound() // the checker demands that it succeeds in the end
	}
}

// keepEditing goes on without the drive. No fake time passes in an edit, so the pair's calls come before or after it.
func (f *syncedFolder) keepEditing(ctx context.Context, rng randomSource) {
	for start := time.Now(); clock.Sleep(ctx, rng.upTo(time.Second+time.Since(start)/4)); {
		f.edit(rng)
	}
}

func (rng randomSource) documentPath(dir string) string {
	return path.Join(dir, pick(rng, "a", "b", "c.txt", "old/a", "old/b"))
}

// edit changes a document, and syncs the change.
func (f *syncedFolder) edit(rng randomSource) {
	dir := f.name
	model := f.ownDocuments
	if rng.oneIn(2) {
		dir = "both"
		model = documents{}
	}

	name, other := rng.documentPath(dir), rng.documentPath(dir)
	old, err := os.ReadFile(f.localPath(name))
	f.Must(ignoreErr(err, fs.ErrNotExist))

	switch exists := err == nil; {
	case exists && rng.oneIn(5):
		f.Logf("    %s removes %s", f.name, name)
		f.Must(os.Remove(f.localPath(name)))
		_ = os.Remove(f.localPath(dir + "/old")) // if it is empty
		delete(model, name)
	case exists && rng.oneIn(3) && inodeOf(f.localPath(other)) == 0:
		f.Logf("    %s renames %s to %s", f.name, name, other)
		f.Must(cmp.Or(os.MkdirAll(path.Dir(f.localPath(other)), 0o755),
			os.Rename(f.localPath(name), f.localPath(other))))
		model[other] = model[name]
		delete(model, name)
		return
	default:
		model[name] = f.newLine(rng)
		if path.Base(name) == "c.txt" {
			model[name] = f.newLongLine(rng)
		}
		f.save(name, pick(rng, name, name+".new"), model[name])
	}

	for line := range strings.Lines(string(old)) {
		f.syncedFolders.wantedLines.Store(line, false)
	}
}

// save writes to a draft and renames it, or in place if both names are the same.
func (f *syncedFolder) save(name, draft, line string) {
	f.Logf("    %s saves %s in %s", f.name, strings.Fields(line), draft)
	draft = f.localPath(draft)
	now := f.machine.Now()
	f.Must(cmp.Or(os.MkdirAll(path.Dir(draft), 0o755), os.WriteFile(draft, []byte(line), 0o644),
		os.Chtimes(draft, now, now), os.Rename(draft, f.localPath(name))))
	f.unsynced.Delete(inodeOf(f.localPath(name)))
	f.syncedFolders.wantedLines.Store(line, true)
}

// documents are the texts of files by their paths. A directory has the text "/".
type documents map[string]string

func (d documents) String() (text string) {
	for _, name := range slices.Sorted(maps.Keys(d)) {
		text += "\n\t" + name + ": " + strings.Join(strings.Fields(d[name]), " ")
	}
	return text
}

func (d documents) filesBelow(dir string) documents {
	d = maps.Clone(d)
	maps.DeleteFunc(d, func(name, text string) bool { return text == "/" || !strings.HasPrefix(name, dir+"/") })
	return d
}
