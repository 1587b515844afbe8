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

// table returns the server's table as another process has it.
func (f *fixture) table() *access.CredentialStore {
	if f.opts.Table == nil {
		f.opts.Path, f.opts.Table = f.dir, &access.CredentialStore{Dir: f.TempDir()}
	}
	return &access.CredentialStore{Dir: f.opts.Table.Dir}
}

// login adds a login, and returns its header.
func (f *fixture) login(kind access.GrantKind, name, dir, account string) string {
	password, err := f.table().AddLogin(access.LoginOrShareLink{Kind: kind, Name: name, Path: admin.Path(f.path(dir)),
		Account: cmp.Or(account, access.CurrentAccount())})
	f.must(err)
	return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(strings.ToUpper(name)+":"+password))
}

// link adds a link for an hour, and returns its path.
func (f *fixture) link(kind access.GrantKind, name string, limit int64) string {
	_, secret, err := f.table().AddLink(access.LoginOrShareLink{Kind: kind, Path: admin.Path(f.path(name)),
		Account: access.CurrentAccount(),
		Until:   f.now.Add(time.Hour), Limit: limit}, access.LoginOrShareLink{}, "", f.now)
	f.must(err)
	return access.LinkPath(secret)
}

func TestLocksBindAllLogins(t *testing.T) {
	f := newFixture(t)
	f.write("home/ann/a", "old")
	f.write("home/a", "other")
	ann := f.login(access.Writer, "ann", "home/ann", "")
	bob := f.login(access.Writer, "bob", "home", "")

	token := f.ask(200, "LOCK /a", writeLock, ann).Header().Get("Lock-Token")
	with := "If: (" + token + ")"
	f.ask(423, "PUT /home/ann/a", "x")
	f.ask(423, "LOCK /ann/a", writeLock, bob)
	f.ask(423, "DELETE /ann", "", bob)
	f.ask(423, "MOVE /a", "", bob, "Destination: /ann/a")
	f.ask(412, "PUT /ann/a", "x", bob, with)
	f.ask(409, "UNLOCK /ann/a", "", bob, "Lock-Token: "+token)
	f.ask(204, "PUT /a", "x", bob)

	f.says(f.ask(207, "PROPFIND /ann/a", "", bob), "<D:lockroot><D:href>/ann/a<", "!opaquelocktoken")
	f.says(f.ask(207, "PROPFIND "+f.link(access.Folder, "home", 0)+"ann/a", ""), "!a person")
	f.ask(204, "DELETE /a", "", ann, with)
	f.ask(201, "PUT /ann/a", "x", bob)

	f.ask(200, "LOCK /", writeLock, bob)
	f.ask(423, "PUT /b", "x", ann)
	f.ask(423, "PUT "+f.link(access.Upload, "home/ann", 1<<20)+"b", "x")
	f.says(f.ask(207, "PROPFIND /a", "", ann), "<D:lockroot><D:href>/<", "!home")
}

func TestAnUploadLinkKeepsToItsLimit(t *testing.T) {
	f := newFixture(t)
	f.write("a.txt", "kept")
	f.must(os.Symlink("nowhere", f.path("a (2).txt")))
	put := "PUT " + f.link(access.Upload, ".", 5*access.FileCostMin)
	unit := strings.Repeat("x", access.FileCostMin)

	f.ask(201, put+"a.txt", "new", "If-None-Match: *") // counts as one unit
	f.has("a.txt", "kept")
	f.has("a (3).txt", "new")
	for _, name := range []string{"", ".profile", ".snapshots", "d/a", "a%0Ab", "%FF", strings.Repeat("n", 250)} {
		f.ask(403, put+name, "x")
	}

	f.ask(413, put+"b", strings.Repeat(unit, 4)+"x")
	f.send(413, put+"b", during(strings.Repeat(unit, 4)+"x", func() {})) // without a length
	f.send(400, put+"b", io.MultiReader(strings.NewReader(unit), iotest.ErrReader(io.ErrUnexpectedEOF)))
	f.send(201, put+"b", during(strings.Repeat(unit, 3), func() { f.ask(413, put+"c", unit+unit) }))

	f.must(os.Remove(f.path("b")))
	f.Server = New(f.opts)
	f.ask(413, put+"c", unit+"x")
	f.ask(201, put+"c", unit)
	f.ask(413, put+"d", "")

	f.send(404, "PUT "+f.link(access.Upload, ".", 1<<20)+"late", during("x", func() {
		_, err := f.table().Remove(func(access.LoginOrShareLink) bool { return true })
		f.must(err)
	}))
	f.tree("a (2).txt", "a (3).txt", "a.txt", "c")
}

func TestRowsFollowNoSymbolicLinks(t *testing.T) {
	f := newFixture(t)
	for _, name := range []string{"a/dir/f", "private/dir/f", "file", "sibling"} {
		f.write(name, name)
	}

	ann := f.login(access.Writer, "ann", "a/dir", "")
	folder := f.link(access.Folder, "a/dir", 0)
	file := f.link(access.File, "file", 0)
	f.says(f.ask(207, "PROPFIND "+folder, "", noPassword, "Depth: 1"), ">"+folder+"f<")
	f.says(f.ask(200, "GET "+file, "", noPassword), "file")

	for name, target := range map[string]string{"a": "private", "file": "sibling"} {
		f.must(os.RemoveAll(f.path(name)))
		f.must(os.Symlink(target, f.path(name)))
	}
	f.ask(503, "GET /f", "", ann)
	f.ask(503, "GET "+folder+"f", "")
	f.ask(404, "GET "+file, "")

	f.must(os.Remove(f.path("file")))
	f.write("file/f", "now a folder")
	f.ask(404, "GET "+file, "")
	f.ask(404, "GET "+file+"file/f", "")

	if log := f.log.String(); log == "" || strings.Contains(log, access.SecretOf(folder)) {
		t.Errorf("the log: %s", log)
	}
}

func TestRowsOpenNothingElse(t *testing.T) {
	f := newFixture(t)
	f.write(".link/real", "x")
	ann := f.login(access.Writer, "ann", ".", "")
	link := f.link(access.Folder, ".", 0)

	f.ask(200, "GET "+link, "", noPassword)
	if len(f.auth.clients) > 0 {
		t.Error("a link has made its address known")
	}

	f.ask(200, "GET /.link/real", "")
	f.ask(401, "GET /", "", basic(access.SecretOf(link)))
	f.ask(503, "GET /", "", f.login(access.Writer, "gone", ".", "no-such-account"))
	f.ask(403, "GET /secret", "", f.login(access.Writer, "above", "..", ""))

	f.opts.ReadOnly = true
	f.ask(403, "PUT /a", "x", ann)
	f.ask(403, "PUT "+f.link(access.Upload, ".", 1<<20)+"a", "x")
	f.ask(403, "POST /.dfs-page/links/?until=2999-01-01T00:00:00Z", "")
	f.now = f.now.Add(time.Hour)
	f.ask(410, "GET "+link, "")

	f.must(os.WriteFile(filepath.Join(f.opts.Table.Dir, "access.json"), []byte("{"), 0o600))
	f.ask(503, "GET /", "", ann)
	f.ask(200, "GET /", "")
	if _, err := f.table().AddLogin(access.LoginOrShareLink{}); err == nil {
		t.Error("a damaged table was overwritten")
	}
}

// forAccounts returns a fixture in which every account may create files.
func forAccounts(t *testing.T) *fixture {
	testenv.Need(t, testenv.OtherUsers)
	f := newFixture(t)
	for _, dir := range []string{"../..", "..", "."} {
		f.must(os.Chmod(f.path(dir), 0o777))
	}
	return f
}

func TestConcurrentRequestsKeepTheirAccounts(t *testing.T) {
	f := forAccounts(t)
	logins := []string{basic(password), f.login(access.Writer, "a", ".", "1:1"),
		f.login(access.Writer, "b", ".", "2:2")}
	for id := range logins {
		name := fmt.Sprint(id)
		f.write(name, "x")
		f.must(cmp.Or(os.Chown(f.path(name), id, id), os.Chmod(f.path(name), 0o660)))
	}

	var all sync.WaitGroup
	for i := range 9 {
		all.Go(func() {
			for j := range 90 {
				who := (i + j/3) % 3
				file := j % 3
				want := 403
				if who == 0 || who == file {
					want = 200
				}
				f.ask(want, fmt.Sprint("GET /", file), "", logins[who])
			}
		})
	}
	all.Wait()

	f.ask(200, "GET /2", "", f.login(access.Reader, "member", ".", "3:3,2"))
	f.must(os.Chmod(f.path(".."), 0o700))
	f.ask(503, "GET /1", "", logins[1])
}

func TestTheSweepHasTheRightsOfTheAccount(t *testing.T) {
	f := forAccounts(t)
	q := &request{Server: f.Server,
		authenticatedClient: authenticatedClient{credential: access.LoginOrShareLink{Kind: access.Writer,
			Account: "1:1"},
			rootDir: "."}}
	staged, _, err := q.newStagedName("a")
	f.must(err)
	f.write(staged+"/roots", "kept")

	New(f.opts).sweepStaged()
	f.has(staged+"/roots", "kept")

	f.must(os.Chown(f.path(staged), 1, 1))
	New(f.opts).sweepStaged()
	f.tree()
}
