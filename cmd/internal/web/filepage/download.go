package filepage

import (
	"errors"
	"io"
	"io/fs"
	"mime"
	"net/http"
	"net/url"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"dfs/cmd/internal/web/thumbnail"
	"dfs/net/fault"
)

// mediaTypes has the types that browsers show by themselves and that cannot run scripts in the page's origin. The
// scripts of a PDF run only within the browser's viewer.
var mediaTypes = map[string]string{
	".jpg": "image/jpeg", ".jpeg": "image/jpeg", ".png": "image/png", ".gif": "image/gif", ".webp": "image/webp",
	".bmp": "image/bmp", ".avif": "image/avif", ".heic": "image/heic", ".heif": "image/heif",
	".mp4": "video/mp4", ".m4v": "video/mp4", ".mov": "video/quicktime", ".webm": "video/webm",
	".mp3": "audio/mpeg", ".m4a": "audio/mp4", ".ogg": "audio/ogg", ".oga": "audio/ogg", ".opus": "audio/ogg",
	".wav": "audio/wav", ".flac": "audio/flac",
	".pdf": "application/pdf",
}

// textExtensions lists the extensions of text files that not every machine knows as such.
var textExtensions = []string{"", ".txt", ".md", ".log", ".go", ".toml", ".json"}

const plainText = "text/plain; charset=utf-8"

// inlineType returns the type with which a browser may show a file, or "". Only the dashboard shows the source of HTML.
func (s RequestAccessScope) inlineType(name string) string {
	ext := strings.ToLower(path.Ext(name))
	kind := mime.TypeByExtension(ext)
	if slices.Contains(textExtensions, ext) ||
		(strings.HasPrefix(kind, "text/") && (s.Dashboard || !strings.HasPrefix(kind, "text/html"))) {
		return plainText
	}
	return mediaTypes[ext]
}

var errNoFile = fault.New("download", fault.NotExist, "this is no file")

// readFlag opens a file for reading. O_NONBLOCK keeps a pipe from blocking the call.
const readFlag = os.O_RDONLY | syscall.O_NONBLOCK

// openFile opens a regular file.
func (s RequestAccessScope) openFile(name string) (*os.File, fs.FileInfo, error) {
	return s.checkOpenedFile(Open(s.Root, name, readFlag))
}

// checkOpenedFile takes the result of an open. It closes the file unless that is regular and within the scope.
func (s RequestAccessScope) checkOpenedFile(f *os.File, err error) (*os.File, fs.FileInfo, error) {
	if err != nil {
		return nil, nil, err
	}
	info, err := f.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = errNoFile
	}
	if err == nil {
		err = s.checkOpenedInScope(info)
	}
	if err != nil {
		f.Close()
		return nil, nil, err
	}
	return f, info, nil
}

// ServeContent is http.ServeContent, but If-Modified-Since gives 304 only for the very date of the file. A restore
// gives a file an earlier date, and a client that kept its copy would undo the restore with its next save.
func ServeContent(w http.ResponseWriter, r *http.Request, modified time.Time, content io.ReadSeeker) {
	if f, ok := content.(*os.File); ok {
		adviseSequential(f)
	}

	since, err := http.ParseTime(r.Header.Get("If-Modified-Since"))
	if err == nil && since.Unix() != modified.Unix() {
		r = r.Clone(r.Context())
		r.Header.Del("If-Modified-Since")
	}
	http.ServeContent(w, r, "", modified, content)
}

// SetFileHeaders sets the headers for the bytes of a user. disposition is "inline" or "attachment".
func SetFileHeaders(w http.ResponseWriter, contentType, disposition, name string) {
	h := w.Header()
	h.Set("Content-Security-Policy",
		"sandbox; default-src 'none'; img-src 'self'; media-src 'self'; style-src 'unsafe-inline'")
	h.Set("Content-Type", contentType)
	h.Set("Content-Disposition",
		disposition+"; filename*=UTF-8''"+strings.ReplaceAll(url.QueryEscape(name), "+", "%20"))
}

// download sends a file, or a part of one. With ?show it is shown in the browser, if it is of a kind without scripts.
func (pr *pageRequest) download() error {
	f, info, err := pr.openFile(pr.name)
	if err != nil {
		return err
	}
	defer f.Close()
	contentType := pr.inlineType(pr.name)
	disposition := "inline"
	if contentType == "" || !pr.r.URL.Query().Has("show") {
		contentType = "application/octet-stream"
		disposition = "attachment"
	}
	SetFileHeaders(pr.w, contentType, disposition, path.Base(pr.name))
	ServeContent(pr.w, pr.r, info.ModTime(), f)
	return nil
}

// sendThumbnail sends the tile of a photo or a video, or with ?size=PIXELS a preview. It sends nothing if there can be
// none. Opening the file proves the right to read it.
func (pr *pageRequest) sendThumbnail() error {
	f, info, err := pr.openFile(pr.name)
	if err != nil {
		return err
	}
	defer f.Close()

	size := thumbnail.Tile
	if text := pr.query("size"); text != "" {
		pixels, err := strconv.Atoi(text)
		if err != nil {
			return BadRequestError("the size must be a number of pixels")
		}
		size = thumbnail.Preview(pixels)
	}

	jpeg, err := pr.thumbnails.Thumbnail(pr.r.Context(), f, info, size)
	if errors.Is(err, thumbnail.ErrNone) {
		pr.w.WriteHeader(http.StatusNoContent)
		return nil
	}
	if err == nil {
		pr.w.Header().Set("Content-Type", "image/jpeg")
		_, _ = pr.w.Write(jpeg)
	}
	return err
}
