package transfer

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"strconv"

	"dfs/blockstore/disk"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// Each draft has a record of the same name in the data directory, with the inode number of the draft's directory. So
// this peer can remove exactly its own drafts after a crash.
func (s *FileService) recordsDir() string { return s.drive.Data.PartPath("uploads") }

// newDraft records and returns a name for a draft in dir.
func (s *FileService) newDraft(dir meta.Ino) (string, error) {
	name := cluster.UploadPrefix + rand.Text()
	s.activeDrafts.Store(name, true)
	err := disk.MkdirAll(s.recordsDir())
	if err == nil {
		err = disk.Replace(s.recordsDir(), name, strconv.AppendUint(nil, uint64(dir), 10))
	}
	if err != nil {
		s.activeDrafts.Delete(name)
	}
	return name, fault.Wrap("record the upload", err)
}

// endDraft removes a draft unless it was renamed, and then its record. After an error the record stays for a sweep.
func (s *FileService) endDraft(ctx context.Context, files *vfs.FS, dir meta.Ino, name string) {
	defer s.activeDrafts.Delete(name)
	if ctx.Err() != nil {
		return
	}
	err := removeDraft(ctx, files, dir, name)
	if err == nil || errors.Is(err, fault.NotExist) {
		err = os.Remove(filepath.Join(s.recordsDir(), name))
	}
	if err != nil {
		s.drive.Log.Warn("cannot remove an unfinished upload yet", "name", name, "err", err)
	}
}

// removeDraft also empties the draft, so that it takes no room in the trash. It does that only after the removal, which
// proves that no rename with an unknown outcome can publish the draft any more.
func removeDraft(ctx context.Context, files *vfs.FS, dir meta.Ino, name string) error {
	entry, err := files.Lookup(ctx, dir, name, nil)
	if err != nil || entry.Inode.Ino == 0 {
		return err
	}
	if err := files.Unlink(ctx, dir, name); err != nil {
		return err
	}
	if left, err := files.Getattr(ctx, entry.Inode.Ino); err == nil && left.Inode.Nlink == 0 {
		_, _ = files.Setattr(ctx, entry.Inode.Ino, meta.SetAttr{Mask: meta.SetSize, Time: now()}) // it may be gone
	}
	return nil
}

// recordedDrafts returns the names of this peer's drafts.
func (s *FileService) recordedDrafts() (names []string) {
	records, _ := os.ReadDir(s.recordsDir()) // the first put makes the directory
	for _, r := range records {
		if cluster.IsStaged(r.Name()) {
			names = append(names, r.Name())
		}
	}
	return names
}

// sweepDrafts removes the drafts that no request uses.
func (s *FileService) sweepDrafts(ctx context.Context, files *vfs.FS) {
	for _, name := range s.recordedDrafts() {
		text, _ := os.ReadFile(filepath.Join(s.recordsDir(), name)) // its request may just have ended
		dir, err := strconv.ParseUint(string(text), 10, 64)
		if err != nil {
			continue
		}
		if _, used := s.activeDrafts.LoadOrStore(name, true); !used {
			s.endDraft(ctx, files, meta.Ino(dir), name)
		}
	}
}
