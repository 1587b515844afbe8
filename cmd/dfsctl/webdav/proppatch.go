package webdav

import (
	"cmp"
	"encoding/xml"
	"errors"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// propertiesAttr is the extended attribute with the properties that clients have set. So they follow the file.
const (
	propertiesAttr = "user.webdav.properties"
	propertiesMax  = 64 << 10
)

// storedProperty is a property that a client has set.
type storedProperty struct {
	name xml.Name
	xml  string
}

func propertyIndex(props []storedProperty, name xml.Name) int {
	return slices.IndexFunc(props, func(p storedProperty) bool { return p.name == name })
}

// decodeProperties parses the attribute anew, because every user of the drive can write it. It ignores invalid text.
func decodeProperties(text []byte) (props []storedProperty) {
	if len(text) == 0 {
		return nil
	}
	top, _ := parseXML(text)
	for _, e := range top.elements() {
		if e.name.Space != davNamespace {
			props = append(props, storedProperty{e.name, e.String()})
		}
	}
	return props
}

func encodeProperties(props []storedProperty) []byte {
	text := []byte(`<D:prop xmlns:D="DAV:">`)
	for _, p := range props {
		text = append(text, p.xml...)
	}
	return append(text, "</D:prop>"...)
}

// timeProperties are the properties with which Explorer and other clients set the time of a file.
var timeProperties = []xml.Name{{Space: "urn:schemas-microsoft-com:", Local: "Win32LastModifiedTime"},
	{Space: davNamespace, Local: "getlastmodified"}, {Space: davNamespace, Local: "lastmodified"}}

// parseTime accepts a date as in HTTP, or seconds since 1970.
func parseTime(text string) (time.Time, bool) {
	text = strings.TrimSpace(text)
	if t, err := http.ParseTime(text); err == nil {
		return t, true
	}
	whole, _, _ := strings.Cut(text, ".")
	seconds, err := strconv.ParseInt(whole, 10, 34)
	return time.Unix(seconds, 0), err == nil
}

// propertyPatch is the outcome of a propertyupdate.
type propertyPatch struct {
	stored            []storedProperty
	modified          *time.Time
	accepted, refused string // the names, as XML
}

// apply applies a propertyupdate in its order.
func (p *propertyPatch) apply(update *xmlElement) {
	for _, step := range update.elements() {
		set := step.name == xml.Name{Space: davNamespace, Local: "set"}
		if !set && step.name != (xml.Name{Space: davNamespace, Local: "remove"}) {
			continue
		}
		for _, e := range step.child("prop").elements() {
			t, isTime := parseTime(e.content())
			switch {
			case set && isTime && slices.Contains(timeProperties, e.name):
				p.modified = &t
			case e.name.Space == davNamespace:
				p.refused += formatTag(e.name, "", "")
				continue
			default:
				p.stored = slices.DeleteFunc(p.stored, func(o storedProperty) bool { return o.name == e.name })
				if set {
					p.stored = append(p.stored, storedProperty{e.name, e.String()})
				}
			}
			p.accepted += formatTag(e.name, "", "")
		}
	}
}

func (q *request) proppatch() error {
	update, err := q.readXMLBody("propertyupdate")
	if err != nil {
		return err
	}

	release, err := q.lockNames(q.name)
	if err != nil {
		return err
	}
	defer release()

	if _, err := q.statExisting(); err != nil {
		return err
	}
	if err := q.checkUnlocked(q.name, false); err != nil {
		return err
	}

	f, info, err := q.open(q.name, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer f.Close()
	before, err := propertiesOf(f)
	if err != nil {
		return err
	}

	defer q.noProperties.remove(info)
	patch := propertyPatch{stored: decodeProperties(before)}
	patch.apply(update)
	stats := propstat(http.StatusOK, patch.accepted)
	if patch.refused != "" { // all or nothing
		stats = propstat(http.StatusForbidden, patch.refused) + propstat(http.StatusFailedDependency, patch.accepted)
	} else if patch.accepted == "" {
		return badRequest("the propertyupdate changes nothing")
	} else if err := q.storeProperties(f, patch, len(before) > 0); err != nil {
		return err
	}

	return q.answerXML(http.StatusMultiStatus, `<D:multistatus xmlns:D="DAV:"><D:response><D:href>`+
		href(q.clientName, info.IsDir())+"</D:href>"+stats+"</D:response></D:multistatus>")
}

func (q *request) storeProperties(f *os.File, patch propertyPatch, hadProperties bool) error {
	if text := encodeProperties(patch.stored); hadProperties || len(patch.stored) > 0 {
		if len(text) > propertiesMax || len(decodeProperties(text)) != len(patch.stored) {
			return statusError{http.StatusInsufficientStorage, "the file has too many properties"}
		}
		// Explorer takes a refusal for a failed upload, so a system without attributes drops the properties.
		if err := setProperties(f, text); err != nil && !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
	}
	var err error
	if patch.modified != nil {
		err = q.root.Chtimes(q.name, time.Time{}, *patch.modified)
	}
	return cmp.Or(err, syncOpen(f))
}
