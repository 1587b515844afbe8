package integration

import (
	"strings"
	"testing"

	"dfs/integration/browser"
	"dfs/integration/harness"
	"dfs/net/testenv"
)

// slowPreviewJS fetches a preview of which a byte arrives every ten seconds, by a clock of its own.
const slowPreviewJS = `void import(location.pathname + '.dfs-page/preview.js').then(async ({ prepare }) => {
	const timers = new Set()
	let now = 0, attempts = 0
	window.clearTimeout = timer => timers.delete(timer)
	window.setTimeout = (run, ms) => { const timer = { run, at: now + ms }; timers.add(timer); return timer }
	const slow = signal => new ReadableStream({ pull(to) {
		now += 10e3
		for (const timer of [...timers]) if (timer.at <= now && timers.delete(timer)) timer.run()
		signal.throwIfAborted()
		now < 100e3 ? to.enqueue(new Uint8Array(1)) : to.close()
	} }, { highWaterMark: 0 })
	const before = fetch
	window.fetch = async (url, how) =>
		url.includes('slow.heic') && ++attempts ? new Response(slow(how.signal)) : before(url, how)
	await prepare({ path: 'slow.heic', name: 'slow.heic', shows: 'image' })
	window.slowAttempts = attempts
})`

// A login shares an iPhone's files with a password, and a guest looks at them.
func TestPasswordLinkShowsHEICAndVideoPreviews(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers)
	harness.NeedFUSE(t)
	harness.NeedProgram(t, "ffmpeg", "ffmpeg")
	harness.NeedProgram(t, "heif-enc", "libheif-examples")
	harness.NeedProgram(t, "heif-thumbnailer", "heif-thumbnailer")
	harness.Parallel(t)
	f := filePage{Browser: browser.Open(t), t: t, peer: harness.Start(t, 1, harness.Options{}).Peer(1)}
	harness.Shell(t, f.peer.Mount, `chmod 755 ../../..; mkdir home; cd home
		ffmpeg -v error -f lavfi -i testsrc=1600x400 -frames:v 1 a.png -frames:v 2 -pix_fmt yuv420p IMG_3.MOV
		heif-enc -p preset=ultrafast -o IMG_1.HEIC a.png; rm a.png; cp IMG_1.HEIC IMG_2.HEIC; chown -R 1:1 .`)
	fx := davFixture{peer: f.peer, state: t.TempDir()}
	fx.davServer = startWebDAV(t, f.peer.Mount, fx.state)
	f.server = fx.runServe(t, "user add any home --account 1:1")
	f.Call("", "Security.setIgnoreCertificateErrors", map[string]any{"ignore": true}, nil)
	f.SetViewport(390, 800, false)

	f.login("")
	f.click(".seek", "Share")
	f.fill(".password input", "grüne Wiese")
	saveScreenshots(f.Browser, "page-share-password")
	f.click("dialog", "Create link")
	f.Wait("the link", "document.querySelector('dialog table')?.textContent.includes('with a password')")
	var link string
	f.Eval("document.getElementById('address').value", &link)
	f.server.wantStatus(401, "GET", strings.TrimPrefix(link, f.server.url)+".dfs-page/thumb/IMG_1.HEIC", nil)

	f.visit(link)
	f.fill("[type=password]", "blaue Wiese")
	f.click("form", "Open")
	f.Wait("a refusal", "document.querySelector('form [role=alert]') && document.querySelector('form button')")
	saveScreenshots(f.Browser, "page-link-password")
	f.fill("[type=password]", "grüne Wiese")
	f.click("form", "Open")
	f.Wait("three tiles", "[...document.querySelectorAll('.tiles img')].filter(i => i.naturalWidth).length === 3")
	saveScreenshots(f.Browser, "page-link-media")

	const widthJS = "document.querySelector('.viewer img')?.naturalWidth"
	f.Eval(`const real = fetch
		let gaps = 2
		window.fetch = (url, how) => /size=/.test(url) && gaps-- > 0 ? Promise.reject(new TypeError()) : real(url, how)
		void Object.defineProperty(screen, 'width', { value: 390 })`, nil)
	f.click(".tiles", "IMG_1.HEIC")
	f.Wait("a preview of the screen's size, after a gap in the network", widthJS+" === 640")
	f.Wait("the next one in advance", "performance.getEntries().some(e => e.name.includes('IMG_2.HEIC?size='))")

	f.Zoom(2)
	f.Wait("all pixels", widthJS+" === 1600")

	f.Eval(slowPreviewJS, nil)
	f.Wait("a slow preview at the first attempt", "window.slowAttempts === 1")
	for _, e := range f.Errors() {
		if !strings.Contains(e, "status of 403") {
			t.Error(e)
		}
	}
}
