package webdav

import (
	"bufio"
	"cmp"
	"encoding/xml"
	"io/fs"
	"mime"
	"net/http"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

const infinity = "infinity"

func (q *request) depth() string { return strings.ToLower(cmp.Or(q.r.Header.Get("Depth"), infinity)) }

// defaultProperties lists the computed properties that a client gets without naming them.
var defaultProperties = []string{"resourcetype", "displayname", "getcontentlength", "getcontenttype", "getlastmodified",
	"getetag", "supportedlock", "lockdiscovery"}

const supportedLockXML = "<D:lockentry><D:lockscope><D:exclusive/></D:lockscope><D:locktype><D:write/></D:locktype>" +
	"</D:lockentry><D:lockentry><D:lockscope><D:shared/></D:lockscope><D:locktype><D:write/></D:locktype></D:lockentry>"

// propfindQuery is what a PROPFIND asks for.
type propfindQuery struct {
	allProps, namesOnly bool
	names               []xml.Name // besides those of allProps
}

func parsePropfind(propfind *xmlElement) (propfindQuery, error) {
	query := propfindQuery{
		allProps:  propfind == nil || propfind.child("allprop") != nil,
		namesOnly: propfind.child("propname") != nil,
	}
	query.allProps = query.allProps || query.namesOnly
	if !query.allProps && propfind.child("prop") == nil {
		return query, badRequest("the propfind asks for nothing")
	}
	for _, e := range cmp.Or(propfind.child("prop"), propfind.child("include")).elements() {
		query.names = append(query.names, e.name)
	}
	return query, nil
}

func (q *request) propfind() error {
	doc, err := q.readXMLBody("propfind")
	if err != nil {
		return err
	}
	query, err := parsePropfind(doc)
	if err != nil {
		return err
	}

	if err := q.checkReachable(q.name); err != nil {
		return err
	}
	info, err := q.statVisible(q.name)
	depth := q.depth()
	switch {
	case err != nil:
		return err
	case info == nil:
		return fs.ErrNotExist
	case depth == infinity && info.IsDir():
		return q.answerXML(http.StatusForbidden, `<D:error xmlns:D="DAV:"><D:propfind-finite-depth/></D:error>`)
	case depth != "0" && depth != "1" && depth != infinity:
		return badRequest("the depth must be 0 or 1")
	}

	out := bufio.NewWriterSize(multistatusWriter{q.w}, 64<<10) // an early error still gets its own status
	out.WriteString(xmlHead + `<D:multistatus xmlns:D="DAV:">`)
	describe := func(e listEntry) error {
		text, err := q.describeEntry(e, query)
		if err == nil {
			_, err = out.WriteString(text)
		}
		return err
	}

	if err = describe(listEntry{name: q.name, info: info}); err == nil && depth == "1" && info.IsDir() {
		err = q.forEachVisible(describe)
	}
	if err != nil {
		return err
	}

	out.WriteString("</D:multistatus>\n")
	return out.Flush()
}

// multistatusWriter sends its status with the first bytes.
type multistatusWriter struct{ w *deadlineWriter }

func (m multistatusWriter) Write(p []byte) (int, error) {
	if !m.w.responseStarted {
		m.w.Header().Set("Content-Type", xmlContentType)
		m.w.WriteHeader(http.StatusMultiStatus)
	}
	return m.w.Write(p)
}

// describeEntry returns the part of the answer for one entry.
func (q *request) describeEntry(e listEntry, query propfindQuery) (string, error) {
	var stored []storedProperty
	if query.allProps || slices.ContainsFunc(query.names, func(n xml.Name) bool { return n.Space != davNamespace }) {
		var err error
		if stored, err = q.storedProperties(e); err != nil {
			return "", err
		}
	}

	var names []xml.Name
	if query.allProps {
		for _, local := range defaultProperties {
			names = append(names, xml.Name{Space: davNamespace, Local: local})
		}
		for _, p := range stored {
			names = append(names, p.name)
		}
	}

	implicitCount := len(names)
	for _, name := range query.names {
		if !slices.Contains(names[:implicitCount], name) {
			names = append(names, name)
		}
	}

	var found, absent strings.Builder
	for i, name := range names {
		text := ""
		ok := false
		if name.Space == davNamespace {
			text, ok = q.computedProperty(name.Local, e)
			text = formatTag(name, "", text)
		} else if index := propertyIndex(stored, name); index >= 0 {
			text = stored[index].xml
			ok = true
		}
		switch {
		case ok && query.namesOnly:
			found.WriteString(formatTag(name, "", ""))
		case ok:
			found.WriteString(text)
		case i >= implicitCount:
			absent.WriteString(formatTag(name, "", ""))
		}
	}

	propstats := propstat(http.StatusOK, found.String()) + propstat(http.StatusNotFound, absent.String())
	return "<D:response><D:href>" + q.urlPrefix + href(q.inClientSpelling(e.name), e.info.IsDir()) + "</D:href>" +
		cmp.Or(propstats, propstat(http.StatusOK, " ")) + "</D:response>\n", nil
}

// storedProperties returns the stored properties of an entry. It has none if this user may not read it, or if it has
// just gone.
func (q *request) storedProperties(e listEntry) (stored []storedProperty, err error) {
	now := q.opts.Now()
	if e.name != q.name && q.noPropertyCache.has(e.info, now) {
		return nil, nil
	}

	var text []byte
	if e.dir != nil {
		text, err = propertiesAt(e.dir, path.Base(e.name))
	} else {
		var f *os.File
		if f, _, err = q.open(e.name, os.O_RDONLY); err == nil {
			defer f.Close()
			text, err = propertiesOf(f)
		}
	}

	if isMissing(err) || os.IsPermission(err) {
		return nil, nil
	}
	if err == nil && len(text) == 0 {
		q.noPropertyCache.add(e.info, now)
	}
	return decodeProperties(text), err
}

// computedProperty returns the content of a property in DAV's namespace.
func (q *request) computedProperty(local string, e listEntry) (text string, ok bool) {
	isDir := e.info.IsDir()
	switch local {
	case "resourcetype":
		if isDir {
			text = "<D:collection/>"
		}
	case "displayname":
		text = path.Base(e.name)
		if e.name == "." {
			text = q.title()
		}
		text = escapeXML(text)
	case "getcontentlength":
		return strconv.FormatInt(e.info.Size(), 10), !isDir
	case "getcontenttype":
		return escapeXML(mediaTypeOf(e.name)), !isDir
	case "getlastmodified":
		text = e.info.ModTime().UTC().Format(http.TimeFormat)
	case "getetag": // none for folders: clients would take an unchanged tag for an unchanged tree
		return etag(e.info), !isDir
	case "supportedlock":
		if q.canWrite() {
			text = supportedLockXML
		}
	case "lockdiscovery":
		now := q.opts.Now()
		for _, l := range q.locksOn(e.name, now) {
			text += q.describeLock(l, now)
		}
	case "quota-available-bytes", "quota-used-bytes":
		return q.quotaProperty(e, local == "quota-used-bytes")
	default:
		return "", false
	}
	return text, true
}

// quotaProperty returns the bytes that df shows for the folder of the request. Explorer asks before it copies. A Mac
// gets no answer, because from macOS 15.4 on that delays the mount by 90 seconds.
func (q *request) quotaProperty(e listEntry, wantUsed bool) (text string, ok bool) {
	if e.name != q.name || q.isFromMac() || q.credential.Kind.IsLink() {
		return "", false
	}
	dir, err := q.openDir(e.name)
	if err != nil {
		return "", false
	}
	defer dir.Close()
	bytes, used, err := spaceOf(dir)
	if wantUsed {
		bytes = used
	}
	return strconv.FormatUint(bytes, 10), err == nil
}

// commonTypes has the types that not every machine knows.
var commonTypes = map[string]string{
	".txt":  "text/plain",
	".md":   "text/plain",
	".log":  "text/plain",
	".heic": "image/heic",
	".mp4":  "video/mp4",
	".mov":  "video/quicktime",
	".mp3":  "audio/mpeg",
	".m4a":  "audio/mp4",
}

// mediaTypeOf returns the media type for a name.
func mediaTypeOf(name string) string {
	extension := strings.ToLower(path.Ext(name))
	kind, _, _ := strings.Cut(mime.TypeByExtension(extension), ";")
	return cmp.Or(commonTypes[extension], kind, "application/octet-stream")
}
