package webdav

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"path"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"unicode"
	"unicode/utf8"

	"dfs/cmd/internal/web/filepage"
	"dfs/cmd/internal/web/webdav/access"
	"dfs/net/fault"
)

const (
	uploadNameMax    = 240 // bytes, which leaves room for a number
	numberedNamesMax = 100 // further files of one name get a random word
)

var errLimit = statusError{http.StatusRequestEntityTooLarge,
	"the file exceeds the size limit of this link; ask its sender for a new one"}

// uploadLinkQuotas counts the bytes of each upload link, including those of unfinished uploads. Only this server
// changes the count in the credential store, so that is read once.
type uploadLinkQuotas struct{ byHash sync.Map }

func (q *uploadLinkQuotas) usedBytes(link access.Credential) *atomic.Int64 {
	counter := new(atomic.Int64)
	counter.Store(link.Used)
	used, _ := q.byHash.LoadOrStore(link.Hash, counter)
	return used.(*atomic.Int64)
}

// quotaChargingBody is the body of one upload. It takes the bytes from the link's quota before they reach the drive.
type quotaChargingBody struct {
	body                                 io.Reader
	linkUsedBytes                        *atomic.Int64
	limitBytes, reservedBytes, readBytes int64
}

// reserve raises the bytes that this upload has taken to size.
func (b *quotaChargingBody) reserve(size int64) error {
	for size > b.reservedBytes {
		used := b.linkUsedBytes.Load()
		if size-b.reservedBytes > b.limitBytes-used {
			return errLimit
		}
		if b.linkUsedBytes.CompareAndSwap(used, used+size-b.reservedBytes) {
			b.reservedBytes = size
		}
	}
	return nil
}

// release gives back the bytes that were taken but not kept.
func (b *quotaChargingBody) release() { b.linkUsedBytes.Add(-b.reservedBytes) }

func (b *quotaChargingBody) Read(p []byte) (int, error) {
	n, err := b.body.Read(p)
	b.readBytes += int64(n)
	if err := b.reserve(b.readBytes); err != nil {
		return 0, err
	}
	return n, err
}

// getUploadLink answers at an upload link.
func (q *request) getUploadLink() error {
	if q.name != "." {
		return statusError{http.StatusForbidden, "this link only takes uploads"}
	}
	return q.servePage()
}

// admitUpload checks the name of an upload at a link, and takes its size from the link's quota.
func (q *request) admitUpload(size int64) (*quotaChargingBody, error) {
	// Programs obey hidden files such as .profile, and a file named .snapshots would hide the snapshots.
	if q.name[0] == '.' || strings.Contains(q.name, "/") || len(q.name) > uploadNameMax ||
		!utf8.ValidString(q.name) || strings.ContainsFunc(q.name, unicode.IsControl) {
		return nil, statusError{http.StatusForbidden,
			"this link takes no folders, hidden files, or odd or very long names"}
	}
	body := &quotaChargingBody{linkUsedBytes: q.uploadQuotas.usedBytes(q.credential), limitBytes: q.credential.Limit}
	return body, body.reserve(max(size, access.FileCostMin))
}

// putAtUploadLink is PUT at an upload link. Its answer does not depend on the names in the folder, so it ignores
// conditions.
func (q *request) putAtUploadLink() error {
	if err := q.requireWholeFile(); err != nil {
		return err
	}

	announcedSize, _ := q.announcedSize()
	body, err := q.admitUpload(max(announcedSize, q.r.ContentLength))
	if err != nil {
		return err
	}
	defer body.release()

	body.body = q.r.Body
	draft, err := q.newTempFile(q.name, 0o666)
	if err != nil {
		return err
	}
	defer draft.discard()

	if _, err := q.receiveBody(draft, body); err != nil {
		return err
	}
	if err := q.commitUpload(draft, body); err != nil {
		return err
	}

	q.w.WriteHeader(http.StatusCreated)
	return nil
}

// commitUpload charges a complete upload to its link, and gives it a free name.
func (q *request) commitUpload(draft *uploadTempFile, body *quotaChargingBody) (err error) {
	if err := draft.Sync(); err != nil {
		return err
	}
	if err := q.chargeLink(body.reservedBytes); err != nil { // first, so that no crash lets a link exceed its limit
		return err
	}
	// After an error of the drive the file may have its name, so only a refusal gives the bytes back.
	if err = q.publishUnderFreeName(draft); err == nil || statusOf(err) >= 500 ||
		q.chargeLink(-body.reservedBytes) != nil {
		body.reservedBytes = 0
	}
	return err
}

func (q *request) chargeLink(bytes int64) error {
	err := access.AsProcess(func() error { return q.opts.Table.Charge(q.credential, bytes) })
	if errors.Is(err, fault.NotExist) {
		return errNoLink
	} else if err != nil {
		return q.unavailableError(err)
	}
	return nil
}

// publishUnderFreeName gives a draft the name of the request, or else one like "photo (2).jpg".
func (q *request) publishUnderFreeName(d *uploadTempFile) error {
	name := q.name
	extension := path.Ext(q.name)
	for n := 2; ; n++ {
		if err := q.publishNew(d, name); !errors.Is(err, fs.ErrExist) || n > 2*numberedNamesMax {
			return err
		}
		suffix := strconv.Itoa(n)
		if n > numberedNamesMax {
			suffix = rand.Text()[:8]
		}
		name = fmt.Sprintf("%s (%s)%s", strings.TrimSuffix(q.name, extension), suffix, extension)
	}
}

func (q *request) publishNew(d *uploadTempFile, name string) error {
	release, err := q.lockNames(name)
	if err != nil {
		return err
	}
	defer release()

	if err := q.checkUnlocked(".", false); err != nil {
		return err
	}
	if _, err := filepage.Lstat(q.root, filepage.MatchSpelling(q.root, name)); err == nil ||
		q.checkUnlocked(name, true) != nil {
		return fs.ErrExist
	}
	return q.publish(d, name, false)
}
