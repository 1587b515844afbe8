package webdav

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"syscall"

	"dfs/cmd/internal/web/filepage"
	"dfs/net/fault/oserr"
)

// statusError is an error with its own status.
type statusError struct {
	status int
	text   string
}

func (e statusError) Error() string { return e.text }

func badRequest(text string) error { return statusError{http.StatusBadRequest, text} }

var (
	errCondition   = statusError{http.StatusPreconditionFailed, "the file is not as the request expects"}
	errLocked      = statusError{http.StatusLocked, "another client has a lock"}
	errSpecialFile = statusError{http.StatusForbidden, "this is neither a file nor a folder"}
	errIsDir       = statusError{http.StatusMethodNotAllowed, "a folder has this name"}
	errRootDir     = statusError{http.StatusForbidden, "the served directory itself cannot be removed or replaced"}
	errNoParent    = statusError{http.StatusConflict, "the folder above does not exist"}
)

// isMissing reports whether err says that a name does not exist.
func isMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || oserr.Is(err, syscall.ENOTDIR)
}

// escapesRoot reports whether err comes from a symbolic link that leads out of the root, or in a circle. Package os
// does not export the first of these errors.
func escapesRoot(err error) bool {
	return err != nil && (oserr.Is(err, syscall.ELOOP) || filepage.ErrorText(err) == "path escapes from parent")
}

// asMissingParent turns the error of a missing name into that of a missing folder above it.
func asMissingParent(err error) error {
	if isMissing(err) {
		return errNoParent
	}
	return err
}

func statusOf(err error) int {
	if r, ok := errors.AsType[statusError](err); ok {
		return r.status
	}
	switch {
	case isMissing(err):
		return http.StatusNotFound
	case errors.Is(err, fs.ErrPermission), oserr.Is(err, syscall.EROFS, syscall.ENXIO), escapesRoot(err):
		return http.StatusForbidden
	case errors.Is(err, fs.ErrExist), oserr.Is(err, syscall.EISDIR, syscall.EBUSY, syscall.EXDEV):
		return http.StatusConflict
	case oserr.Is(err, syscall.ENAMETOOLONG):
		return http.StatusBadRequest
	case oserr.Is(err, syscall.ENOSPC, syscall.EDQUOT, syscall.EFBIG, syscall.E2BIG):
		return http.StatusInsufficientStorage
	case oserr.Is(err, syscall.ENOTCONN, syscall.ECONNABORTED, syscall.ESTALE):
		return http.StatusServiceUnavailable
	}
	return http.StatusInternalServerError
}

// fail answers with err. If the answer has begun, it cuts the connection, so that no client takes a part for the whole.
func (q *request) fail(err error) {
	status := statusOf(err)
	if status >= 500 && !q.w.clientGone && !errors.Is(err, context.Canceled) {
		q.opts.Log.Warn("request failed", "method", q.r.Method, "name", q.name, "error", err)
	}
	// A Mac takes 409, and every 5xx but 507, for "no such file".
	if q.w.responseStarted || (q.isFromMac() && status >= 500 && status != http.StatusInsufficientStorage) {
		panic(http.ErrAbortHandler)
	}

	switch status {
	case http.StatusConflict:
		if q.isFromMac() && !errors.Is(err, errNoParent) {
			status = http.StatusForbidden
		}
	case http.StatusMethodNotAllowed:
		q.w.Header().Set("Allow", q.allowHeader())
	case http.StatusServiceUnavailable:
		q.w.Header().Set("Retry-After", "5")
	}

	filepage.Refuse(q.w, q.r, status, filepage.ErrorText(err))
}
