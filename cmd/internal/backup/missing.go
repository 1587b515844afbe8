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

// missingFiles is the part of a run that a directory lacks, has in another version, or cannot read.
type missingFiles struct {
	runSize
	paths    []string // as restic lists them; a folder stands for all that it contains
	examples []string // the first files
}

// damagedFiles has the unreadable files of a directory, by their paths in it and by their inode numbers.
type damagedFiles struct {
	paths  map[string]bool
	inodes map[uint64]bool // a check names only one path of each file
	live   bool            // some of the files are outside of snapshots
	found  bool            // there are such files, if only in the trash
}

// findDamage asks the peers' indexes, and so reads no file.
func findDamage(ctx context.Context, c *admin.Client, dir string) (damagedFiles, error) {
	damage := damagedFiles{paths: map[string]bool{}, inodes: map[uint64]bool{}}
	err := c.FsckParts(ctx, dir, true, func(part admin.FsckPart) error {
		for _, f := range part.Damaged {
			damage.found = true
			if f.Name != nil {
				f.Path = string(f.Name)
			}
			if !f.InTrash {
				damage.paths[asListed(path.Join("/", strings.TrimPrefix(f.Path, dir)))] = true
				damage.inodes[f.Ino] = true
				damage.live = damage.live || !strings.Contains(f.Path+"/", "/"+meta.SnapshotsName+"/")
			}
		}
		return nil
	})
	return damage, err
}

// dirComparison walks a directory along the listing of a run, in which each folder precedes its contents.
type dirComparison struct {
	missingFiles
	damage damagedFiles
	open   []comparedFolder // from the top to the parent of the last entry
}

// comparedFolder is a folder that both the run and the directory have.
type comparedFolder struct {
	listed    string            // its path in the run, with a final slash
	mountPath string            // its path in the mount
	names     map[string]string // those not yet compared, by their listed form
}

// findMissing compares a run with the directory at top.
func (r *resticRunner) findMissing(ctx context.Context, id, top string, damage damagedFiles) (*missingFiles, error) {
	c := dirComparison{damage: damage}
	visitErr := c.enter("/", top)
	err := r.list(ctx, func(e resticEntry) {
		if visitErr == nil {
			visitErr = c.visit(e)
		}
	}, id)
	return &c.missingFiles, errors.Join(visitErr, err)
}

func (c *dirComparison) enter(listed, at string) error {
	entries, err := os.ReadDir(at)
	names := make(map[string]string, len(entries))
	for _, e := range entries {
		names[asListed(e.Name())] = e.Name()
	}
	c.open = append(c.open, comparedFolder{listed, at, names})
	return ignoreAbsent(err)
}

func (c *dirComparison) visit(entry resticEntry) error {
	for len(c.open) > 1 && !strings.HasPrefix(entry.Path, c.open[len(c.open)-1].listed) {
		c.open = c.open[:len(c.open)-1]
	}

	folder := c.open[len(c.open)-1]
	parent, listed := path.Split(entry.Path)
	if parent != folder.listed { // a folder above it is missing
		c.count(entry)
		return nil
	}

	if name, found := folder.names[listed]; found {
		delete(folder.names, listed)
		at := filepath.Join(folder.mountPath, name)
		switch info, err := os.Lstat(at); {
		case ignoreAbsent(err) != nil:
			return err
		case err == nil && info.IsDir() && entry.Type == "dir":
			return c.enter(entry.Path+"/", at)
		case err == nil && entry.sameAs(info) && !c.damage.paths[entry.Path] && !c.damage.inodes[linkedInode(info)]:
			return nil
		}
	}

	c.paths = append(c.paths, entry.Path)
	c.count(entry)
	return nil
}

func (c *dirComparison) count(e resticEntry) {
	if e.Type == "dir" || e.Type == "socket" { // restic restores no socket
		return
	}
	c.Files++
	c.Bytes += e.Size
	if len(c.examples) < namesMax {
		c.examples = append(c.examples, e.Path)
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
