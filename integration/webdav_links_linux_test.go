package integration

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"dfs/integration/harness"
)

func (fx davFixture) checkLinksEndWithTargets(t *testing.T) {
	const asNobody = `setpriv --reuid 65534 sh -ec `
	createLinks := func(dir string) (file, folder *davServer) {
		harness.Shell(t, fx.peer.Mount, `mkdir -pm 777 $0/d; echo old >$0/d/f`, dir)
		return fx.runServe(t, "link add "+dir+"/d/f"), fx.runServe(t, "link add "+dir+"/d")
	}
	for i, tc := range []struct {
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
		file, folder := createLinks(dir)
		harness.Shell(t, fx.peer.Path(dir), tc.script, harness.Program("dfsctl"))
		fx.request(file, tc.file, "GET f", "old\n")
		fx.request(folder, tc.folder, "GET f", "old\n")
	}

	file, folder := createLinks("before-update")
	harness.Shell(t, fx.state, `sed -i '/"object"/d' access.json`)
	waitUntil(t, "older links are bound", func() bool {
		text, _ := os.ReadFile(filepath.Join(fx.state, "access.json"))
		return bytes.Contains(text, []byte(`"object"`))
	})
	fx.request(folder, 200, "GET f")
	harness.Shell(t, fx.peer.Path("before-update"), `rm d/f; echo new >d/f`)
	fx.request(file, 410, "GET f")
}
