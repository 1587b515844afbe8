package webdav

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"strconv"

	"dfs/cmd/internal/web/filepage"
	"dfs/cmd/internal/web/webdav/access"
	"dfs/net/clock"
	"dfs/net/drafts"
)

const uploadIDMin = 16 // characters; the visitors of one link must not guess each other's

var (
	errGap       = errors.New("earlier bytes are missing")
	errCancelled = statusError{http.StatusGone, "the upload was stopped"}
	errTakenOver = statusError{http.StatusConflict, "another page now uploads this name"}
)

// resumableUpload is a file that may arrive in several requests. It outlives its draft, so that a repeated request gets
// the first answer.
type resumableUpload struct {
	mu             clock.Mutex // not held while waiting for a client, whose connection may have died unnoticed
	draft          *uploadTempFile
	quotaBody      *quotaChargingBody // of an upload link
	receivedBytes  int64
	checksum       uint32 // CRC-32 of the received bytes
	latestTakeover int64  // the greatest ?since
	ended          bool
	failure        error
}

// release frees the draft, and its room in a link.
func (u *resumableUpload) release() {
	if u.draft != nil {
		u.draft.discard()
	}
	if u.quotaBody != nil {
		u.quotaBody.release()
	}
	u.draft = nil
	u.quotaBody = nil
	u.receivedBytes = 0
	u.checksum = 0
}

func (u *resumableUpload) end(failure error) {
	u.release()
	u.ended = true
	u.failure = failure
}

// uploadPart is the share of one request in an upload.
type uploadPart struct {
	*resumableUpload
	offset, takeoverTime int64
}

// runStep calls do unless the upload has ended. An error ends it, but while the drive is away it may begin again.
func (p *uploadPart) runStep(do func() error) error {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.takeoverTime < p.latestTakeover {
		return errTakenOver
	}
	if p.ended {
		return p.failure
	}

	p.latestTakeover = p.takeoverTime
	err := do()
	switch {
	case err == nil, errors.Is(err, errGap):
	case statusOf(err) == http.StatusServiceUnavailable:
		p.release()
	default:
		p.end(err)
	}
	return err
}

// Write leaves out the bytes that another request has brought.
func (p *uploadPart) Write(b []byte) (int, error) {
	err := p.runStep(func() error {
		if p.draft == nil || p.offset > p.receivedBytes {
			return errGap
		}
		newBytes := b[min(p.receivedBytes-p.offset, int64(len(b))):]
		_, err := p.draft.Write(newBytes)
		p.receivedBytes += int64(len(newBytes))
		p.checksum = crc32.Update(p.checksum, crc32.IEEETable, newBytes)
		return err
	})
	if err != nil {
		return 0, err
	}
	p.offset += int64(len(b))
	return len(b), nil
}

// resumeUpload is PATCH ?upload=ID&size=BYTES&at=OFFSET, the page's form of PUT. It answers 201 once the file is
// stored, and until then 202 with the number and the checksum of the bytes that have arrived. ?cancel frees these. A
// page that takes an upload over gives a later time as ?since, and so shuts out the bytes of the earlier page.
func (q *request) resumeUpload() error {
	query := q.r.URL.Query()
	size, sizeErr := strconv.ParseInt(query.Get("size"), 10, 64)
	offset, offsetErr := strconv.ParseInt(query.Get("at"), 10, 64)
	if len(query.Get("upload")) < uploadIDMin || sizeErr != nil || offsetErr != nil || offset < 0 || offset > size ||
		q.r.ContentLength > size-offset {
		return badRequest("an upload needs a random id, its size, and bytes within that size")
	}
	if err := q.requireWholeFile(); err != nil {
		return err
	}

	key := sha256.Sum256(fmt.Appendf(nil, "%q %q %d", query.Get("upload"), q.clientName, size))
	upload, release := q.uploads.acquire(q.credential.Hash, key, q.opts.Now)
	defer release()
	since, _ := strconv.ParseInt(query.Get("since"), 10, 64)
	part := &uploadPart{upload, offset, since}
	if query.Has("cancel") {
		if err := part.runStep(func() error { return errCancelled }); err != nil {
			q.w.WriteHeader(http.StatusNoContent)
			return nil
		}
	}
	if err := part.runStep(func() error { return q.beginUpload(upload, size) }); err != nil {
		return err
	}
	if _, err := copyInChunks(part, io.LimitReader(q.r.Body, size-offset)); err != nil && !errors.Is(err, errGap) {
		return err
	}

	status := http.StatusCreated
	err := part.runStep(func() error {
		if upload.draft != nil && upload.receivedBytes == size {
			return q.finishUpload(upload)
		}
		status = http.StatusAccepted
		q.w.Header().Set("Upload-Offset", fmt.Sprint(upload.receivedBytes))
		q.w.Header().Set("Upload-Crc32", fmt.Sprint(upload.checksum))
		return nil
	})
	if err == nil {
		q.w.WriteHeader(status)
	}
	return err
}

// beginUpload makes the checks of PUT and a draft, unless the upload has one.
func (q *request) beginUpload(u *resumableUpload, size int64) (err error) {
	switch {
	case u.draft != nil:
		return nil
	case q.credential.Kind == access.Upload:
		u.quotaBody, err = q.admitUpload(size)
	default:
		_, err = q.checkPut()
	}
	if err != nil {
		return err
	}

	d, err := q.newTempFile(q.name, 0o666)
	if err != nil {
		return err
	}
	u.draft = d
	return drafts.CheckRoom(d.File, size)
}

// finishUpload gives a complete upload its name, also if the client has gone meanwhile.
func (q *request) finishUpload(u *resumableUpload) error {
	q.r = q.r.WithContext(context.WithoutCancel(q.r.Context()))
	_, err := q.applyClientTime(u.draft)
	switch {
	case err != nil:
		return err
	case u.quotaBody != nil:
		err = q.commitUpload(u.draft, u.quotaBody)
	default:
		_, _, err = q.commitWithRetry(u.draft)
	}

	if err != nil && statusOf(err) == http.StatusServiceUnavailable { // a repetition could store the file twice
		err = statusError{http.StatusInternalServerError,
			"it is not known whether the file was stored: " + filepage.ErrorText(err)}
	}
	u.end(err)
	return err
}
