package synced

import (
	"archive/zip"
	"io"
	"strings"
	"testing"
)

func zipDocument(text string) string {
	var b strings.Builder
	z := zip.NewWriter(&b)
	part, _ := z.CreateHeader(&zip.FileHeader{Name: "content.xml"})
	io.WriteString(part, text)
	z.Close()
	return b.String()
}

func (s *site) saveAndKeepOpen(name, data string) *memInode {
	s.write(name, data)
	s.find(name).writers = 1
	return s.find(name)
}

func TestOpenDocumentSyncsInOneRound(t *testing.T) {
	sim := newSimWithFiles(t)
	for _, text := range []string{"first", "other", "a longer one"} {
		sim.a.saveAndKeepOpen("d/up.odt", zipDocument(text))
		sim.drive.saveAndKeepOpen("down.XLSX", zipDocument(text+"!"))
		sim.must(sim.a.runRound())
		for _, s := range []*site{sim.a.site, sim.drive} {
			s.requireFiles("d/up.odt", zipDocument(text), "down.XLSX", zipDocument(text+"!"))
		}
	}
	sim.converge()
}

func TestOtherOpenFilesWait(t *testing.T) {
	sim := newSimWithFiles(t)
	document := zipDocument("text")
	sim.hook = func(c *treeCall) { sim.require(c.op != "create" || c.side != drive, "%s is sent in vain", c.path) }
	for name, data := range map[string]string{
		"a.zip":     document,
		"cut.odt":   document[:len(document)-1],
		"empty.odt": "",
		"mixed.odt": strings.Replace(document, "text", "next", 1),
	} {
		sim.a.saveAndKeepOpen(name, data)
		sim.syncUntilIdle()
		sim.a.requireStuck(name, "close it")
	}
	sim.drive.requireFiles()
}

// A write through a mapping may leave the times as they are.
func TestDocumentTornAtAnyCallIsNotSynced(t *testing.T) {
	torn := strings.Replace(zipDocument("text"), "text", "next", 1)
	tearDocument := disruption{"a write", func(sim *simulation, _ *treeCall) { sim.a.find("a.odt").data = torn }}
	injectAtEveryCall(t, 1, []disruption{tearDocument},
		func(sim *simulation) { sim.a.saveAndKeepOpen("a.odt", zipDocument("text")) },
		func(sim *simulation) { sim.require(sim.drive.files()["a.odt"] != torn, "it has travelled") })
}

func TestOpenDocumentKeepsItsName(t *testing.T) {
	for _, change := range []func(*site){
		func(s *site) { s.write("d/a.odt", zipDocument("theirs")) },
		func(s *site) { s.move("d/a.odt", "d/b.odt") },
		func(s *site) { s.move("d", "e") },
		func(s *site) { s.remove("d") },
		func(s *site) { s.write("d", "a file") },
	} {
		for _, save := range [][2]string{{"d/a.odt", "first"}, {"d/a.odt", "mine"}, {"d/new.odt", "mine"}} {
			sim := newSimWithFiles(t, "d/a.odt", zipDocument("first"))
			openFile := sim.a.saveAndKeepOpen(save[0], zipDocument(save[1]))
			change(sim.drive)
			sim.syncUntilIdle()
			sim.require(sim.a.find(save[0]) == openFile, "the open document has lost its name")
			openFile.writers = 0
			sim.converge()
		}
	}
}
