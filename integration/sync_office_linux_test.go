package integration

import (
	"testing"

	"dfs/integration/harness"
)

func TestSyncCarriesDocumentsThatLibreOfficeKeepsOpen(t *testing.T) {
	harness.NeedProgram(t, "lowriter", "libreoffice-writer python3-uno")
	_, ann := startAnnsLaptop(t)
	harness.Shell(t, "testdata", `install -m 644 writer.py "$0"`, ann.home)
	ann.startSync()
	ann.run("mkdir docs; dfsctl sync add docs $D/ann/docs", 0)
	ann.run("/usr/bin/python3 writer.py docs/a.odt $D/ann/docs/a.odt $D/ann/docs/b.docx docs/b.docx >times", 0)
	t.Log(harness.Shell(t, ann.home, "cat times"))
	ann.run("dfsctl sync list --wait; echo [ $(ls docs) $(ls $D/ann/docs) ]", 0, "[ a.odt b.docx a.odt b.docx ]")
}
