package integration

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"dfs/integration/harness"
)

func (h household) linksEndWithTheirObjects(t *testing.T) {
	const asNobody = `setpriv --reuid 65534 sh -ec `
	share := func(dir string) (file, folder *davServer) {
		harness.Shell(t, h.peer.Mount, `mkdir -pm 777 $0/d; echo old >$0/d/f`, dir)
		return h.serve(t, "link add "+dir+"/d/f"), h.serve(t, "link add "+dir+"/d")
	}
	for i, c := range []struct {
		script       string
		file, folder int
	}{
		{`sed -i s/old/new/ d/f`, 200, 200},
		{asNobody + `'mv d/f d/f~; echo new >d/f; rm -f d/f~'`, 200, 200},
		{`mv d/f d/g; ` + asNobody + `'echo new >d/f'`, 410, 200},
		{`rm d/f; echo new >d/f`, 410, 200},
		{`rm -r d`, 410, 410},
		{`rm -r d; $0 trash restore d`, 410, 410},
		{`mv d e; mkdir d; echo new >d/f`, 410, 410},
	} {
		dir := fmt.Sprint("shared", i)
		file, folder := share(dir)
		harness.Shell(t, h.peer.Path(dir), c.script, harness.Program("dfsctl"))
		h.try(file, c.file, "GET f", "old\n")
		h.try(folder, c.folder, "GET f", "old\n")
	}

	file, folder := share("before-update")
	harness.Shell(t, h.state, `sed -i '/"object"/d' access.json`)
	until(t, "older links are bound", func() bool {
		text, _ := os.ReadFile(filepath.Join(h.state, "access.json"))
		return bytes.Contains(text, []byte(`"object"`))
	})
	h.try(folder, 200, "GET f")
	harness.Shell(t, h.peer.Path("before-update"), `rm d/f; echo new >d/f`)
	h.try(file, 410, "GET f")
}
