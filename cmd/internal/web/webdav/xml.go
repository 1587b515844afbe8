package webdav

import (
	"bytes"
	"encoding/binary"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"unicode/utf16"
)

const (
	davNamespace   = "DAV:"
	xmlNamespace   = "http://www.w3.org/XML/1998/namespace"
	xmlContentType = "application/xml; charset=utf-8"
	xmlHead        = `<?xml version="1.0" encoding="utf-8"?>` + "\n"

	documentMax      = 128 << 10
	elementsMax      = 1024
	namespaceSizeMax = 512 // bytes in a namespace, which answers repeat for each element
)

// xmlElement is an element of a request's XML, or a piece of text if it has no name.
type xmlElement struct {
	name     xml.Name
	attrs    []xml.Attr // without declarations of namespaces
	text     string
	children []*xmlElement
}

// newDecoder reads the two encodings that XML demands: UTF-8 and UTF-16.
func newDecoder(text []byte) *xml.Decoder {
	var order binary.ByteOrder
	switch string(text[:min(2, len(text))]) {
	case "\xff\xfe", "<\x00":
		order = binary.LittleEndian
	case "\xfe\xff", "\x00<":
		order = binary.BigEndian
	}

	if order != nil && len(text)%2 == 0 {
		units := make([]uint16, len(text)/2)
		for i := range units {
			units[i] = order.Uint16(text[2*i:])
		}
		text = []byte(string(utf16.Decode(units)))
	}

	d := xml.NewDecoder(bytes.NewReader(text))
	d.CharsetReader = func(name string, converted io.Reader) (io.Reader, error) {
		if !strings.HasPrefix(strings.ToLower(name), "utf-16") {
			return nil, errors.ErrUnsupported
		}
		return converted, nil
	}
	return d
}

// parseXML returns the top element of a document, or nil if there is none.
func parseXML(text []byte) (*xmlElement, error) {
	errInvalid := badRequest("the body is no valid XML")
	d := newDecoder(text)
	stack := []*xmlElement{{}}
	count := 0
	for {
		token, err := d.Token()
		if err == io.EOF {
			break
		}
		if err != nil {
			return nil, errInvalid
		}

		parent := stack[len(stack)-1]
		switch t := token.(type) {
		case xml.StartElement:
			e, ok := newElement(t)
			count++
			if !ok || count > elementsMax {
				return nil, errInvalid
			}
			parent.children = append(parent.children, e)
			stack = append(stack, e)
		case xml.EndElement:
			stack = stack[:len(stack)-1]
		case xml.CharData:
			if len(stack) > 1 {
				parent.children = append(parent.children, &xmlElement{text: string(t)})
			} else if len(bytes.Trim(t, " \t\r\n\uFEFF")) > 0 {
				return nil, errInvalid
			}
		}
	}

	switch tops := stack[0].children; len(tops) {
	case 0:
		return nil, nil
	case 1:
		return tops[0], nil
	}
	return nil, errInvalid
}

// newElement refuses the names that encoding/xml accepts although other parsers would refuse them in an answer.
func newElement(t xml.StartElement) (*xmlElement, bool) {
	valid := func(n xml.Name) bool {
		_, err := xml.NewDecoder(strings.NewReader("<" + n.Local + "/>")).Token()
		return err == nil && !strings.Contains(n.Local, ":") && len(n.Space) <= namespaceSizeMax &&
			n.Space != "xmlns" && n.Space != "http://www.w3.org/2000/xmlns/"
	}
	e := &xmlElement{name: t.Name}
	for _, a := range t.Attr {
		switch {
		case a.Name.Space == "xmlns" && a.Value == "":
			return nil, false
		case a.Name.Space == "xmlns", a.Name == xml.Name{Local: "xmlns"}:
		case !valid(a.Name), slices.ContainsFunc(e.attrs, func(b xml.Attr) bool { return b.Name == a.Name }),
			len(e.attrs) == 32:
			return nil, false
		default:
			e.attrs = append(e.attrs, a)
		}
	}
	return e, valid(t.Name) && t.Name.Space != xmlNamespace
}

// child returns the first child with this name in DAV's namespace, or nil. Like the other methods, it accepts nil.
func (e *xmlElement) child(local string) *xmlElement {
	for _, c := range e.elements() {
		if c.name == (xml.Name{Space: davNamespace, Local: local}) {
			return c
		}
	}
	return nil
}

// elements returns the children without the text between them.
func (e *xmlElement) elements() []*xmlElement {
	if e == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(e.children), func(c *xmlElement) bool { return c.name.Local == "" })
}

// content returns the XML inside e, for a document that declares the prefix D and no default namespace.
func (e *xmlElement) content() string {
	if e == nil {
		return ""
	}
	var b strings.Builder
	for _, c := range e.children {
		b.WriteString(c.String())
	}
	return b.String()
}

// String returns the XML of e, for the same kind of document.
func (e *xmlElement) String() string {
	if e.name.Local == "" {
		return escapeXML(e.text)
	}
	attrs := ""
	for i, a := range e.attrs {
		switch a.Name.Space {
		case "":
			attrs += " "
		case xmlNamespace:
			attrs += " xml:"
		default:
			attrs += fmt.Sprintf(` xmlns:a%d="%s" a%[1]d:`, i, escapeXML(a.Name.Space))
		}
		attrs += a.Name.Local + `="` + escapeXML(a.Value) + `"`
	}
	return formatTag(e.name, attrs, e.content())
}

// formatTag returns an element with this content. It uses prefixes, because Windows does not understand default
// namespaces.
func formatTag(name xml.Name, attrs, content string) string {
	full := name.Local
	switch name.Space {
	case "":
	case davNamespace:
		full = "D:" + full
	default:
		full = "x:" + full
		attrs = ` xmlns:x="` + escapeXML(name.Space) + `"` + attrs
	}
	if content == "" {
		return "<" + full + attrs + "/>"
	}
	return "<" + full + attrs + ">" + content + "</" + full + ">"
}

// escapeXML returns text for XML. Bytes that XML cannot carry become U+FFFD.
func escapeXML(text string) string {
	var b strings.Builder
	_ = xml.EscapeText(&b, []byte(text)) // a Builder does not fail
	return b.String()
}

// readXMLBody returns the top element of the request's body, which must have this name. It is nil for an empty body.
func (q *request) readXMLBody(local string) (*xmlElement, error) {
	text, err := io.ReadAll(io.LimitReader(q.r.Body, documentMax+1))
	if err != nil {
		return nil, err
	}
	if len(text) > documentMax {
		return nil, statusError{http.StatusRequestEntityTooLarge, "the XML is too long"}
	}
	top, err := parseXML(text)
	if top != nil && top.name != (xml.Name{Space: davNamespace, Local: local}) {
		return nil, badRequest("the body must be a " + local)
	}
	return top, err
}

func (q *request) answerXML(status int, text string) error {
	q.w.Header().Set("Content-Type", xmlContentType)
	q.w.WriteHeader(status)
	_, err := io.WriteString(q.w, xmlHead+text)
	return err
}

// propstat returns properties with their status, or nothing if there are none.
func propstat(status int, properties string) string {
	if properties == "" {
		return ""
	}
	return fmt.Sprintf("<D:propstat><D:prop>%s</D:prop><D:status>HTTP/1.1 %d %s</D:status></D:propstat>", properties,
		status, http.StatusText(status))
}
