package synced

import (
	"archive/zip"
	"io"
	"strings"
	"testing"
)

func zipped(text string) string {
	var b strings.Builder
	z := zip.NewWriter(&b)
	part, _ := z.CreateHeader(&zip.FileHeader{Name: "content.xml"})
	io.WriteString(part, text)
	z.Close()
	return b.String()
}

func (p *place) saveAndKeepOpen(name, data string) *inode {
	p.write(name, data)
	p.find(name).writers = 1
	return p.find(name)
}

func TestOpenDocumentTravelsInOneRound(t *testing.T) {
	w := worldWith(t)
	for _, text := range []string{"first", "other", "a longer one"} {
		w.a.saveAndKeepOpen("d/up.odt", zipped(text))
		w.drive.saveAndKeepOpen("down.XLSX", zipped(text+"!"))
		w.must(w.a.round())
		for _, p := range []*place{w.a.place, w.drive} {
			p.has("d/up.odt", zipped(text), "down.XLSX", zipped(text+"!"))
		}
	}
	w.converge()
}

func TestOtherOpenFilesWait(t *testing.T) {
	w := worldWith(t)
	whole := zipped("text")
	w.hook = func(c *call) { w.require(c.op != "create" || c.side != drive, "%s is sent in vain", c.path) }
	for name, data := range map[string]string{"a.zip": whole, "cut.odt": whole[:len(whole)-1], "empty.odt": "",
		"mixed.odt": strings.Replace(whole, "text", "next", 1)} {
		w.a.saveAndKeepOpen(name, data)
		w.settle()
		w.a.isStuck(name, "close it")
	}
	w.drive.has()
}

// A write through a mapping may leave the times as they are.
func TestDocumentThatIsTornAtAnyCallStaysBehind(t *testing.T) {
	torn := strings.Replace(zipped("text"), "text", "next", 1)
	tear := accident{"a write", func(w *world, _ *call) { w.a.find("a.odt").data = torn }}
	atEveryCall(t, 1, []accident{tear}, func(w *world) { w.a.saveAndKeepOpen("a.odt", zipped("text")) },
		func(w *world) { w.require(w.drive.files()["a.odt"] != torn, "it has travelled") })
}

func TestOpenDocumentKeepsItsName(t *testing.T) {
	for _, change := range []func(*place){
		func(p *place) { p.write("d/a.odt", zipped("theirs")) },
		func(p *place) { p.move("d/a.odt", "d/b.odt") },
		func(p *place) { p.move("d", "e") },
		func(p *place) { p.remove("d") },
		func(p *place) { p.write("d", "a file") },
	} {
		for _, save := range [][2]string{{"d/a.odt", "first"}, {"d/a.odt", "mine"}, {"d/new.odt", "mine"}} {
			w := worldWith(t, "d/a.odt", zipped("first"))
			open := w.a.saveAndKeepOpen(save[0], zipped(save[1]))
			change(w.drive)
			w.settle()
			w.require(w.a.find(save[0]) == open, "the open document has lost its name")
			open.writers = 0
			w.converge()
		}
	}
}
