package webdav

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/web/webdav/access"
	"dfs/net/testenv"
)

const (
	noPassword = "Authorization: "
	writeLock  = `<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype>` +
		`<owner>a person</owner></lockinfo>`
)

// credentials opens the server's credential store as another process would.
func (f *fixture) credentials() *access.CredentialStore {
	if f.opts.Table == nil {
		f.opts.Path, f.opts.Table = f.dir, &access.CredentialStore{Dir: f.TempDir()}
	}
	return &access.CredentialStore{Dir: f.opts.Table.Dir}
}

// addLogin adds a login, and returns its header.
func (f *fixture) addLogin(kind access.GrantKind, name, dir, account string) string {
	password, err := f.credentials().AddLogin(access.Credential{
		Kind:    kind,
		Name:    name,
		Path:    admin.Path(f.path(dir)),
		Account: cmp.Or(account, access.CurrentAccount()),
	})
	f.must(err)
	return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(strings.ToUpper(name)+":"+password))
}

// addLink adds a link for an hour, and returns its path.
func (f *fixture) addLink(kind access.GrantKind, name string, limit int64) string {
	_, secret, err := f.credentials().AddLink(access.Credential{
		Kind:    kind,
		Path:    admin.Path(f.path(name)),
		Account: access.CurrentAccount(),
		Until:   f.now.Add(time.Hour),
		Limit:   limit,
	}, access.Credential{}, "", f.now)
	f.must(err)
	return access.LinkPath(secret)
}

func TestLocksApplyAcrossLogins(t *testing.T) {
	f := newFixture(t)
	f.writeFile("home/ann/a", "old")
	f.writeFile("home/a", "other")
	ann := f.addLogin(access.Writer, "ann", "home/ann", "")
	bob := f.addLogin(access.Writer, "bob", "home", "")

	token := f.request(200, "LOCK /a", writeLock, ann).Header().Get("Lock-Token")
	ifHeader := "If: (" + token + ")"
	f.request(423, "PUT /home/ann/a", "x")
	f.request(423, "LOCK /ann/a", writeLock, bob)
	f.request(423, "DELETE /ann", "", bob)
	f.request(423, "MOVE /a", "", bob, "Destination: /ann/a")
	f.request(412, "PUT /ann/a", "x", bob, ifHeader)
	f.request(409, "UNLOCK /ann/a", "", bob, "Lock-Token: "+token)
	f.request(204, "PUT /a", "x", bob)

	f.expectBody(f.request(207, "PROPFIND /ann/a", "", bob), "<D:lockroot><D:href>/ann/a<", "!opaquelocktoken")
	f.expectBody(f.request(207, "PROPFIND "+f.addLink(access.Folder, "home", 0)+"ann/a", ""), "!a person")
	f.request(204, "DELETE /a", "", ann, ifHeader)
	f.request(201, "PUT /ann/a", "x", bob)

	f.request(200, "LOCK /", writeLock, bob)
	f.request(423, "PUT /b", "x", ann)
	f.request(423, "PUT "+f.addLink(access.Upload, "home/ann", 1<<20)+"b", "x")
	f.expectBody(f.request(207, "PROPFIND /a", "", ann), "<D:lockroot><D:href>/<", "!home")
}

func TestUploadLinkEnforcesItsSizeLimit(t *testing.T) {
	f := newFixture(t)
	f.writeFile("a.txt", "kept")
	f.must(os.Symlink("nowhere", f.path("a (2).txt")))
	put := "PUT " + f.addLink(access.Upload, ".", 5*access.FileCostMin)
	unit := strings.Repeat("x", access.FileCostMin)

	f.request(201, put+"a.txt", "new", "If-None-Match: *") // counts as one unit
	f.expectFile("a.txt", "kept")
	f.expectFile("a (3).txt", "new")
	for _, name := range []string{"", ".profile", ".snapshots", "d/a", "a%0Ab", "%FF", strings.Repeat("n", 250)} {
		f.request(403, put+name, "x")
	}

	f.request(413, put+"b", strings.Repeat(unit, 4)+"x")
	f.requestWithBody(413, put+"b", bodyThenCall(strings.Repeat(unit, 4)+"x", func() {})) // without a length
	f.requestWithBody(400, put+"b", io.MultiReader(strings.NewReader(unit), iotest.ErrReader(io.ErrUnexpectedEOF)))
	f.requestWithBody(201, put+"b",
		bodyThenCall(strings.Repeat(unit, 3), func() { f.request(413, put+"c", unit+unit) }))

	f.must(os.Remove(f.path("b")))
	f.Server = New(f.opts)
	f.request(413, put+"c", unit+"x")
	f.request(201, put+"c", unit)
	f.request(413, put+"d", "")

	f.requestWithBody(404, "PUT "+f.addLink(access.Upload, ".", 1<<20)+"late", bodyThenCall("x", func() {
		_, err := f.credentials().Remove(func(access.Credential) bool { return true })
		f.must(err)
	}))
	f.expectTree("a (2).txt", "a (3).txt", "a.txt", "c")
}

func TestLoginAndLinkPathsFollowNoSymlinks(t *testing.T) {
	f := newFixture(t)
	for _, name := range []string{"a/dir/f", "private/dir/f", "file", "sibling"} {
		f.writeFile(name, name)
	}

	ann := f.addLogin(access.Writer, "ann", "a/dir", "")
	folder := f.addLink(access.Folder, "a/dir", 0)
	file := f.addLink(access.File, "file", 0)
	f.expectBody(f.request(207, "PROPFIND "+folder, "", noPassword, "Depth: 1"), ">"+folder+"f<")
	f.expectBody(f.request(200, "GET "+file, "", noPassword), "file")

	for name, target := range map[string]string{"a": "private", "file": "sibling"} {
		f.must(os.RemoveAll(f.path(name)))
		f.must(os.Symlink(target, f.path(name)))
	}
	f.request(503, "GET /f", "", ann)
	f.request(503, "GET "+folder+"f", "")
	f.request(404, "GET "+file, "")

	f.must(os.Remove(f.path("file")))
	f.writeFile("file/f", "now a folder")
	f.request(404, "GET "+file, "")
	f.request(404, "GET "+file+"file/f", "")

	if log := f.log.String(); log == "" || strings.Contains(log, access.SecretOf(folder)) {
		t.Errorf("the log: %s", log)
	}
}

func TestLoginsAndLinksGrantNoExtraAccess(t *testing.T) {
	f := newFixture(t)
	f.writeFile(".link/real", "x")
	ann := f.addLogin(access.Writer, "ann", ".", "")
	link := f.addLink(access.Folder, ".", 0)

	f.request(200, "GET "+link, "", noPassword)
	if len(f.auth.clients) > 0 {
		t.Error("a link has made its address known")
	}

	f.request(200, "GET /.link/real", "")
	f.request(401, "GET /", "", basicAuthHeader(access.SecretOf(link)))
	f.request(503, "GET /", "", f.addLogin(access.Writer, "gone", ".", "no-such-account"))
	f.request(403, "GET /secret", "", f.addLogin(access.Writer, "above", "..", ""))

	f.opts.ReadOnly = true
	f.request(403, "PUT /a", "x", ann)
	f.request(403, "PUT "+f.addLink(access.Upload, ".", 1<<20)+"a", "x")
	f.request(403, "POST /.dfs-page/links/?until=2999-01-01T00:00:00Z", "")
	f.now = f.now.Add(time.Hour)
	f.request(410, "GET "+link, "")

	f.must(os.WriteFile(filepath.Join(f.opts.Table.Dir, "access.json"), []byte("{"), 0o600))
	f.request(503, "GET /", "", ann)
	f.request(200, "GET /", "")
	if _, err := f.credentials().AddLogin(access.Credential{}); err == nil {
		t.Error("a damaged table was overwritten")
	}
}

// newMultiUserFixture returns a fixture in which every account may create files.
func newMultiUserFixture(t *testing.T) *fixture {
	testenv.Need(t, testenv.OtherUsers)
	f := newFixture(t)
	for _, dir := range []string{"../..", "..", "."} {
		f.must(os.Chmod(f.path(dir), 0o777))
	}
	return f
}

func TestPartialDeleteSaysThatFilesAreGone(t *testing.T) {
	f := newMultiUserFixture(t)
	f.writeFile("dir/free", "text")
	f.writeFile("dir/closed/kept", "text")
	f.must(os.Chmod(f.path("dir"), 0o777))
	f.must(os.Chmod(f.path("dir/closed"), 0o755))

	answer := f.request(403, "DELETE /dir", "", f.addLogin(access.Writer, "a", ".", "1:1")).Body.String()

	if !strings.Contains(answer, "permission denied; the folder stays, but everything in it that could be deleted") {
		t.Errorf("the answer is %q, want the cause and that files are gone", answer)
	}
	if _, err := os.Stat(f.path("dir/free")); !os.IsNotExist(err) {
		t.Errorf("the file that could be deleted is not gone: %v", err)
	}
}

func TestConcurrentRequestsKeepTheirAccounts(t *testing.T) {
	f := newMultiUserFixture(t)
	logins := []string{basicAuthHeader(password), f.addLogin(access.Writer, "a", ".", "1:1"),
		f.addLogin(access.Writer, "b", ".", "2:2")}
	for id := range logins {
		name := fmt.Sprint(id)
		f.writeFile(name, "x")
		f.must(cmp.Or(os.Chown(f.path(name), id, id), os.Chmod(f.path(name), 0o660)))
	}

	var wg sync.WaitGroup
	for i := range 9 {
		wg.Go(func() {
			for j := range 90 {
				uid := (i + j/3) % 3
				file := j % 3
				want := 403
				if uid == 0 || uid == file {
					want = 200
				}
				f.request(want, fmt.Sprint("GET /", file), "", logins[uid])
			}
		})
	}
	wg.Wait()

	f.request(200, "GET /2", "", f.addLogin(access.Reader, "member", ".", "3:3,2"))
	f.must(os.Chmod(f.path(".."), 0o700))
	f.request(503, "GET /1", "", logins[1])
}

func TestSweepRunsWithUploadersRights(t *testing.T) {
	f := newMultiUserFixture(t)
	req := &request{
		Server: f.Server,
		authenticatedClient: authenticatedClient{
			credential: access.Credential{
				Kind:    access.Writer,
				Account: "1:1",
			},
			rootDir: ".",
		},
	}
	staged, _, err := req.newStagedName("a")
	f.must(err)
	f.writeFile(staged+"/roots", "kept")

	New(f.opts).sweepStaged()
	f.expectFile(staged+"/roots", "kept")

	f.must(os.Chown(f.path(staged), 1, 1))
	New(f.opts).sweepStaged()
	f.expectTree()
}
