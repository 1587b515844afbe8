package webdav

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
)

// download requests a file over a real connection without TLS.
func (f *fixture) download(server *httptest.Server, name, byteRange string) *http.Response {
	r, err := http.NewRequest("GET", server.URL+"/"+name, nil)
	f.must(err)
	r.SetBasicAuth("anybody", password)
	if byteRange != "" {
		r.Header.Set("Range", "bytes="+byteRange)
	}
	response, err := server.Client().Do(r)
	f.must(err)
	return response
}

func TestLargeDownloadWithoutTLSHasExactBytes(t *testing.T) {
	f := newFixture(t)
	var text []byte
	for len(text) < 3*chunkSize {
		text = fmt.Appendln(text, len(text))
	}
	f.writeFile("dir/large", string(text))
	server := httptest.NewServer(f.Server)
	defer server.Close()

	for byteRange, want := range map[string][]byte{
		"":                            text,
		"7-":                          text[7:],
		fmt.Sprint("1-", 2*chunkSize): text[1 : 2*chunkSize+1],
	} {
		response := f.download(server, "dir/large", byteRange)
		got, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("range %q: %d bytes differ from the %d wanted: %v", byteRange, len(got), len(want), err)
		}
	}
}

func TestInterruptedDownloadWithoutTLS(t *testing.T) {
	f := newFixture(t)
	f.writeFile("large", "")
	f.must(os.Truncate(f.path("large"), 1<<30))
	server := httptest.NewServer(f.Server)

	f.download(server, "large", "").Body.Close()
	response := f.download(server, "large", "")
	f.must(os.Truncate(f.path("large"), 0))
	_, err := io.Copy(io.Discard, response.Body)
	response.Body.Close()
	server.Close()

	if err != io.ErrUnexpectedEOF {
		t.Errorf("the download of a file that shrinks ends with %v, want a cut connection", err)
	}
	if f.log.Len() > 0 {
		t.Errorf("a client that leaves is no failure, but the log has %s", &f.log)
	}
}

func TestSentDownloadSurvivesTruncation(t *testing.T) {
	f := newFixture(t)
	want := bytes.Repeat([]byte("x"), chunkSize+1000) // fits into the buffers of a connection
	f.writeFile("large", string(want))
	sent := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer close(sent)
		f.Server.ServeHTTP(w, r)
	}))
	defer server.Close()

	response := f.download(server, "large", "")
	defer response.Body.Close()
	<-sent
	f.must(os.Truncate(f.path("large"), chunkSize+1))
	got, err := io.ReadAll(response.Body)

	if err != nil || !bytes.Equal(got, want) {
		zeros := bytes.Count(got, []byte{0})
		t.Errorf("got %d bytes with %d zeros, want %d without: %v", len(got), zeros, len(want), err)
	}
}
