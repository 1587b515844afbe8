package integration

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"

	"dfs/integration/browser"
	"dfs/integration/harness"
)

// replyDropper is a relay over plain HTTP. It can pass a request on, and close the connection instead of the reply.
type replyDropper struct {
	t     *testing.T
	proxy *httputil.ReverseProxy

	mu       sync.Mutex
	text     string // in the request whose reply is dropped
	arrivals int    // of that request
}

// startReplyDropper returns a relay to the server of an address, and the same address at the relay.
func startReplyDropper(t *testing.T, address string, transport http.RoundTripper) (*replyDropper, string) {
	target, err := url.Parse(address)
	must(t, err)
	server := &url.URL{Scheme: target.Scheme, Host: target.Host}
	d := &replyDropper{t: t, proxy: httputil.NewSingleHostReverseProxy(server)}
	d.proxy.Transport = transport
	d.proxy.ErrorLog = log.New(io.Discard, "", 0)

	front := httptest.NewServer(d)
	t.Cleanup(func() { front.Config.Close() }) // front.Close would wait for the dashboard's streams
	return d, front.URL + target.Path
}

func (d *replyDropper) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	request, _ := httputil.DumpRequest(r, true)
	d.mu.Lock()
	matches := d.text != "" && strings.Contains(string(request), d.text)
	if matches {
		d.arrivals++
	}
	drops := matches && d.arrivals == 1
	d.mu.Unlock()

	if drops {
		d.proxy.ServeHTTP(httptest.NewRecorder(), r)
		panic(http.ErrAbortHandler)
	}
	d.proxy.ServeHTTP(w, r)
}

// dropReply drops the reply to the first request with a text that act causes, and waits for the browser's repeat.
func (d *replyDropper) dropReply(text string, act func()) {
	d.t.Helper()
	d.mu.Lock()
	d.text, d.arrivals = text, 0
	d.mu.Unlock()

	act()
	waitUntil(d.t, "the browser repeats "+text, func() bool {
		d.mu.Lock()
		defer d.mu.Unlock()
		return d.arrivals > 1
	})
}

// withoutRandomUUID takes away a function that pages over plain HTTP have only on the loopback address.
const withoutRandomUUID = "delete Crypto.prototype.randomUUID"

func TestFilePageMakesRepeatedChangeOnce(t *testing.T) {
	f := openFilePage(t)
	relay, address := startReplyDropper(t, f.server.url, f.server.client.Transport)
	f.server.url = address
	f.writeFile("a", "text")
	f.login("")
	f.Eval(withoutRandomUUID, nil)

	f.click(".seek", "More")
	f.click(".seek", "New folder")
	f.fill("dialog input", "Letters")
	relay.dropReply("MKCOL /", func() { f.click("dialog", "Create") })
	f.awaitNotice("Created Letters.")

	f.click(".names", "select a")
	relay.dropReply("MOVE /", func() { f.renameMarked("b") })
	f.awaitNotice("Renamed a.")
	f.awaitListing("Letters", "b")

	f.click(".names", "select b")
	f.click(".tools", "Delete")
	relay.dropReply("DELETE /b", func() { f.click("dialog", "Delete") })
	f.awaitNotice("Deleted b.")

	f.click(".seek", "Trash and snapshots")
	relay.dropReply("POST /.dfs-page/trash/", func() { f.click("#trash", "Restore b") })
	f.awaitNotice("Restored b")
	f.wantContent("b", "text")

	f.checkRepeatedLinkChanges(relay)
}

func (f filePage) checkRepeatedLinkChanges(relay *replyDropper) {
	f.login("Letters/")
	f.click(".seek", "Share")
	relay.dropReply("POST /.dfs-page/links/", func() { f.click("dialog", "Create link") })
	f.Wait("the link", "document.getElementById('address')")
	links := string(f.server.wantStatus(200, "GET", ".dfs-page/links/", nil))
	if strings.Count(links, `"id"`) != 1 {
		f.t.Fatalf("the links are %s, want one", links)
	}

	relay.dropReply("DELETE /.dfs-page/links/", func() { f.click("dialog", "Remove") })
	f.Wait("no link and no error", "!document.querySelector('dialog :is(table, #address, .bad)')")
}

func TestDashboardMakesRepeatedChangeOnce(t *testing.T) {
	harness.NeedFUSE(t)
	harness.Parallel(t)
	f := filePage{Browser: browser.Open(t), t: t, peer: harness.Start(t, 1, harness.Options{}).Peer(1)}
	mustCtl(t, f.peer, "queue", "create", "mail")
	harness.Shell(t, f.peer.Mount, "touch letter")
	relay, link := startReplyDropper(t, openPage(t, "dashboard", "--data", f.peer.Data)(), nil)
	f.SetViewport(1280, 900, false)
	f.Navigate(link)
	f.Wait("health", showsTextJS("is healthy"))
	f.Eval(withoutRandomUUID, nil)
	const doneJS = "document.querySelector('#console .good') && document.querySelector('#console code').textContent"

	f.Eval("location.hash = '#/shared'", nil)
	f.fill("[name=name]", "mail")
	f.fill("[name=text]", "hello")
	relay.dropReply(`"queue","send"`, func() { f.click("main", "Send") })
	f.Wait("the sent message", doneJS+".includes('queue send')")
	if out, _ := f.peer.Ctl("queue", "peek", "mail"); strings.Count(out, "hello") != 1 {
		t.Errorf("the queue has %q, want one message", out)
	}

	f.Eval("location.hash = '#/files/'", nil)
	f.click(".names", "select letter")
	f.click(".tools", "Delete")
	relay.dropReply("DELETE /file/", func() { f.click("dialog", "Delete") })
	f.Wait("the deletion", doneJS+".includes('rm ')")
}
