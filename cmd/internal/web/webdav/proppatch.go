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
var timeProperties = []xml.Name{
	{Space: "urn:schemas-microsoft-com:", Local: "Win32LastModifiedTime"},
	{Space: davNamespace, Local: "getlastmodified"},
	{Space: davNamespace, Local: "lastmodified"},
}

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
	properties              []storedProperty
	mtime                   *time.Time
	acceptedXML, refusedXML string // the names, as XML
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
				p.mtime = &t
			case e.name.Space == davNamespace:
				p.refusedXML += formatTag(e.name, "", "")
				continue
			default:
				p.properties = slices.DeleteFunc(p.properties, func(o storedProperty) bool { return o.name == e.name })
				if set {
					p.properties = append(p.properties, storedProperty{e.name, e.String()})
				}
			}
			p.acceptedXML += formatTag(e.name, "", "")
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
	oldProperties, err := propertiesOf(f)
	if err != nil {
		return err
	}

	defer q.noPropertyCache.remove(info)
	patch := propertyPatch{properties: decodeProperties(oldProperties)}
	patch.apply(update)
	propstats := propstat(http.StatusOK, patch.acceptedXML)
	if patch.refusedXML != "" { // all or nothing
		propstats = propstat(http.StatusForbidden, patch.refusedXML) + propstat(http.StatusFailedDependency,
			patch.acceptedXML)
	} else if patch.acceptedXML == "" {
		return badRequest("the propertyupdate changes nothing")
	} else if err := q.storeProperties(f, patch, len(oldProperties) > 0); err != nil {
		return err
	}

	return q.answerXML(http.StatusMultiStatus, `<D:multistatus xmlns:D="DAV:"><D:response><D:href>`+
		href(q.clientName, info.IsDir())+"</D:href>"+propstats+"</D:response></D:multistatus>")
}

func (q *request) storeProperties(f *os.File, patch propertyPatch, hadProperties bool) error {
	if text := encodeProperties(patch.properties); hadProperties || len(patch.properties) > 0 {
		if len(text) > propertiesMax || len(decodeProperties(text)) != len(patch.properties) {
			return statusError{http.StatusInsufficientStorage, "the file has too many properties"}
		}
		// Explorer takes a refusal for a failed upload, so a system without attributes drops the properties.
		if err := setProperties(f, text); err != nil && !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
	}
	var err error
	if patch.mtime != nil {
		err = q.root.Chtimes(q.name, time.Time{}, *patch.mtime)
	}
	return cmp.Or(err, syncOpen(f))
}
