package webdav

import (
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path"
	"strconv"
	"time"

	"dfs/cmd/internal/web/filepage"
	"dfs/net/drafts"
)

// uploadTempFile is a file that is being written. If possible it has no name, so that it vanishes with this process.
type uploadTempFile struct {
	*os.File
	stagedName string // its name, or ""
	cleanup    func() // removes that name
}

// newTempFile creates a temporary file in the folder of name, so that it gets that folder's layout, quota, group and
// ACL.
func (q *request) newTempFile(name string, perm fs.FileMode) (*uploadTempFile, error) {
	dir, err := filepage.Locate(q.root, path.Dir(name))
	if err != nil {
		return nil, asMissingParent(err)
	}
	defer dir.Close()

	draft := &uploadTempFile{}
	draft.File, err = drafts.CreateUnnamed(dir, perm)
	if !errors.Is(err, errors.ErrUnsupported) {
		return draft, err
	}

	draft.stagedName, draft.cleanup, err = q.newStagedName(name)
	if err != nil {
		return nil, err
	}
	draft.File, err = q.root.OpenFile(draft.stagedName, os.O_WRONLY|os.O_CREATE|os.O_EXCL, perm)
	if err != nil {
		draft.cleanup()
	}
	return draft, err
}

// discard closes the draft. It is gone unless it was published.
func (f *uploadTempFile) discard() {
	f.Close() // Sync has reported the errors of a published draft
	if f.cleanup != nil {
		f.cleanup()
	}
}

// publish gives a synced draft its name, and syncs that. Without replace, it fails with fs.ErrExist if the name is
// taken.
func (q *request) publish(draft *uploadTempFile, name string, replace bool) error {
	if draft.stagedName != "" {
		if err := draft.Close(); err != nil { // Windows renames no open files
			return err
		}
		return q.rename(draft.stagedName, name, replace)
	}

	dir, err := q.openDir(path.Dir(name))
	if err != nil {
		return asMissingParent(err)
	}
	defer dir.Close()
	if !replace {
		if err := drafts.Link(draft.File, dir, path.Base(name)); err != nil {
			return err
		}
		return syncOpen(dir)
	}

	draft.stagedName, draft.cleanup, err = q.newStagedName(name)
	if err != nil { // a link cannot replace a name
		return err
	}
	if err := drafts.Link(draft.File, dir, path.Base(draft.stagedName)); err != nil {
		return err
	}
	return q.rename(draft.stagedName, name, true)
}

// checkPut checks all conditions of an upload, and returns the file that it replaces, or nil.
func (q *request) checkPut() (fs.FileInfo, error) {
	info, err := q.statVisible(q.name)
	if err == nil {
		err = q.checkConditions(info)
	}
	if err == nil && info != nil && info.IsDir() {
		err = errIsDir
	}
	if err == nil {
		err = q.checkUnlocked(q.name, info == nil)
	}
	return info, err
}

// requireWholeFile fails unless the body of an upload is the file itself.
func (q *request) requireWholeFile() error {
	h := q.r.Header
	switch encoding := h.Get("Content-Encoding"); {
	case h.Get("Content-Range") != "":
		return badRequest("a part of a file cannot be uploaded") // it would replace the whole file
	case encoding != "" && encoding != "identity":
		return statusError{http.StatusUnsupportedMediaType, "an upload cannot be compressed"}
	}
	return nil
}

// announcedSize returns the sum of the chunks that Finder will send.
func (q *request) announcedSize() (size int64, ok bool) {
	size, err := strconv.ParseInt(q.r.Header.Get("X-Expected-Entity-Length"), 10, 64)
	return size, err == nil
}

// receiveBody writes an upload into a draft. hasClientTime reports whether the client has set the file's time.
func (q *request) receiveBody(d *uploadTempFile, body io.Reader) (hasClientTime bool, err error) {
	want, announced := q.announcedSize()
	if err := drafts.CheckRoom(d.File, max(want, q.r.ContentLength)); err != nil {
		return false, err
	}
	size, err := copyInChunks(d, body)
	if err != nil {
		return false, err
	}
	if announced && size != want {
		return false, badRequest("the upload is not as long as announced")
	}
	return q.applyClientTime(d)
}

// applyClientTime gives a complete draft the client's time, if the request has one.
func (q *request) applyClientTime(d *uploadTempFile) (hasClientTime bool, err error) {
	modified, hasClientTime := parseTime(q.r.Header.Get("X-OC-Mtime")) // of ownCloud, which rclone and phone apps speak
	if hasClientTime {
		err = q.setTime(d, modified)
	}
	return hasClientTime, err
}

func (q *request) put() error {
	if err := q.requireWholeFile(); err != nil {
		return err
	}
	if _, err := q.checkPut(); err != nil { // before the client sends its bytes
		return err
	}

	draft, err := q.newTempFile(q.name, 0o666)
	if err != nil {
		return err
	}
	defer draft.discard()
	hasClientTime, err := q.receiveBody(draft, q.r.Body)
	if err != nil {
		return err
	}

	info, replaced, err := q.commitWithRetry(draft)
	if err != nil {
		return err
	}

	if hasClientTime {
		q.w.Header().Set("X-OC-Mtime", "accepted")
	}
	q.w.Header().Set("ETag", etag(info))
	q.answerCreated(replaced)
	return nil
}

func (q *request) setTime(d *uploadTempFile, t time.Time) error {
	if d.stagedName != "" {
		return q.root.Chtimes(d.stagedName, time.Time{}, t)
	}
	return os.Chtimes(pathOf(d.File), time.Time{}, t)
}

// commitWithRetry is commit, with a second attempt if another program has just created the name.
func (q *request) commitWithRetry(d *uploadTempFile) (info fs.FileInfo, replaced bool, err error) {
	if info, replaced, err = q.commit(d); errors.Is(err, fs.ErrExist) {
		return q.commit(d)
	}
	return info, replaced, err
}

// commit checks the conditions again, and lets a complete upload take the place of the old file.
func (q *request) commit(draft *uploadTempFile) (info fs.FileInfo, replaced bool, err error) {
	release, err := q.lockNames(q.name)
	if err != nil {
		return nil, false, err
	}
	defer release()

	existing, err := q.checkPut()
	if err != nil {
		return nil, false, err
	}

	if replaced = existing != nil; replaced {
		old, oldInfo, err := q.open(q.name, os.O_WRONLY) // a rename alone would also replace a write-protected file
		if err != nil {
			return nil, false, err
		}
		defer old.Close()
		if q.r.Header.Get("If-Match") != "" { // against other servers, and other names of the file
			if err := lockExclusive(old); err != nil {
				return nil, false, err
			}
		}
		if err := drafts.Inherit(draft.File, old, oldInfo); err != nil {
			return nil, false, err
		}
		if !renamesOpenFiles {
			old.Close()
		}
	}

	if err := draft.Sync(); err != nil {
		return nil, false, err
	}
	if info, err = draft.Stat(); err != nil {
		return nil, false, err
	}
	if replaced { // the sync may have taken long, and programs on the mount do not take turns
		if _, err := q.checkPut(); err != nil {
			return nil, false, err
		}
	}

	if err := q.publish(draft, q.name, replaced); err != nil {
		return nil, false, err
	}
	// The new name has changed the ctime. If a program has changed the file already, the client gets the outdated tag.
	if published, err := filepage.Stat(q.root, q.name); err == nil && os.SameFile(published, info) &&
		published.Size() == info.Size() &&
		published.ModTime().Equal(info.ModTime()) {
		info = published
	}
	return info, replaced, nil
}

func (q *request) answerCreated(replaced bool) {
	if replaced {
		q.w.WriteHeader(http.StatusNoContent)
	} else {
		q.w.WriteHeader(http.StatusCreated)
	}
}
