package webdav

import (
	"net/url"
	"os"
	"path"
	"slices"
	"strings"

	"dfs/cmd/internal/web/filepage"
)

// inlineTypes lists the types that browsers may show, because they carry no scripts. All other files are downloads.
var inlineTypes = []string{"image/png", "image/jpeg", "image/gif", "image/webp", "image/avif", "image/heic",
	"video/mp4", "video/webm", "video/quicktime", "audio/mpeg", "audio/mp4", "audio/ogg", "audio/wav", "audio/flac",
	"text/plain"}

func (q *request) get() error {
	if err := q.checkReachable(q.name); err != nil {
		return err
	}

	f, info, err := q.open(q.name, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer f.Close()
	if info.IsDir() {
		return q.servePage()
	}

	contentType := mediaTypeOf(q.name)
	disposition := "inline"
	if !slices.Contains(inlineTypes, contentType) {
		contentType = "application/octet-stream"
		disposition = "attachment"
	} else if contentType == "text/plain" {
		contentType += "; charset=utf-8"
	}

	h := q.w.Header()
	h.Set("Content-Type", contentType)
	h.Set("Content-Disposition",
		disposition+"; filename*=UTF-8''"+strings.ReplaceAll(url.QueryEscape(path.Base(q.name)), "+", "%20"))
	// A browser's player fetches the file again, from the same origin. The sandbox still allows no script.
	h.Set("Content-Security-Policy", "sandbox allow-same-origin allow-downloads; default-src 'none'; img-src 'self'; "+
		"media-src 'self'; style-src 'unsafe-inline'; frame-ancestors 'none'")
	h.Set("ETag", etag(info))

	filepage.ServeContent(q.w, q.r, info.ModTime(), f)
	return q.w.readFromErr
}
