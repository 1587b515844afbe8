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

// weakSignal lies between the browser and the server, and breaks connections.
type weakSignal struct {
	server    http.Handler
	down      atomic.Bool
	noThumbs  atomic.Bool
	broken    atomic.Int64 // counts the requests that these two have ended
	cutAfter  atomic.Int64 // the next upload breaks after so many bytes, and the signal stays down
	unheard   atomic.Int64 // so many uploads still lose their answers
	resumedAt atomic.Value // the offset of the last upload
}

func (s *weakSignal) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.down.Load() || (s.noThumbs.Load() && strings.Contains(r.URL.Path, "/thumb/")) {
		s.broken.Add(1)
		panic(http.ErrAbortHandler)
	}
	if r.Method == http.MethodPatch && r.ContentLength > 0 {
		s.resumedAt.Store(r.URL.Query().Get("at"))
		cut := s.cutAfter.Swap(0)
		if cut > 0 {
			s.down.Store(true)
			r.Body = io.NopCloser(io.MultiReader(io.LimitReader(r.Body, cut), iotest.ErrReader(io.ErrUnexpectedEOF)))
		}
		if cut > 0 || s.unheard.Add(-1) >= 0 {
			s.server.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
	}
	s.server.ServeHTTP(w, r)
}

func TestFilePageOnAPhone(t *testing.T) {
	f := openFilePage(t)
	server, err := url.Parse(f.s.url)
	must(t, err)
	proxy := httputil.NewSingleHostReverseProxy(server)
	proxy.Transport = f.s.client.Transport
	proxy.ErrorLog = log.New(io.Discard, "", 0)
	signal := &weakSignal{server: proxy}
	front := httptest.NewServer(signal)
	t.Cleanup(front.Close)
	f.s.url = front.URL + "/"

	f.uploadsOutlastGaps(signal)
	f.largeUploadsResume(signal)
	f.keepsBoth(signal)
	f.tilesAndPositions(signal)

	for _, e := range f.Errors() {
		if !strings.Contains(e, `"source":"network"`) {
			t.Error(e)
		}
	}
}

// pick chooses files for an upload. files is JavaScript for pairs of a name and a content.
func (f filePage) pick(files string) {
	f.Eval(`{ const chosen = new DataTransfer(), field = document.getElementById('pick')
		for (const [name, text] of `+files+`) chosen.items.add(new File([text], name))
		field.files = chosen.files
		field.dispatchEvent(new Event('change')) }`, nil)
}

func (f filePage) uploadsOutlastGaps(signal *weakSignal) {
	must(f.t, os.Mkdir(f.p.Path("home", "Many"), 0o755))
	f.login("Many/")
	signal.cutAfter.Store(2)
	signal.unheard.Store(10)
	f.pick("Array.from({ length: 60 }, (_, i) => [i, 'number ' + i])")
	f.tells("Waiting for the connection")
	pictures(f.Browser, "page-waiting")
	signal.down.Store(false)
	f.tells("Uploaded 60 files.")
	var names []string
	for i := range 60 {
		names = append(names, fmt.Sprint(i))
		f.has("Many/"+names[i], "number "+names[i])
	}
	f.lists(names...)
}

func (f filePage) largeUploadsResume(signal *weakSignal) {
	for _, name := range []string{"same page", "next page", "changed"} {
		local := filepath.Join(f.t.TempDir(), name)
		film := content(1, 16<<20)
		must(f.t, os.WriteFile(local, film, 0o644))
		f.login("")
		f.Eval("addEventListener('beforeunload', e => e.stopImmediatePropagation())", nil)

		signal.cutAfter.Store(15 << 20) // more than sockets hold, so the server has stored some
		f.ChooseFile("#pick", local)
		f.tells("Waiting for the connection")
		if _, err := os.Stat(f.p.Path("home", name)); err == nil {
			f.t.Errorf("%s: a part has the name", name)
		}

		if name == "changed" {
			film[0]++
			must(f.t, os.WriteFile(local, film, 0o644))
		}
		if name != "same page" {
			f.Navigate("about:blank")
			f.Wait("the end of the page", "!document.querySelector('h1')")
			signal.down.Store(false)
			f.login("")
			f.ChooseFile("#pick", local)
		}

		signal.down.Store(false)
		f.tells("Uploaded 1 file.")
		f.has(name, string(film))
		if at := signal.resumedAt.Load(); (at == "0") != (name == "changed") {
			f.t.Errorf("%s: the upload went on at byte %s", name, at)
		}
	}
}

func (f filePage) keepsBoth(signal *weakSignal) {
	f.write("Twins/Mu\u0308ller", "old")
	f.login("Twins/")
	f.pick("[['image.jpg', 'a'], ['image.jpg', 'b'], ['image.jpg', 'c']]")
	f.tells("Uploaded 3 files.")
	signal.unheard.Store(2)
	f.pick("[['image.jpg', 'd'], ['Müller', 'new']]")
	f.Wait("the question", "document.querySelector('dialog')?.innerText.includes('The trash keeps them')")
	pictures(f.Browser, "page-keep-both")
	f.click("dialog", "Keep both")
	f.tells("Uploaded 2 files.")
	f.lists("Mu\u0308ller", "Müller (2)", "image (2).jpg", "image (3).jpg", "image (4).jpg", "image.jpg")
	for name, want := range map[string]string{"image.jpg": "a", "image (2).jpg": "b", "image (3).jpg": "c",
		"image (4).jpg": "d", "Mu\u0308ller": "old", "Müller (2)": "new"} {
		f.has("Twins/"+name, want)
	}
}

func (f filePage) tilesAndPositions(signal *weakSignal) {
	f.write("Camera/IMG_0.jpg", photo(f.t, 0))
	f.write("photo", photo(f.t, 1))
	for i := 1; i < 60; i++ {
		for _, name := range []string{"Camera/IMG_%d.jpg", "Camera/._IMG_%d.jpg", "Camera/IMG_%d.CR2"} {
			must(f.t, os.Link(f.p.Path("home", "photo"), f.p.Path("home", fmt.Sprintf(name, i))))
		}
	}

	signal.broken.Store(0)
	signal.noThumbs.Store(true)
	f.login("Camera/")
	until(f.t, "failed tiles", func() bool { return signal.broken.Load() >= 12 })
	signal.noThumbs.Store(false)
	f.Wait("the tiles", screenOfPhotos)
	f.Wait("a photo first", "document.querySelector('.name a, .tiles a').title === 'IMG_0.jpg'")
	pictures(f.Browser, "page-raw")
	f.SetViewport(390, 800, false)

	const firstTile = `(img => { const canvas = document.createElement('canvas')
		return img.naturalWidth && (canvas.getContext('2d').drawImage(img, 0, 0), canvas.toDataURL())
	})(document.querySelector('.tiles img'))`
	f.Eval("window.before = "+firstTile, nil)
	local := filepath.Join(f.t.TempDir(), "IMG_0.jpg")
	must(f.t, os.WriteFile(local, []byte(photo(f.t, 5)), 0o644))
	f.ChooseFile("#pick", local)
	f.click("dialog", "Replace")
	f.Wait("the new tile", "![0, window.before].includes("+firstTile+")")

	f.Eval("scrollTo(0, 1500); location.hash = '#/files/Many'", nil)
	f.Wait("the top of another folder", says("9 B")+" && "+says("Many")+" && scrollY === 0")
	f.Eval("history.back()", nil)
	f.Wait("the old position", "document.querySelector('.tiles') && scrollY === 1500")
	f.click(".tiles", "IMG_1.jpg")
	f.click(".viewer", "close")
	f.Wait("the photo that was viewed last", "scrollY < 300")
}
