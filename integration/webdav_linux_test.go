package integration

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"dfs/integration/harness"
)

// davServer is a running `dfsctl serve webdav`.
type davServer struct {
	t                          *testing.T
	cmd                        *exec.Cmd
	url, password, certificate string
	user, fingerprint          string
	client                     *http.Client
}

func startWebDAV(t *testing.T, dir, state string, flags ...string) *davServer {
	t.Helper()
	s := &davServer{t: t, user: "ann", cmd: exec.Command(harness.Program("dfsctl"),
		append([]string{"serve", "webdav", dir, "--listen", "127.0.0.1:0", "--state", state, "--json"}, flags...)...)}
	var log bytes.Buffer
	s.cmd.Stderr = &log
	out, err := s.cmd.StdoutPipe()
	must(t, err)
	must(t, s.cmd.Start())
	t.Cleanup(func() {
		s.kill()
		if t.Failed() || strings.Contains(log.String(), s.password) {
			t.Errorf("the server's log: %s", &log)
		}
	})

	var info struct {
		URLs        []string
		Password    string `json:"password_file"`
		Certificate string `json:"certificate_file"`
		SHA256      string
	}
	must(t, json.NewDecoder(out).Decode(&info))
	password, err := os.ReadFile(info.Password)
	must(t, err)

	trusted := x509.NewCertPool()
	if info.Certificate != "" {
		text, err := os.ReadFile(info.Certificate)
		must(t, err)
		trusted.AppendCertsFromPEM(text)
	}

	s.url = info.URLs[0]
	s.password = strings.TrimSpace(string(password))
	s.certificate = info.Certificate
	s.fingerprint = info.SHA256
	s.client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: trusted}}}
	return s
}

func (s *davServer) kill() {
	s.cmd.Process.Kill()
	s.cmd.Wait()
}

// send returns the answer to a request. Without an answer, the status is 0.
func (s *davServer) send(method, name string, body io.Reader, headers ...string) (int, http.Header, []byte) {
	req, err := http.NewRequest(method, s.url+name, body)
	if err != nil {
		return 0, nil, []byte(err.Error())
	}

	req.SetBasicAuth(s.user, s.password)
	for _, h := range headers {
		key, value, _ := strings.Cut(h, ": ")
		req.Header.Set(key, value)
	}

	resp, err := s.client.Do(req)
	if err != nil {
		return 0, nil, []byte(err.Error())
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, nil, []byte(err.Error())
	}
	return resp.StatusCode, resp.Header, text
}

func (s *davServer) wantStatus(want int, method, name string, body []byte, headers ...string) []byte {
	s.t.Helper()
	status, _, text := s.send(method, name, bytes.NewReader(body), headers...)
	if status != want {
		s.t.Fatalf("%s /%s: %d %.300s, want %d", method, name, status, text, want)
	}
	return text
}

// startPartialUpload returns when the server has written bytes of an upload. finish sends the rest, and returns the
// status.
func (s *davServer) startPartialUpload(name string) (finish func() int) {
	bodyReader, bodyWriter := io.Pipe()
	status := make(chan int, 1)
	go func() {
		code, _, _ := s.send("PUT", name, bodyReader)
		status <- code
	}()
	_, err := bodyWriter.Write(seededBytes(9, 1<<20))
	must(s.t, err)

	waitUntil(s.t, "the server has written a part", func() bool {
		fds, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", s.cmd.Process.Pid))
		for _, fd := range fds {
			if info, err := os.Stat(fd); err == nil && info.Size() > 0 && info.Sys().(*syscall.Stat_t).Nlink == 0 {
				return true
			}
		}
		return false
	})
	return func() int {
		bodyWriter.Close()
		return <-status
	}
}

// The server and the daemon die during uploads, and come back.
func TestWebDAVKeepsOldFileWhenUploadIsInterrupted(t *testing.T) {
	harness.Parallel(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	state := t.TempDir()
	server := startWebDAV(t, p.Mount, state)
	oldContent := seededBytes(1, 700_000)

	wantIntact := func() {
		t.Helper()
		names, err := os.ReadDir(p.Mount)
		if got := server.wantStatus(200, "GET", "a", nil); !bytes.Equal(got, oldContent) || len(names) != 1 {
			t.Fatalf("the file has %d bytes; the directory has %v, %v", len(got), names, err)
		}
	}

	server.wantStatus(201, "PUT", "a", []byte("first"))
	server.wantStatus(204, "PUT", "a", oldContent)
	if out, _ := p.Ctl("trash", "list", p.Mount); !strings.Contains(out, p.Path("a")+"\n") {
		t.Errorf("the replaced file is not in the trash: %s", out)
	}
	checkRefusedMoveKeepsTarget(t, server, p)

	finish := server.startPartialUpload("a")
	first := server
	server.kill()
	finish()
	if server = startWebDAV(t, p.Mount, state); server.password != first.password ||
		server.fingerprint != first.fingerprint {
		t.Error("the password or the certificate has changed")
	}
	wantIntact()

	finish = server.startPartialUpload("a")
	p.Kill()
	if status := finish(); status/100 == 2 {
		t.Errorf("an upload without a daemon: %d", status)
	}
	p.Restart()
	wantIntact()

	if code, _ := p.Terminate(); code != 0 {
		t.Errorf("the peer ends with %d", code)
	}
	server.wantStatus(503, "PROPFIND", "", nil, "Depth: 1")
	server.wantStatus(503, "MKCOL", "beneath", nil)

	p.Restart()
	wantIntact()
	must(t, server.cmd.Process.Signal(syscall.SIGTERM))
	must(t, server.cmd.Wait())
}

func checkRefusedMoveKeepsTarget(t *testing.T, s *davServer, p *harness.Peer) {
	for _, dir := range []string{"d", "d/album", "d/quota", "d/quota/album"} {
		s.wantStatus(201, "MKCOL", dir, nil)
	}
	s.wantStatus(201, "PUT", "d/quota/album/kept", nil)
	if out, code := p.Ctl("quota", "set", p.Path("d/quota"), "files=2"); code != 0 {
		t.Fatal(out)
	}
	s.wantStatus(507, "MOVE", "d/album", nil, "Destination: /d/quota/album")
	s.wantStatus(200, "GET", "d/quota/album/kept", nil)
	s.wantStatus(204, "DELETE", "d/album", nil)
	s.wantStatus(204, "DELETE", "d", nil)
}

// All peers lose power right after an answer.
func TestWebDAVAnswersAreDurable(t *testing.T) {
	harness.Parallel(t)
	harness.NeedFUSE(t)
	loopDisk := harness.NewLoopDisk(t, "ext4", 4<<30)
	c := harness.Start(t, 3, harness.Options{Data: filepath.Join(loopDisk.Dir, "peers")})
	server := startWebDAV(t, c.Peer(2).Mount, t.TempDir())

	for cut, lastOp := range []string{"new", "replaced", "copied", "moved"} {
		dir := lastOp + "/"
		data := seededBytes(uint64(cut), 300_000)
		// A new directory is delegated, so its changes do not wait by themselves.
		server.wantStatus(201, "MKCOL", dir, nil)
		server.wantStatus(201, "PUT", dir+"old", data)
		switch lastOp {
		case "new":
			server.wantStatus(201, "PUT", dir+"a", data)
		case "replaced":
			server.wantStatus(201, "PUT", dir+"a", []byte("earlier"))
			server.wantStatus(204, "PUT", dir+"a", data)
		case "copied":
			server.wantStatus(201, "COPY", dir, nil, "Destination: /tree")
			server.wantStatus(201, "COPY", "tree/old", nil, "Destination: /"+dir+"a")
		case "moved":
			server.wantStatus(201, "MOVE", dir+"old", nil, "Destination: /"+dir+"a")
		}

		loopDisk.CutPower(t)
		c.KillAll()
		loopDisk.Replug(t)
		c.RestartAll()
		if got := server.wantStatus(200, "GET", dir+"a", nil); !bytes.Equal(got, data) {
			t.Errorf("the %s file has %d of %d bytes", lastOp, len(got), len(data))
		}
	}
}

func TestWebDAVServesLitmusRcloneAndConditionalPuts(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	p := c.Peer(1)
	serve := func(t *testing.T, name string, flags ...string) *davServer {
		must(t, os.MkdirAll(p.Path(name), 0o755))
		return startWebDAV(t, p.Path(name), t.TempDir(), flags...)
	}

	t.Run("litmus", func(t *testing.T) {
		litmus := harness.NeedProgram(t, "litmus", "litmus")
		for _, flags := range [][]string{nil, {"--no-tls"}} { // it leaves out a test with TLS
			s := serve(t, "litmus", flags...)
			out := harness.Shell(t, t.TempDir(), `"$0" "$@"`, litmus, s.url, "ann", s.password)
			if strings.Count(out, " 0 failed. 100.0%") != 5 || strings.Contains(out, "WARNING") ||
				(flags != nil && strings.Contains(out, "SKIPPED")) {
				t.Error(out)
			}
		}
	})
	t.Run("rclone", func(t *testing.T) { checkRclone(t, serve(t, "rclone"), c.Peer(3).Path("rclone")) })

	t.Run("tags", func(t *testing.T) {
		s := serve(t, "tags")
		file := c.Peer(3).Path("tags", "a")
		tag := "*"
		s.wantStatus(201, "PUT", "a", nil)
		for range 2 { // the tag in the answer to an upload is good for the next one
			status, header, _ := s.send("PUT", "a", strings.NewReader("one"), "If-Match: "+tag, "X-OC-Mtime: 5")
			tag = header.Get("ETag")
			if status != 204 {
				t.Fatalf("status %d", status)
			}
			mustRead(t, file, []byte("one"))
		}
		harness.Shell(t, "/", `printf two >"$0" && touch -d @5 "$0"`, file)
		s.wantStatus(412, "PUT", "a", nil, "If-Match: "+tag)
	})

	t.Run("quota", func(t *testing.T) {
		s := serve(t, "quota")
		if out, code := p.Ctl("quota", "set", p.Path("quota"), "bytes=1M"); code != 0 {
			t.Fatal(out)
		}
		s.wantStatus(201, "PUT", "a", []byte("old"))
		s.wantStatus(507, "PUT", "a", seededBytes(1, 1200_000))
		if got := s.wantStatus(200, "GET", "a", nil); string(got) != "old" {
			t.Errorf("%d bytes", len(got))
		}
	})

	t.Run("one of two servers wins", func(t *testing.T) {
		servers := []*davServer{serve(t, "race"), startWebDAV(t, c.Peer(2).Path("race"), t.TempDir())}
		servers[0].wantStatus(201, "PUT", "a", nil)
		servers[1].wantStatus(207, "PROPFIND", "", nil, "Depth: 1") // remembers that the file has no properties
		servers[0].wantStatus(207, "PROPPATCH", "a", []byte(
			`<propertyupdate xmlns="DAV:"><set><prop><colour xmlns="x">red</colour></prop></set></propertyupdate>`))
		if got := servers[1].wantStatus(207, "PROPFIND", "", nil, "Depth: 1"); !bytes.Contains(got, []byte(">red<")) {
			t.Errorf("stale properties: %s", got)
		}

		for round := range 8 {
			_, header, _ := servers[0].send("HEAD", "a", nil)
			var wg sync.WaitGroup
			winners := make(chan string, 4)
			for i := range cap(winners) {
				wg.Go(func() {
					text := fmt.Sprint(round, i)
					switch status, _, body := servers[i%2].send("PUT", "a", strings.NewReader(text),
						"If-Match: "+header.Get("ETag")); status {
					case 204:
						winners <- text
					case 412, 423:
					default:
						t.Errorf("%d %s", status, body)
					}
				})
			}
			wg.Wait()
			if len(winners) != 1 || string(servers[1].wantStatus(200, "GET", "a", nil)) != <-winners {
				t.Fatalf("round %d has no single winner", round)
			}
		}
	})
}

// checkRclone copies a tree in and out. mounted is the served directory on another peer.
func checkRclone(t *testing.T, s *davServer, mounted string) {
	harness.NeedProgram(t, "rclone", "rclone")
	dir := t.TempDir()
	must(t, os.MkdirAll(filepath.Join(dir, "in", "sub dir", "empty"), 0o755))
	for i, name := range []string{"empty", "a+b;c&d=e", "100% #1?", "sub dir/Grüße 写真", `<"'>`, "large"} {
		must(t, os.WriteFile(filepath.Join(dir, "in", name), seededBytes(uint64(i), i*i*i*i*20_000), 0o644))
	}
	harness.Shell(t, dir, `
		export RCLONE_CONFIG=/dev/null RCLONE_WEBDAV_URL=$0 RCLONE_CA_CERT=$1 RCLONE_WEBDAV_USER=ann RCLONE_RETRIES=1
		export RCLONE_LOW_LEVEL_RETRIES=1 RCLONE_WEBDAV_PASS=$(echo "$2" | rclone obscure -)
		touch -d 2001-02-03 in/large
		for vendor in other owncloud; do
			export RCLONE_WEBDAV_VENDOR=$vendor
			rclone sync --create-empty-src-dirs in :webdav:$vendor
			rclone check --download in :webdav:$vendor
			rclone copy :webdav:$vendor :webdav:copy
			rclone moveto :webdav:copy :webdav:moved
			rclone copy --create-empty-src-dirs :webdav:$vendor out-$vendor
			diff -r in out-$vendor
			diff -r in "$3/$vendor"
			cmp in/large "$3/moved/large"
			rclone purge :webdav:moved
			rclone about :webdav: | grep Free
		done
		test "$(date -r "$3/owncloud/large" +%F)" = 2001-02-03
		test "$(ls -A "$3" | xargs)" = "other owncloud"`, s.url, s.certificate, s.password, mounted)
}
