package integration

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/integration/browser"
	"dfs/integration/harness"
	"dfs/net/fault"
)

// blocksPage is the first screen of the dashboard of a `dfsd dev`.
type blocksPage struct {
	*browser.Browser
	t    *testing.T
	peer *admin.Client
}

func openDevPage(t *testing.T, b *browser.Browser, withMount bool, flags ...string) blocksPage {
	dir := filepath.Join(t.TempDir(), "my run")
	dev := exec.Command(harness.Program("dfsd"), "dev", "--dir", dir, fmt.Sprint("--no-mount=", !withMount))
	dev.Args = append(dev.Args, flags...)
	out := &outputWatcher{found: make(chan struct{}), want: "Ctrl-C"}
	dev.Stdout, dev.Stderr = out, out
	must(t, dev.Start())

	exited := make(chan struct{})
	go func() {
		defer close(exited)
		dev.Wait()
	}()
	t.Cleanup(func() {
		dev.Process.Signal(syscall.SIGINT)
		<-exited
	})

	select {
	case <-out.found:
	case <-exited:
		t.Fatal(out.String())
	}

	b.SetViewport(1280, 900, false)
	b.Navigate(regexp.MustCompile(`http://\S+/login/\S+`).FindString(out.String()))
	b.Wait("three peers", "document.querySelectorAll('#blocks .dot.alive').length === 3")
	return blocksPage{b, t, admin.NewClient(filepath.Join(dir, "1", "data"))}
}

func (p blocksPage) selectOption(list, value string) {
	p.Eval(fmt.Sprintf(`{
		const list = document.querySelector('select[name=%s]')
		list.value = %q
		list.dispatchEvent(new Event('change', { bubbles: true }))
	}`, list, value), nil)
}

// countCellsJS returns JavaScript that counts the cells of the block map that a selector finds.
func countCellsJS(selector string) string {
	return fmt.Sprintf(`[...document.querySelectorAll(%q)]
		.reduce((n, path) => n + (path.getAttribute('d')?.match(/M/g).length ?? 0), 0)`, selector)
}

// awaitStopCommands waits until exactly these peers have a command that stops them.
func (p blocksPage) awaitStopCommands(peers string) {
	p.t.Helper()
	p.Wait("commands to stop ["+peers+"]", fmt.Sprintf(
		"[...document.querySelectorAll('.holder:has(.stop)')].map(e => e.dataset.key).join() === %q", peers))
}

// displayedCommand returns a command that the page shows.
func (p blocksPage) displayedCommand(selector string) *exec.Cmd {
	line := ""
	text := fmt.Sprintf("document.querySelector(%q)?.textContent", selector+" code")
	p.Wait(selector, "window.line = "+text)
	p.Eval("window.line", &line)
	return exec.Command("sh", "-c", "exec "+line)
}

// wantDownload checks the bytes behind the first link for a download.
func (p blocksPage) wantDownload(want []byte) {
	p.t.Helper()
	var got [sha256.Size]byte
	p.Eval(`fetch(document.querySelector('main a[download]').href).then(r => r.arrayBuffer())
		.then(b => crypto.subtle.digest('SHA-256', b)).then(sum => [...new Uint8Array(sum)])`, &got)
	if got != sha256.Sum256(want) {
		p.t.Error("the download has other bytes")
	}
}

// privateFile returns the path of the shown file, and checks that others cannot reach it.
func (p blocksPage) privateFile() (path string) {
	p.Eval("'/' + decodeURIComponent(localStorage.blocks)", &path)
	for name, want := range map[string]string{path: "0600", filepath.Dir(path): "0700"} {
		if st, err := p.peer.Stat(p.t.Context(), name); err != nil || st.Mode != want {
			p.t.Errorf("%s has the mode %s (%v)", name, st.Mode, err)
		}
	}
	return path
}

func (p blocksPage) makeLocalFile(name string, size int) (string, []byte) {
	source, data := ctlClient{t: p.t}.makeLocalFile(size, 0o644)
	name = filepath.Join(filepath.Dir(source), name)
	must(p.t, os.Rename(source, name))
	must(p.t, os.Chtimes(name, localDate, localDate))
	return name, data
}

// localDate is the date of the files that a browser uploads.
var localDate = time.Date(2019, 5, 4, 3, 2, 1, 0, time.UTC)

func (p blocksPage) wantLocalDate(path string) {
	p.t.Helper()
	st, err := p.peer.Status(p.t.Context())
	must(p.t, err)

	var date time.Time
	if st.Self.Mount != "" {
		info, err := os.Stat(st.Self.Mount + path)
		must(p.t, err)
		date = info.ModTime()
	} else {
		must(p.t, p.peer.GetFile(p.t.Context(), path, func(e admin.FileEntry, _ io.Reader) error {
			date = e.Mtime
			return nil
		}))
	}
	if !date.Equal(localDate) {
		p.t.Errorf("%q has the date %v, want %v", path, date, localDate)
	}
}

func TestDashboardShowsBlocksOfDroppedFile(t *testing.T) {
	harness.Parallel(t)
	for name, withMount := range map[string]bool{"mounted": true, "bare": false} {
		t.Run(name, func(t *testing.T) {
			if withMount {
				harness.NeedFUSE(t)
			}
			p := openDevPage(t, browser.Open(t), withMount)
			saveScreenshots(p.Browser, "blocks-none")
			if _, err := p.peer.Stat(t.Context(), "/blocks"); !errors.Is(err, fault.NotExist) {
				t.Errorf("a plain dev has made the sample's folder: %v", err)
			}
			p.checkSmallUnitLimit()
			p.checkStoppedPeer()
			if !withMount {
				p.checkFilesWithoutMount()
			}
		})
	}
}

func TestDashboardShowsSampleUntilFileIsChosen(t *testing.T) {
	harness.Parallel(t)
	for name, withMount := range map[string]bool{"mounted": true, "bare": false} {
		t.Run(name, func(t *testing.T) {
			if withMount {
				harness.NeedFUSE(t)
			}
			p := openDevPage(t, browser.Open(t), withMount, "--sample")
			const headingJS = "document.querySelector('#blocks h2')?.textContent"
			p.Wait("the sample", headingJS+" === 'The blocks of sample.txt'")
			p.Wait("two copies of its blocks", countCellsJS("#blocks .holder .held")+" === 24")
			saveScreenshots(p.Browser, "blocks-sample")

			localPath, _ := p.makeLocalFile("mine", 1000)
			p.ChooseFile("#pick-drop", localPath)
			p.Wait("the dropped file", headingJS+" === 'The blocks of mine'")

			if path := p.privateFile(); !strings.HasPrefix(path, "/drop-") {
				t.Errorf("the upload went to %s", path)
			}

			p.Eval("window.before = true; location.reload()", nil)
			p.Wait("that file after a reload", "!window.before && "+headingJS+" === 'The blocks of mine'")
		})
	}
}

func (p blocksPage) checkSmallUnitLimit() {
	localPath, _ := p.makeLocalFile("large", 4096*512+1)
	p.selectOption("unit", "512")
	p.ChooseFile("#pick-drop", localPath)
	p.Wait("the next unit", showsTextJS("in 513 extents")+` && !document.querySelector('option[value="512"]')`)
	saveScreenshots(p.Browser, "blocks-many")
}

func (p blocksPage) checkStoppedPeer() {
	localPath, data := p.makeLocalFile("50% & more?#.bin", 120*512)
	p.selectOption("copies", "1")
	p.Drop("h1", localPath) // beside the card
	p.Wait("one copy", showsTextJS("50% & more?#.bin")+" && "+countCellsJS(".held")+" === 15")
	p.Wait("no stop of the only holder", "!document.querySelector('.holder:has(.held):has(.stop)')")
	firstPath := p.privateFile()
	p.wantLocalDate(firstPath)

	p.selectOption("copies", "2")
	p.selectOption("unit", "512")
	p.selectOption("policy", "local-first")
	pressButton(p.Browser, "Store it again")
	p.Wait("two copies", countCellsJS(".held")+" === 240 && "+countCellsJS("[data-key=peer-1] .held")+" === 120")
	if st, err := p.peer.Stat(p.t.Context(), firstPath); err != nil || st.Extents != 15 ||
		p.privateFile() == firstPath {
		p.t.Errorf("the second drop has replaced the first: %+v (%v)", st, err)
	}
	p.awaitStopCommands("peer-2,peer-3")

	p.selectOption("copies", "3") // so only the majority forbids a second stop
	pressButton(p.Browser, "Store it again")
	p.Wait("three copies", countCellsJS(".held")+" === 360")
	saveScreenshots(p.Browser, "blocks")

	if out, err := p.displayedCommand("[data-key=peer-3] .stop").CombinedOutput(); err != nil {
		p.t.Fatalf("%v: %s", err, out)
	}
	p.Wait("amber", countCellsJS("[data-key=peer-3] .amber")+" === 120 && "+showsTextJS("still whole without peer-3."))
	p.awaitStopCommands("")
	p.wantDownload(data)

	startCmd := p.displayedCommand("[data-key=peer-3] .start")
	saveScreenshots(p.Browser, "blocks-amber")
	must(p.t, startCmd.Start())
	go startCmd.Wait() // dfsd dev stops it
	p.awaitStopCommands("peer-2,peer-3")

	p.Eval("window.before = true; location.reload()", nil)
	p.Wait("the same file after a reload", "!window.before && "+countCellsJS(".held")+" === 360")
	for _, e := range p.Errors() {
		p.t.Error(e)
	}
}

func (p blocksPage) checkFilesWithoutMount() {
	must(p.t, p.peer.MakePrivateDir(p.t.Context(), "/caf\xe9 #"))
	p.Eval("location.hash = '#/files/'", nil)
	p.Wait("the folders", showsTextJS("drop-"))
	p.Eval("document.querySelector('td a').click()", nil)
	p.Wait("an empty folder", showsTextJS("Nothing is here yet"))

	localPath, data := p.makeLocalFile(hostileMarkup, 3000)
	p.ChooseFile("#pick", localPath)
	p.Wait("the upload", showsTextJS(hostileMarkup))
	p.wantLocalDate("/caf\xe9 #/" + hostileMarkup)

	sameNamePath, _ := p.makeLocalFile(hostileMarkup, 10)
	p.Drop("main .card", sameNamePath)
	p.Wait("a refusal", "document.getElementById('console').textContent.includes('the name is taken')")
	p.wantDownload(data)
	saveScreenshots(p.Browser, "files-unmounted")

	p.Eval("document.querySelector('td a').click()", nil)
	p.Wait("the chosen file", showsTextJS("The blocks of "+hostileMarkup)+" && "+countCellsJS(".held")+" === 2")
	must(p.t, p.peer.RemoveFile(p.t.Context(), "/caf\xe9 #/"+hostileMarkup))
	p.Wait("no file after its removal", showsTextJS("Peers and their blocks"))
}
