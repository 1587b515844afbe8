package integration

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"fmt"
	"image"
	"image/color"
	"image/jpeg"
	"io/fs"
	"math"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"dfs/integration/browser"
	"dfs/integration/harness"
)

// filePage is a browser on the page of a WebDAV server, which serves the directory "home".
type filePage struct {
	*browser.Browser
	t         *testing.T
	peer      *harness.Peer
	server    *davServer
	state     string // the server's directory
	downloads string
}

func (f filePage) writeFile(name, text string) {
	must(f.t, os.MkdirAll(filepath.Dir(f.peer.Path("home", name)), 0o755))
	must(f.t, os.WriteFile(f.peer.Path("home", name), []byte(text), 0o644))
}

func (f filePage) wantContent(name, want string) {
	f.t.Helper()
	if got, err := os.ReadFile(f.peer.Path("home", name)); err != nil || string(got) != want {
		f.t.Errorf("%s has %.40q (%v), want %.40q", name, got, err, want)
	}
}

// click waits until a control with a text or a label is ready, and clicks it. The page shows the earlier clicks first,
// because a control acts on what was shown with it.
func (f filePage) click(within, label string) {
	f.t.Helper()
	f.AwaitFrame()
	f.Wait(label+" in "+within, fmt.Sprintf(`(x => x && !x.click())([...document.querySelectorAll(
		'%s :is(a, button, input)')].find(x => [x.textContent, x.ariaLabel].includes(%q) &&
		!x.disabled && !x.ariaBusy))`, within, label))
}

func (f filePage) fill(field, text string) {
	f.t.Helper()
	f.Wait(field, fmt.Sprintf(`(x => x && ['input', 'change'].map(e =>
		Object.assign(x, { value: %q }).dispatchEvent(new Event(e))))(document.querySelector(%q))`, text, field))
}

// awaitListing waits for the names in the list and in the grid.
func (f filePage) awaitListing(names ...string) {
	f.t.Helper()
	f.Wait(fmt.Sprint(names), fmt.Sprintf(`[...document.querySelectorAll('.name a:first-child, .tiles a')]
		.map(a => a.text).join('/') === %q`, strings.Join(names, "/")))
}

// awaitNotice waits for a notice, and forgets the notices up to it.
func (f filePage) awaitNotice(text string) {
	f.t.Helper()
	f.Wait(text, fmt.Sprintf("window.told?.includes(%q) && !(window.told = '')", text))
}

// visit opens a page. It records the notices, because they disappear after a while.
func (f filePage) visit(address string) {
	f.Eval("window.left = true", nil)
	f.Navigate(address)
	f.Wait("the page", "!window.left && document.querySelector('h1')")
	f.Eval(`window.confirm = () => true
		new MutationObserver(() => { window.told += document.getElementById('notices')?.textContent ?? '' })
			.observe(document.body, { subtree: true, childList: true, characterData: true })`, nil)
}

func (f filePage) login(dir string) {
	f.visit(strings.Replace(f.server.url, "//", "//any:"+f.server.password+"@", 1) + dir)
}

func (f filePage) awaitDownload(name string) (got []byte) {
	f.t.Helper()
	waitUntil(f.t, "the download of "+name, func() bool {
		got, _ = os.ReadFile(filepath.Join(f.downloads, name))
		return len(got) > 0
	})
	return got
}

// openFilePage starts a peer, its server, and a browser as wide as a phone.
func openFilePage(t *testing.T) filePage {
	harness.NeedFUSE(t)
	harness.Parallel(t)
	f := filePage{Browser: browser.Open(t), t: t, state: t.TempDir(), downloads: t.TempDir()}
	f.peer = harness.Start(t, 1, harness.Options{}).Peer(1)
	must(t, os.Mkdir(f.peer.Path("home"), 0o755))
	mustCtl(t, f.peer, "trash", "keep", f.peer.Mount, "7d")
	f.server = startWebDAV(t, f.peer.Path("home"), f.state)
	f.Call("", "Security.setIgnoreCertificateErrors", map[string]any{"ignore": true}, nil)
	f.Call("", "Browser.setDownloadBehavior", map[string]any{"behavior": "allow", "downloadPath": f.downloads}, nil)
	f.SetViewport(390, 800, false)
	return f
}

func TestFilePageUploadsChangesAndSharesFiles(t *testing.T) {
	f := openFilePage(t)
	f.checkUploads()
	f.checkChanges()
	f.checkHistoryIsConfined()
	f.checkPhotos()
	f.checkLinks()
	for _, e := range f.Errors() {
		if !regexp.MustCompile(`status of 4(12|05)|favicon.ico`).MatchString(e) { // taken names; the icon of a text
			t.Error(e)
		}
	}
}

func (f filePage) checkUploads() {
	const script, oddName = `<script>localStorage.owned = 1</script>`, "50% #1+ü?.txt"
	f.writeFile(hostileMarkup+"/page.html", script)
	f.writeFile(hostileMarkup+"/notes.txt", script)
	f.login(url.PathEscape(hostileMarkup) + "/")
	f.click(".names", "page.html")
	f.click(".panel", "Download")
	if got := f.awaitDownload("page.html"); string(got) != script {
		f.t.Errorf("downloaded %q", got)
	}

	f.Wait("no way to open it", "!document.querySelector('.panel [target], main img')")
	f.click(".names", "notes.txt")
	f.Wait("Open", "(a => a && !Object.assign(a, { target: '' }).click())(document.querySelector('.panel [target]'))")
	f.Wait("plain text", fmt.Sprintf("document.body?.innerText === %q", script))

	f.login("")
	f.Wait("no script of a user", "!localStorage.owned")

	localDir := filepath.Join(f.t.TempDir(), "Trip")
	large := seededBytes(1, 3<<20)
	must(f.t, os.MkdirAll(localDir+"/day 1", 0o755))
	must(f.t, os.WriteFile(localDir+"/day 1/large", large, 0o644))
	must(f.t, os.WriteFile(localDir+"/"+oddName, []byte("first"), 0o644))

	f.LimitUploads(20_000)
	f.ChooseFile("#pick-folder", localDir)
	f.Wait("progress", "(p => p?.value > 1000 && p.value < p.max)(document.querySelector('progress'))")
	saveScreenshots(f.Browser, "page-upload")
	f.LimitUploads(-1)
	f.awaitNotice("Uploaded 2 files.")
	f.wantContent("Trip/day 1/large", string(large))

	must(f.t, os.WriteFile(localDir+"/"+oddName, []byte("second"), 0o644))
	f.Drop("[data-key=list]", localDir)
	f.click("dialog", "Skip")
	f.awaitNotice("Skipped 2 files")
	f.wantContent("Trip/"+oddName, "first")

	f.click(".names", "Trip")
	f.awaitListing("day 1", oddName)
	f.ChooseFile("#pick", localDir+"/"+oddName)
	f.click("dialog", "Replace")
	f.awaitNotice("Uploaded 1 file.")
	f.wantContent("Trip/"+oddName, "second")

	f.LimitUploads(20_000)
	f.ChooseFile("#pick", localDir+"/day 1/large")
	f.click("#notices", "Stop")
	f.awaitNotice("Uploaded 0 of 1 file.")
	f.LimitUploads(-1)

	f.click(".seek", "Download all")
	archive := f.awaitDownload("Trip.zip")
	zipReader, err := zip.NewReader(bytes.NewReader(archive), int64(len(archive)))
	must(f.t, err)
	if got, err := fs.ReadFile(zipReader, "Trip/day 1/large"); !bytes.Equal(got, large) || len(zipReader.File) != 3 {
		f.t.Errorf("the archive has %d names, and a file of %d bytes: %v", len(zipReader.File), len(got), err)
	}
}

func (f filePage) checkChanges() {
	const scan2, scan10 = "Scan 2.pdf", "Scan 10.pdf"
	f.writeFile("Papers/"+scan2, "two")
	f.writeFile("Papers/"+scan10, "number ten")
	f.writeFile("Papers/Taxes/2025.txt", "paid")
	mustCtl(f.t, f.peer, "snapshot", "create", f.peer.Mount, "monday") // above the served directory
	// The dots must not lead out of the page's routes.
	f.login("Trip#/files/../%2e%2e/Papers/")
	f.awaitListing("Taxes", scan2, scan10)
	f.fill(".tools select", "largest")
	f.awaitListing("Taxes", scan10, scan2)
	f.fill(".find", "2025")
	f.awaitListing("2025.txt")
	f.fill(".find", "")

	f.click(".seek", "More")
	f.click(".seek", "New folder")
	f.fill("dialog input", "Letters")
	f.click("dialog", "Create")
	f.awaitListing("Letters", "Taxes", scan10, scan2)

	f.click(".names", "select "+scan2)
	saveScreenshots(f.Browser, "page-list")
	for _, rename := range [][2]string{{"Taxes", "neither replaced nor merged"}, {scan10, "Renamed"}} {
		f.click(".tools", "Rename")
		f.fill("dialog input", rename[0])
		f.click("dialog", "Rename")
		f.awaitNotice(rename[1])
		f.Eval("document.querySelector('#notices button')?.click()", nil)
	}
	f.awaitListing("Letters", "Taxes", scan10)
	f.wantContent("Papers/"+scan10, "two")

	f.click(".names", "select Taxes")
	f.click(".tools", "Delete")
	f.click("dialog", "Delete")
	f.awaitListing("Letters", scan10)

	f.click(".seek", "Trash and snapshots")
	f.click("#trash", "Restore Taxes")
	f.awaitNotice("Restored Taxes")
	f.wantContent("Papers/Taxes/2025.txt", "paid")
	saveScreenshots(f.Browser, "page-trash")

	f.click("#snapshots", "Look inside monday")
	f.click("dialog", scan2)
	if got := f.awaitDownload(scan2); string(got) != "two" {
		f.t.Errorf("the snapshot has %q", got)
	}
	saveScreenshots(f.Browser, "page-snapshot")
	f.click("dialog", "Restore "+scan2)
	f.awaitNotice("Restored " + scan2)
	f.wantContent("Papers/"+scan2, "two")

	f.click(".names", scan10)
	f.click("#versions", "Restore the version in monday")
	f.awaitNotice("Restored " + scan10)
	f.wantContent("Papers/"+scan10, "number ten")
	f.Wait("the replaced version", newestVersionIsJS("two"))
	saveScreenshots(f.Browser, "page-file")
}

// checkHistoryIsConfined asks for the trash and the snapshots of a directory beside the served one.
func (f filePage) checkHistoryIsConfined() {
	harness.Shell(f.t, f.peer.Mount,
		"mkdir home2; echo x > home2/secret; ln -s ../home2 home/out; ln -s ../home2 home/was")
	mustCtl(f.t, f.peer, "snapshot", "create", f.peer.Mount, "tuesday")
	mustCtl(f.t, f.peer, "snapshot", "create", f.peer.Path("home2"), "theirs")
	harness.Shell(f.t, f.peer.Mount, "rm home2/secret home/was; echo x > home/mine; rm home/mine")

	var trash struct{ Entries []struct{ ID string } }
	out, _ := f.peer.Ctl("trash", "list", f.peer.Path("home2"), "--json")
	must(f.t, json.Unmarshal([]byte(out), &trash))
	query := "?snapshot=tuesday&id=" + url.QueryEscape(trash.Entries[0].ID)

	wantRefused := func(method, route string) {
		if code, _, text := f.server.send(method, ".dfs-page/"+route, nil); code < 400 {
			f.t.Errorf("%s %s: %d %s", method, route, code, text)
		}
	}
	for _, name := range []string{"out/secret", "was/secret", "..%2fhome2/secret", "secret"} {
		wantRefused("GET", "earlier/"+name+query)
		wantRefused("POST", "earlier/"+name+query)
		wantRefused("POST", "trash/"+name+query)
		wantRefused("GET", "save/"+name+query)
		wantRefused("POST", "save/"+name+query)
	}
	for _, route := range []string{"earlier/was" + query, "earlier/?snapshot=theirs", "trash/out", "versions/out"} {
		wantRefused("GET", route)
	}
	for _, route := range []string{"earlier/" + query, "trash/", "trash/Papers" + query, "trash/mine?as=../mine"} {
		wantRefused("POST", route)
	}

	listings := string(f.server.wantStatus(200, "GET", ".dfs-page/trash/", nil)) +
		string(f.server.wantStatus(200, "GET", ".dfs-page/versions/", nil))
	if strings.Contains(listings, "secret") || strings.Contains(listings, "theirs") ||
		!strings.Contains(listings, "mine") {
		f.t.Error(listings)
	}
	f.server.wantStatus(405, "POST", "run", []byte(`{"args":["status"]}`))
	f.server.wantStatus(404, "GET", "live?doc=status", nil)
	f.server.wantStatus(404, "GET", "follow", nil)
}

// makePhoto returns a grainy landscape with a light sky. It lies on its side, as from a phone that is held upright.
func makePhoto(t *testing.T, n int) string {
	img := image.NewRGBA(image.Rect(0, 0, 1200, 900))
	grain := seededBytes(2, 300*225)
	for i := range 1200 * 900 {
		x, y := i%1200, i/1200
		c := color.RGBA{uint8(70 + n*13 + x/8), uint8(150 + x/12), 240, 255}
		if g := grain[y/4*300+x/4] / 2; float64(x) > 450+90*math.Sin(float64(y)/150+float64(n)) {
			c = color.RGBA{uint8(n*18) + g, 60 + g, g / 2, 255}
		}
		img.SetRGBA(x, y, c)
	}

	var b bytes.Buffer
	must(t, jpeg.Encode(&b, img, nil))
	exif := []byte{'M', 'M', 0, 42, 0, 0, 0, 8, 0, 1, 1, 0x12, 0, 3, 0, 0, 0, 1, 0, 6, 0, 0, 0, 0, 0, 0}
	return string(slices.Concat([]byte("\xff\xd8\xff\xe1\x00\x22Exif\x00\x00"), exif, b.Bytes()[2:]))
}

const photosLoadedJS = `(all => all.length > 0 && all.every(i => i.complete && i.naturalWidth))(
	[...document.querySelectorAll('.tiles img')]
		.filter(i => i.src || i.getBoundingClientRect().top < innerHeight + 100))`

func (f filePage) checkPhotos() {
	photoName := func(i int) string { return fmt.Sprintf("Photos/IMG_%d.jpg", i) }
	for i := range 5000 {
		if i < 7 {
			f.writeFile(photoName(i), makePhoto(f.t, i))
		} else {
			must(f.t, os.Link(f.peer.Path("home", photoName(i%7)), f.peer.Path("home", photoName(i))))
		}
	}

	for _, screen := range [][2]int{{1920, 1080}, {390, 800}} {
		f.SetViewport(screen[0], screen[1], false)
		f.login("Photos/")
		f.Wait("the first screen", photosLoadedJS)
		transferred := 0
		f.Eval("performance.getEntries().reduce((n, e) => n + (e.transferSize ?? 0), 0)", &transferred)
		f.t.Logf("the first screen of %v: %d bytes", screen, transferred)
		if transferred < 200_000 || transferred >= 1_000_000 {
			f.t.Error("that is too much, or has no thumbnails")
		}
	}

	_, header, thumbnail := f.server.send("GET", ".dfs-page/thumb/"+photoName(0), nil)
	img, err := jpeg.Decode(bytes.NewReader(thumbnail))
	must(f.t, err)
	if _, _, blue, _ := img.At(img.Bounds().Dx()-1, 0).RGBA(); blue < 0xc000 ||
		header.Get("Cache-Control") != "no-store" {
		f.t.Errorf("the sky is not at the top, or a browser may keep the thumbnail: %x, %v", blue, header)
	}
	saveScreenshots(f.Browser, "page-photos")

	f.click(".tiles", "IMG_8.jpg")
	f.click(".viewer", "next")
	f.Wait("the next photo", `document.querySelector('.viewer [alt="IMG_9.jpg"]')`)
	f.Swipe(300, 100, 300)
	f.Wait("one more, upright",
		`(i => i?.naturalHeight > i?.naturalWidth)(document.querySelector('.viewer [alt="IMG_10.jpg"]'))`)
	saveScreenshots(f.Browser, "page-viewer")

	f.Eval("history.back()", nil)
	f.Wait("the grid", "!document.querySelector('.viewer')")
	f.Wait("more of it", "scrollTo(0, 1e6), document.querySelectorAll('.tiles a').length >= 1000")

	var film []byte
	f.Eval(`new Promise(done => {
		const canvas = document.createElement('canvas'), pen = canvas.getContext('2d'), parts = []
		const timer = setInterval(() => pen.fillRect(0, 0, 9, 9), 20)
		const camera = new MediaRecorder(canvas.captureStream(), { mimeType: 'video/webm;codecs=vp8' })
		camera.ondataavailable = e => e.data.size > 0 && parts.push(e.data) === 4 && camera.stop()
		camera.onstop = () => done(new Blob(parts).arrayBuffer(), clearInterval(timer))
		camera.start(50)
	}).then(b => btoa(String.fromCharCode(...new Uint8Array(b))))`, &film)
	f.writeFile("Party/film.webm", string(film))
	f.login("Party/")
	f.click(".tiles", "film.webm")
	f.Wait("the video", "(v => v?.videoWidth === 300 && v.currentTime > 0)(document.querySelector('.viewer video'))")
}

// makeLink shares with the button in an element, and returns the address.
func (f filePage) makeLink(within string, upload bool) (link string) {
	f.click(within, "Share")
	if upload {
		f.Eval("document.querySelectorAll('dialog [type=radio]')[1].click()", nil)
		saveScreenshots(f.Browser, "page-share")
	}
	f.click("dialog", "Create link")
	f.Wait("the link", "document.getElementById('address')")
	f.Eval("document.getElementById('address').value", &link)
	if upload {
		saveScreenshots(f.Browser, "page-shared")
	}
	f.click("dialog", "Close")
	return link
}

func (f filePage) checkLinks() {
	cakePhoto := makePhoto(f.t, 3)
	f.writeFile("Party/cake.jpg", cakePhoto)
	f.writeFile("Party/guests.txt", "all")

	f.login("Party/")
	folderLink, uploadLink := f.makeLink(".seek", false), f.makeLink(".seek", true)
	f.click(".tiles", "select cake.jpg")
	fileLink := f.makeLink(".tools", false)

	f.visit(folderLink)
	f.awaitListing("guests.txt", "cake.jpg", "film.webm")
	f.Wait("no more than reading", photosLoadedJS+" && !/Upload|Share|Trash/.test(document.body.textContent)")
	saveScreenshots(f.Browser, "page-link-folder")

	f.visit(fileLink)
	f.Wait("the photo", "document.querySelector('main img')?.naturalWidth && "+showsTextJS("This link works until"))
	saveScreenshots(f.Browser, "page-link-file")
	f.click("main", "Download")
	if string(f.awaitDownload("cake.jpg")) != cakePhoto {
		f.t.Error("the download differs")
	}

	f.visit(uploadLink)
	local := filepath.Join(f.t.TempDir(), "guests.txt")
	must(f.t, os.WriteFile(local, []byte("me too"), 0o644))
	f.ChooseFile("#pick", local)
	f.awaitNotice("Uploaded 1 file.")
	saveScreenshots(f.Browser, "page-link-upload")
	f.wantContent("Party/guests.txt", "all")
	harness.Shell(f.t, f.peer.Path("home", "Party"), "grep -q 'me too' guests?*.txt")

	f.login("Party/")
	f.click(".tiles", "select cake.jpg")
	f.click(".tools", "Share")
	f.click("dialog", "Remove")
	f.Wait("no link", "!document.querySelector('dialog table')")
	f.server.wantStatus(404, "GET", strings.TrimPrefix(fileLink, f.server.url), nil)
}
