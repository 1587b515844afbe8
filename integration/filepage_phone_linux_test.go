package integration

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
)

// flakyProxy lies between the browser and the server, and breaks connections.
type flakyProxy struct {
	server          http.Handler
	down            atomic.Bool
	noThumbs        atomic.Bool
	abortedRequests atomic.Int64 // counts the requests that these two have ended
	cutAfter        atomic.Int64 // the next upload breaks after so many bytes, and the signal stays down
	lostAnswers     atomic.Int64 // so many uploads still lose their answers
	resumedAt       atomic.Value // the offset of the last upload
}

func (p *flakyProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if p.down.Load() || (p.noThumbs.Load() && strings.Contains(r.URL.Path, "/thumb/")) {
		p.abortedRequests.Add(1)
		panic(http.ErrAbortHandler)
	}
	if r.Method == http.MethodPatch && r.ContentLength > 0 {
		p.resumedAt.Store(r.URL.Query().Get("at"))
		cut := p.cutAfter.Swap(0)
		if cut > 0 {
			p.down.Store(true)
			r.Body = io.NopCloser(io.MultiReader(io.LimitReader(r.Body, cut), iotest.ErrReader(io.ErrUnexpectedEOF)))
		}
		if cut > 0 || p.lostAnswers.Add(-1) >= 0 {
			p.server.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
	}
	p.server.ServeHTTP(w, r)
}

func TestFilePageToleratesUnreliableNetwork(t *testing.T) {
	f := openFilePage(t)
	server, err := url.Parse(f.server.url)
	must(t, err)
	proxy := httputil.NewSingleHostReverseProxy(server)
	proxy.Transport = f.server.client.Transport
	proxy.ErrorLog = log.New(io.Discard, "", 0)
	flaky := &flakyProxy{server: proxy}
	front := httptest.NewServer(flaky)
	t.Cleanup(front.Close)
	f.server.url = front.URL + "/"

	f.checkUploadsRetry(flaky)
	f.checkLargeUploadsResume(flaky)
	f.checkKeepBoth(flaky)
	f.checkTilesAndScrolling(flaky)

	for _, e := range f.Errors() {
		if !strings.Contains(e, `"source":"network"`) {
			t.Error(e)
		}
	}
}

// pickFiles chooses files for an upload. files is JavaScript for pairs of a name and a content.
func (f filePage) pickFiles(files string) {
	f.Eval(`{ const chosen = new DataTransfer(), field = document.getElementById('pick')
		for (const [name, text] of `+files+`) chosen.items.add(new File([text], name))
		field.files = chosen.files
		field.dispatchEvent(new Event('change')) }`, nil)
}

func (f filePage) checkUploadsRetry(proxy *flakyProxy) {
	must(f.t, os.Mkdir(f.peer.Path("home", "Many"), 0o755))
	f.login("Many/")
	proxy.cutAfter.Store(2)
	proxy.lostAnswers.Store(10)
	f.pickFiles("Array.from({ length: 60 }, (_, i) => [i, 'number ' + i])")

	f.awaitNotice("Waiting for the connection")
	saveScreenshots(f.Browser, "page-waiting")
	proxy.down.Store(false)
	f.awaitNotice("Uploaded 60 files.")

	var names []string
	for i := range 60 {
		names = append(names, fmt.Sprint(i))
		f.wantContent("Many/"+names[i], "number "+names[i])
	}
	f.awaitListing(names...)
}

func (f filePage) checkLargeUploadsResume(proxy *flakyProxy) {
	for _, name := range []string{"same page", "next page", "changed"} {
		localPath := filepath.Join(f.t.TempDir(), name)
		film := seededBytes(1, 16<<20)
		must(f.t, os.WriteFile(localPath, film, 0o644))
		f.login("")
		f.Eval("addEventListener('beforeunload', e => e.stopImmediatePropagation())", nil)

		proxy.cutAfter.Store(15 << 20) // more than sockets hold, so the server has stored some
		f.ChooseFile("#pick", localPath)
		f.awaitNotice("Waiting for the connection")
		if _, err := os.Stat(f.peer.Path("home", name)); err == nil {
			f.t.Errorf("%s: a part has the name", name)
		}

		if name == "changed" {
			film[0]++
			must(f.t, os.WriteFile(localPath, film, 0o644))
		}
		if name != "same page" {
			f.Navigate("about:blank")
			f.Wait("the end of the page", "!document.querySelector('h1')")
			proxy.down.Store(false)
			f.login("")
			f.ChooseFile("#pick", localPath)
		}

		proxy.down.Store(false)
		f.awaitNotice("Uploaded 1 file.")
		f.wantContent(name, string(film))
		if offset := proxy.resumedAt.Load(); (offset == "0") != (name == "changed") {
			f.t.Errorf("%s: the upload went on at byte %s", name, offset)
		}
	}
}

func (f filePage) checkKeepBoth(proxy *flakyProxy) {
	f.writeFile("Twins/Mu\u0308ller", "old")
	f.login("Twins/")
	f.pickFiles("[['image.jpg', 'a'], ['image.jpg', 'b'], ['image.jpg', 'c']]")
	f.awaitNotice("Uploaded 3 files.")

	proxy.lostAnswers.Store(2)
	f.pickFiles("[['image.jpg', 'd'], ['Müller', 'new']]")
	f.Wait("the question", "document.querySelector('dialog')?.innerText.includes('10 minutes')")
	saveScreenshots(f.Browser, "page-keep-both")
	f.click("dialog", "Keep both")
	f.awaitNotice("Uploaded 2 files.")
	f.awaitListing("Mu\u0308ller", "Müller (2)", "image (2).jpg", "image (3).jpg", "image (4).jpg", "image.jpg")
	for name, want := range map[string]string{
		"image.jpg":     "a",
		"image (2).jpg": "b",
		"image (3).jpg": "c",
		"image (4).jpg": "d",
		"Mu\u0308ller":  "old",
		"Müller (2)":    "new",
	} {
		f.wantContent("Twins/"+name, want)
	}
}

func (f filePage) checkTilesAndScrolling(proxy *flakyProxy) {
	f.writeFile("Camera/IMG_0.jpg", makePhoto(f.t, 0))
	f.writeFile("photo", makePhoto(f.t, 1))
	for i := 1; i < 60; i++ {
		for _, name := range []string{"Camera/IMG_%d.jpg", "Camera/._IMG_%d.jpg", "Camera/IMG_%d.CR2"} {
			must(f.t, os.Link(f.peer.Path("home", "photo"), f.peer.Path("home", fmt.Sprintf(name, i))))
		}
	}

	proxy.abortedRequests.Store(0)
	proxy.noThumbs.Store(true)
	f.login("Camera/")
	waitUntil(f.t, "failed tiles", func() bool { return proxy.abortedRequests.Load() >= 12 })
	proxy.noThumbs.Store(false)
	f.Wait("the tiles", photosLoadedJS)
	f.Wait("a photo first", "document.querySelector('.name a, .tiles a').title === 'IMG_0.jpg'")
	saveScreenshots(f.Browser, "page-raw")
	f.SetViewport(390, 800, false)

	const firstTileJS = `(img => { const canvas = document.createElement('canvas')
		return img.naturalWidth && (canvas.getContext('2d').drawImage(img, 0, 0), canvas.toDataURL())
	})(document.querySelector('.tiles img'))`
	f.Eval("window.before = "+firstTileJS, nil)
	local := filepath.Join(f.t.TempDir(), "IMG_0.jpg")
	must(f.t, os.WriteFile(local, []byte(makePhoto(f.t, 5)), 0o644))
	f.ChooseFile("#pick", local)
	f.click("dialog", "Replace")
	f.Wait("the new tile", "![0, window.before].includes("+firstTileJS+")")

	f.Eval("scrollTo(0, 1500); location.hash = '#/files/Many'", nil)
	f.Wait("the top of another folder", showsTextJS("9 B")+" && "+showsTextJS("Many")+" && scrollY === 0")
	f.Eval("history.back()", nil)
	f.Wait("the old position", "document.querySelector('.tiles') && scrollY === 1500")

	f.click(".tiles", "IMG_1.jpg")
	f.click(".viewer", "close")
	f.Wait("the photo that was viewed last", "scrollY < 300")
}
