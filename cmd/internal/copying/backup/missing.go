package backup

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"dfs/cluster/admin"
	"dfs/fs/meta"
)

// filesNeedingRestore is the part of a run that a directory lacks, has in another version, or cannot read.
type filesNeedingRestore struct {
	fileTotals
	paths    []string // as restic lists them; a folder stands for all that it contains
	examples []string // the first files
}

// unreadableDriveFiles has the unreadable files of a directory, by their paths in it and by their inode numbers.
type unreadableDriveFiles struct {
	paths        map[string]bool
	inodes       map[uint64]bool // a check names only one path of each file
	hasLiveFiles bool            // some of the files are outside of snapshots
	anyDamaged   bool            // there are such files, if only in the trash
}

// findDamage asks the peers' indexes, and so reads no file.
func findDamage(ctx context.Context, c *admin.Client, dir string) (unreadableDriveFiles, error) {
	damage := unreadableDriveFiles{paths: map[string]bool{}, inodes: map[uint64]bool{}}
	err := c.FsckParts(ctx, dir, true, func(part admin.FsckPart) error {
		for _, f := range part.Damaged {
			damage.anyDamaged = true
			if f.Name != nil {
				f.Path = string(f.Name)
			}
			if !f.InTrash {
				damage.paths[toListedPath(path.Join("/", strings.TrimPrefix(f.Path, dir)))] = true
				damage.inodes[f.Ino] = true
				damage.hasLiveFiles = damage.hasLiveFiles || !strings.Contains(f.Path+"/", "/"+meta.SnapshotsName+"/")
			}
		}
		return nil
	})
	return damage, err
}

// backupToDriveDiff walks a directory along the listing of a run, in which each folder precedes its contents.
type backupToDriveDiff struct {
	filesNeedingRestore
	damage      unreadableDriveFiles
	folderStack []backupDiffFolder // from the top to the parent of the last entry
}

// backupDiffFolder is a folder that both the run and the directory have.
type backupDiffFolder struct {
	backupPath string            // its path in the run, with a final slash
	mountPath  string            // its path in the mount
	names      map[string]string // those not yet compared, by their listed form
}

// findMissing compares a run with the directory at top.
func (r *resticRunner) findMissing(
	ctx context.Context, id, top string, damage unreadableDriveFiles,
) (*filesNeedingRestore, error) {
	c := backupToDriveDiff{damage: damage}
	visitErr := c.enterFolder("/", top)
	err := r.list(ctx, func(e resticEntry) {
		if visitErr == nil {
			visitErr = c.visit(e)
		}
	}, id)
	return &c.filesNeedingRestore, errors.Join(visitErr, err)
}

func (d *backupToDriveDiff) enterFolder(backupPath, mountPath string) error {
	entries, err := os.ReadDir(mountPath)
	names := make(map[string]string, len(entries))
	for _, e := range entries {
		names[toListedPath(e.Name())] = e.Name()
	}
	d.folderStack = append(d.folderStack, backupDiffFolder{backupPath, mountPath, names})
	return ignoreAbsent(err)
}

func (d *backupToDriveDiff) visit(entry resticEntry) error {
	for len(d.folderStack) > 1 && !strings.HasPrefix(entry.Path, d.folderStack[len(d.folderStack)-1].backupPath) {
		d.folderStack = d.folderStack[:len(d.folderStack)-1]
	}

	folder := d.folderStack[len(d.folderStack)-1]
	parent, listed := path.Split(entry.Path)
	if parent != folder.backupPath { // a folder above it is missing
		d.count(entry)
		return nil
	}

	if name, found := folder.names[listed]; found {
		delete(folder.names, listed)
		at := filepath.Join(folder.mountPath, name)
		switch info, err := os.Lstat(at); {
		case ignoreAbsent(err) != nil:
			return err
		case err == nil && info.IsDir() && entry.Type == "dir":
			return d.enterFolder(entry.Path+"/", at)
		case err == nil && entry.sameAs(info) && !d.damage.paths[entry.Path] && !d.damage.inodes[linkedInode(info)]:
			return nil
		}
	}

	d.paths = append(d.paths, entry.Path)
	d.count(entry)
	return nil
}

func (d *backupToDriveDiff) count(e resticEntry) {
	if e.Type == "dir" || e.Type == "socket" { // restic restores no socket
		return
	}
	d.Files++
	d.Bytes += e.Size
	if len(d.examples) < namesMax {
		d.examples = append(d.examples, e.Path)
	}
}

// sameAs reports whether a file is the saved one. Some programs keep size and mtime, so a later ctime counts too.
func (e resticEntry) sameAs(info fs.FileInfo) bool {
	return e.Mode.Type() == info.Mode().Type() && (e.Type != "file" || e.Size == info.Size()) &&
		e.Mtime.Equal(info.ModTime()) && (!hasOwners || !e.Ctime.After(changeTime(info)))
}

// ignoreAbsent drops the errors of files that are gone, or closed to this user. These count as missing.
func ignoreAbsent(err error) error {
	if isNoDirectory(err) || errors.Is(err, fs.ErrPermission) {
		return nil
	}
	return err
}
