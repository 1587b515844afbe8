package integration

import (
	"bytes"
	"io"
	"net"
	"net/url"
	"os"
	"sync/atomic"
	"testing"
)

// breakingProxy forwards connections, and counts the bytes of the clients. It cuts the connection that passes cutAt.
// The one that passes hangAt hangs until the test ends.
type breakingProxy struct {
	cutAt, hangAt int64
	sent          atomic.Int64
}

// start returns the address of the proxy.
func (p *breakingProxy) start(t *testing.T, server string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { l.Close() })

	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go p.forward(t, client, server)
		}
	}()
	return l.Addr().String()
}

func (p *breakingProxy) forward(t *testing.T, client net.Conn, address string) {
	defer client.Close()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer server.Close()
	go func() {
		_, _ = io.Copy(client, server)
		client.Close()
	}()

	for {
		n, err := io.CopyN(server, client, 64<<10)
		total := p.sent.Add(n)
		passes := func(mark int64) bool { return total-n < mark && mark <= total }
		if passes(p.hangAt) {
			<-t.Context().Done()
		}
		if err != nil || passes(p.cutAt) {
			return
		}
	}
}

func TestFilePageResumesLargeUpload(t *testing.T) {
	const size = 250e6
	f := openFilePage(t)
	film := seededBytes(4, size)
	local := f.makeLocalFile("film", film)

	proxy := &breakingProxy{cutAt: 80e6, hangAt: 170e6}
	address, err := url.Parse(f.server.url)
	must(t, err)
	address.Host = proxy.start(t, address.Host)
	f.server.url = address.String()

	// The page goes on by itself after the cut. When the connection hangs, the user opens the page again.
	f.login("")
	f.Eval("addEventListener('beforeunload', event => event.stopImmediatePropagation())", nil) // leaves unasked
	f.ChooseFile("#pick", local)
	waitUntil(t, "the connection hangs", func() bool { return proxy.sent.Load() >= proxy.hangAt })
	if _, err := os.Stat(f.peer.Path("home", "film")); !os.IsNotExist(err) {
		t.Errorf("a part of the file has its name: %v", err)
	}

	f.login("")
	f.ChooseFile("#pick", local)
	f.awaitNotice("Uploaded 1 file.")

	if got, err := os.ReadFile(f.peer.Path("home", "film")); !bytes.Equal(got, film) {
		t.Errorf("the stored file differs, and has %d bytes: %v", len(got), err)
	}
	if sent := proxy.sent.Load(); sent >= size+proxy.cutAt {
		t.Errorf("the browser has sent %d bytes for a file of %d, so it has begun again", sent, len(film))
	}
}
