package webdav

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path"
	"strings"
	"syscall"

	"dfs/cmd/internal/copying/carry"
	"dfs/cmd/internal/web/filepage"
	"dfs/net/fault/oserr"
	"dfs/net/fspath"
)

// syncDir makes the changes of names in a folder durable.
func (q *request) syncDir(name string) error {
	dir, err := q.openDir(name)
	if err != nil {
		return err
	}
	defer dir.Close()
	return syncOpen(dir)
}

// rename moves a name durably. Without replace, it fails with fs.ErrExist if the new name is taken.
func (q *request) rename(from, to string, replace bool) error {
	source, err := q.openDir(path.Dir(from))
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := q.openDir(path.Dir(to))
	if err != nil {
		return asMissingParent(err)
	}
	defer target.Close()

	if err := renameAt(q.root, source, from, target, to, replace); err != nil {
		return err
	}
	if path.Dir(from) != path.Dir(to) {
		if err := syncOpen(source); err != nil {
			return err
		}
	}
	return syncOpen(target)
}

func (q *request) mkcol() error {
	if n, _ := q.r.Body.Read(make([]byte, 1)); n > 0 {
		return statusError{http.StatusUnsupportedMediaType, "MKCOL takes no body"}
	}

	release, err := q.lockNames(q.name)
	if err != nil {
		return err
	}
	defer release()

	errNameTaken := statusError{http.StatusMethodNotAllowed, "the name is taken"}
	info, err := q.statVisible(q.name)
	switch {
	case err != nil:
		return err
	case info != nil:
		return errNameTaken
	}

	if err := q.checkConditions(nil); err != nil {
		return err
	}
	if err := q.checkUnlocked(q.name, true); err != nil {
		return err
	}

	if err := q.root.Mkdir(q.name, 0o777); errors.Is(err, fs.ErrExist) {
		return errNameTaken
	} else if err != nil {
		return asMissingParent(err)
	}
	if err := q.syncDir(path.Dir(q.name)); err != nil {
		return err
	}
	q.w.WriteHeader(http.StatusCreated)
	return nil
}

func (q *request) delete() error {
	if q.name == "." {
		return errRootDir
	}

	release, err := q.lockNames(q.name)
	if err != nil {
		return err
	}
	defer release()

	info, err := q.statExisting()
	if err != nil {
		return err
	}
	if info.IsDir() && q.depth() != infinity {
		return badRequest("a folder can only be deleted with all that is in it")
	}
	if err := q.checkUnlocked(q.name, true); err != nil {
		return err
	}

	if err := filepage.RemoveTree(q.root, q.name); err != nil {
		return err
	}

	q.locks.removeTree(q.servedPath(q.name))
	if err := q.syncDir(path.Dir(q.name)); err != nil {
		return err
	}
	q.w.WriteHeader(http.StatusNoContent)
	return nil
}

// copyOrMoveRequest is a checked COPY or MOVE.
type copyOrMoveRequest struct {
	to             string
	source, target fs.FileInfo // target is nil if the name is free
}

// removesTarget reports whether the target must go first. Only a file can replace another one in one step.
func (m copyOrMoveRequest) removesTarget() bool {
	return m.target != nil && (m.source.IsDir() || m.target.IsDir())
}

// destination returns the name in the header Destination.
func (q *request) destination() (string, error) {
	to, err := q.nameOfURL(q.r.Header.Get("Destination"))
	if err == nil && to == "." {
		err = errRootDir
	}
	if err == nil && fspath.IsWithin(to, pageRoutesName) {
		err = errPageRoutesName
	}
	if err == nil && q.equatesSpellings() {
		to = filepage.MatchTargetSpelling(q.root, q.name, to)
	}
	if err == nil {
		err = q.checkChangeable(to)
	}
	return to, err
}

// checkTransfer checks all conditions of a COPY or MOVE, except the locks of the source.
func (q *request) checkTransfer(to string) (transfer copyOrMoveRequest, err error) {
	transfer.to = to
	transfer.source, err = q.statExisting()
	if err != nil {
		return transfer, err
	}
	transfer.target, err = q.statVisible(to)
	if err != nil {
		return transfer, err
	}

	targetInSource, err := q.liesBelow(to, transfer.source)
	if err != nil {
		return transfer, asMissingParent(err)
	}
	sourceInTarget := false
	if transfer.target != nil {
		sourceInTarget, err = q.liesBelow(q.name, transfer.target)
		// The source may be a link to a folder in the target.
		if err == nil && !sourceInTarget && transfer.source.IsDir() {
			sourceInTarget, err = q.liesBelow(q.name+"/.", transfer.target)
		}
		if err != nil {
			return transfer, err
		}
	}

	switch overwrite := strings.ToUpper(q.r.Header.Get("Overwrite")); {
	case targetInSource || sourceInTarget || (transfer.target != nil && os.SameFile(transfer.source, transfer.target)):
		return transfer, statusError{http.StatusForbidden,
			"source and destination are the same, or one contains the other"}
	case overwrite != "" && overwrite != "T" && overwrite != "F":
		return transfer, badRequest("the header Overwrite must be T or F")
	case overwrite == "F" && transfer.target != nil:
		return transfer, statusError{http.StatusPreconditionFailed, "the destination exists"}
	}
	return transfer, q.checkUnlocked(to, transfer.target == nil || transfer.target.IsDir())
}

// liesBelow reports whether dir is a folder above name. Names alone do not tell, because links can be on the way.
func (q *request) liesBelow(name string, dir fs.FileInfo) (bool, error) {
	top, err := q.root.Stat(".")
	for ancestor := path.Dir(name); err == nil && dir.IsDir(); ancestor += "/.." {
		var info fs.FileInfo
		if info, err = q.root.Stat(ancestor); err == nil && (os.SameFile(info, dir) || os.SameFile(info, top)) {
			return os.SameFile(info, dir), nil
		}
	}
	return false, err
}

// finishTransfer puts the source in its place by calling commit.
func (q *request) finishTransfer(t copyOrMoveRequest, commit func(replace bool) error) error {
	replace := t.target != nil
	if t.removesTarget() {
		if err := filepage.RemoveTree(q.root, t.to); err != nil {
			return err
		}
		q.locks.removeTree(q.servedPath(t.to))
		replace = false
	}
	err := commit(replace)
	if errors.Is(err, fs.ErrExist) {
		return statusError{http.StatusPreconditionFailed, "the destination exists"}
	}
	return err
}

func (q *request) move() error {
	to, err := q.destination()
	if err != nil {
		return err
	}

	release, err := q.lockNames(q.name, to)
	if err != nil {
		return err
	}
	defer release()

	transfer, err := q.checkTransfer(to)
	if err != nil {
		return err
	}
	if transfer.source.IsDir() && q.depth() != infinity {
		return badRequest("a folder can only be moved with all that is in it")
	}
	if err := q.checkUnlocked(q.name, true); err != nil {
		return err
	}

	if err = q.moveByRename(transfer); oserr.Is(err, syscall.EXDEV) {
		err = q.moveByCopy(transfer)
	}
	if err == nil {
		q.locks.removeTree(q.servedPath(q.name))
		q.answerCreated(transfer.target != nil)
	}
	return err
}

// moveByCopy crosses the border of a quota or of a shared folder.
func (q *request) moveByCopy(t copyOrMoveRequest) error {
	staged, cleanup, err := q.newStagedName(t.to)
	if err != nil {
		return err
	}
	defer cleanup()
	err = carry.Move(q.r.Context(), q.root, q.name, staged, func() error {
		t, err := q.checkTransfer(t.to) // the copy may have taken long
		if err != nil {
			return err
		}
		return q.finishTransfer(t, func(replace bool) error { return q.rename(staged, t.to, replace) })
	})
	if why, ok := errors.AsType[carry.MoveRefusedError](err); ok {
		q.opts.Log.Warn("move failed", "name", q.name, "error", err) // many clients do not show the text of an answer
		return statusError{http.StatusConflict, string(why)}
	}
	return err
}

func (q *request) moveByRename(t copyOrMoveRequest) error {
	from := q.name
	to := t.to
	if t.removesTarget() { // only a rename tells whether the source can move, and a refusal must not cost the target
		from = path.Join(path.Dir(to), movingPrefix+rand.Text())
		if err := q.rename(q.name, from, false); err != nil {
			return err
		}
	}
	err := q.finishTransfer(t, func(replace bool) error { return q.rename(from, to, replace) })
	if err != nil && from != q.name {
		if restoreErr := q.rename(from, q.name, false); restoreErr != nil {
			q.opts.Log.Warn("cannot give a source its name back", "name", q.name, "now", from, "error", restoreErr)
		}
	}
	return err
}

// movingPrefix begins the name of a source while its target is removed. It is no staged name, because the source is
// the user's only copy: after a crash clients must see it, and no sweep may remove it.
const movingPrefix = "moving-"
