package integration

import (
	"bytes"
	"encoding/json"
	"image"
	"image/png"
	"net/url"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/integration/harness"
	"dfs/net/testenv"
)

// davFixture is root's server for a whole drive. The account nobody owns the folder ann.
type davFixture struct {
	*davServer
	peer     *harness.Peer
	state    string
	snapshot string // the id of the snapshot of the folder ann
}

// runServe runs `dfsctl serve` with SUDO_USER=nobody, and returns a client for the login or link that it has made.
func (fx davFixture) runServe(t *testing.T, line string) *davServer {
	t.Helper()
	cmd := exec.Command(harness.Program("dfsctl"),
		append(strings.Fields("serve "+line), "--json", "--state", fx.state)...)
	cmd.Dir = fx.peer.Mount
	cmd.Env = append(os.Environ(), "SUDO_USER=nobody")
	out, err := cmd.CombinedOutput()
	var doc struct {
		URLs     [1]string
		Password string
		User     struct{ Name string }
	}
	if err != nil || json.Unmarshal(out, &doc) != nil {
		t.Fatalf("%s: %v: %s", line, err, out)
	}
	return &davServer{t: t, client: fx.client, url: doc.URLs[0], user: doc.User.Name, password: doc.Password}
}

func TestWebDAVLoginsAndLinksEnforceTheirRights(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers)
	harness.Parallel(t)
	fx := davFixture{peer: harness.Start(t, 1, harness.Options{}).Peer(1), state: t.TempDir()}
	p := fx.peer
	harness.Shell(t, p.Mount, `chmod 755 ../../..; mkdir ann bob litmus; echo BOBS >bob/f; cd ann; mkdir dir
		echo DELETED >dir/erased; touch photo.png; echo text >f; ln -s ../bob out
		ln -s .snapshots past; ln -s past/s/dir/erased old; ln -s ../.snapshots/s/dir dir/up
		chown -hR 65534:65534 . ../bob ../litmus
		mkdir roots; echo text | tee roots/f >roots/g; mkdir -m 770 shut; echo ROOTS | tee shut/unseen >private.png
		chmod 660 private.png`)

	var photo bytes.Buffer
	must(t, png.Encode(&photo, image.NewGray(image.Rect(0, 0, 8, 8))))
	must(t, os.WriteFile(p.Path("ann/photo.png"), photo.Bytes(), 0))
	takeSnapshot(t, p, "ann", "s")
	version, err := p.Admin.FindInSnapshot(t.Context(), "/ann/f", "s")
	must(t, err)
	must(t, os.Remove(p.Path("ann/dir/erased")))

	fx.davServer = startWebDAV(t, p.Mount, fx.state)
	fx.snapshot = version.Snapshot.ID

	t.Run("guests see no snapshots", fx.checkGuestsSeeNoSnapshots)
	t.Run("rights of the account", fx.checkAccountRights)
	t.Run("every method by every row", fx.checkAccessMatrix)
	t.Run("rights to versions", fx.checkVersionRights)
	t.Run("share button", fx.checkShareButton)
	t.Run("links end with their objects", fx.checkLinksEndWithTargets)
	t.Run("litmus", func(t *testing.T) {
		litmus, s := harness.NeedProgram(t, "litmus", "litmus"), fx.runServe(t, "user add nobody litmus")
		out := harness.Shell(t, t.TempDir(), `"$0" "$@"`, litmus, s.url, s.user, s.password)
		if strings.Count(out, " 0 failed. 100.0%") != 5 || strings.Contains(out, "WARNING") {
			t.Error(out)
		}
	})
}

var davBodies = map[string]string{
	"PUT":       "new",
	"PROPPATCH": `<propertyupdate xmlns="DAV:"><set><prop><colour xmlns="x">red</colour></prop></set></propertyupdate>`,
	"LOCK":      `<lockinfo xmlns="DAV:"><lockscope><shared/></lockscope><locktype><write/></locktype></lockinfo>`,
}

// request sends "METHOD NAME [DESTINATION]", in which @ stands for the page's routes. It checks the status, and that
// the answer has none of the secrets.
func (fx davFixture) request(s *davServer, want int, line string, secrets ...string) string {
	s.t.Helper()
	words := strings.Fields(strings.NewReplacer("@", ".dfs-page/", "?S", "?snapshot="+fx.snapshot,
		"?U", "?until=2999-01-01T00:00:00Z").Replace(line))
	headers := []string{"Lock-Token: <none>"}
	if len(words) > 2 {
		headers = append(headers, "Destination: "+s.url+words[2])
	} else if words[0] == "PROPFIND" {
		headers = append(headers, "Depth: 1")
	}
	status, _, text := s.send(words[0], words[1], strings.NewReader(davBodies[words[0]]), headers...)
	if status != want {
		s.t.Errorf("%s at %s as %q: %d %.200q, want %d", line, s.url, s.user, status, text, want)
	}
	for _, secret := range secrets {
		if bytes.Contains(text, []byte(secret)) {
			s.t.Errorf("%s at %s as %q shows %s", line, s.url, s.user, secret)
		}
	}
	return string(text)
}

// davAnswers has the status for a login with history, a read-only login, and links to a folder, to the file f and for
// uploads.
const davAnswers = `
	200 200 200 200 200  OPTIONS .
	200 200 200 200 200  GET .
	200 200 200 200 403  GET f
	200 200 200 200 403  HEAD f
	200 200 200 404 403  GET photo.png
	404 404 404 404 403  GET none
	400 400 400 400 400  GET ../bob/f
	403 404 404 404 403  GET out/f
	207 207 207 403 403  PROPFIND .
	207 207 207 403 403  PROPFIND f
	204 403 403 403 201  PUT f
	201 403 403 403 403  PUT dir/new
	403 403 403 403 403  PUT out/new
	201 403 403 403 403  MKCOL made
	201 403 403 403 403  COPY f copy
	201 403 403 403 403  COPY .snapshots/s/dir back
	400 403 403 403 403  COPY f ../bob/g
	403 403 403 403 403  COPY f out/g
	201 403 403 403 403  MOVE copy moved
	403 403 403 403 403  MOVE moved out/g
	207 403 403 403 403  PROPPATCH moved
	204 403 403 403 403  DELETE moved
	403 403 403 403 403  DELETE .
	201 403 403 403 403  LOCK locked
	409 403 403 403 403  UNLOCK locked
	405 405 405 405 405  POST run
	404 404 404 404 404  POST @run/
	200 200 200 200 403  GET @entry/f
	200 200 200 200 403  GET @file/f
	200 200 200 404 403  GET @file/photo.png
	403 403 403 404 403  GET @file/out/f
	200 200 200 404 403  GET @thumb/photo.png
	200 200 200 403 403  GET @list/
	200 200 200 403 403  GET @search/?find=f
	200 200 200 403 403  GET @zip/
	200 403 403 403 403  GET @trash/
	200 403 403 403 403  POST @trash/moved
	200 403 403 403 403  GET @versions/f
	200 403 403 403 403  GET @earlier/f?S
	200 403 403 403 403  POST @earlier/f?S
	200 403 403 403 403  GET @links/
	200 403 403 403 403  POST @links/f?U
	404 403 403 403 403  DELETE @links/?id=none`

func (fx davFixture) checkAccessMatrix(t *testing.T) {
	var clients []*davServer
	for _, line := range []string{"user add writer ann --account nobody --history",
		"user add reader ann --account nobody --read-only", "link add ann", "link add ann/f", "link add ann --upload"} {
		clients = append(clients, fx.runServe(t, line))
	}

	former := fx.runServe(t, "user add former ann --account nobody")
	revoked := fx.runServe(t, "link add ann --upload")
	expired := fx.runServe(t, "link add ann --for 1s")
	fx.request(former, 200, "GET .")
	fx.request(revoked, 200, "GET .")
	fx.runServe(t, "user remove former")
	fx.runServe(t, "link remove "+revoked.url)
	waitUntil(t, "the link has ended", func() bool {
		status, _, _ := expired.send("GET", "", nil)
		return status == 410
	})

	for line := range strings.Lines(strings.TrimSpace(davAnswers)) {
		statuses, request, _ := strings.Cut(strings.TrimSpace(line), "  ")
		fx.request(former, 401, request)
		fx.request(revoked, 404, request)
		fx.request(expired, 410, request)
		for i, status := range strings.Fields(statuses) {
			want, _ := strconv.Atoi(status)
			fx.request(clients[i], want, request, "BOBS", "ROOTS")
		}
	}

	harness.Shell(t, fx.peer.Path("ann"), `test "$(ls ../bob)" = f
		test "$(stat -c %u:%g f 'f (2)' dir/new made back/erased moved locked | uniq)" = 65534:65534`)
}

func (fx davFixture) checkGuestsSeeNoSnapshots(t *testing.T) {
	owner := *fx.davServer
	owner.t = t
	guests := []*davServer{
		fx.runServe(t, "user add guest ann --account root --read-only"),
		fx.runServe(t, "user add helper ann --account nobody"),
		fx.runServe(t, "link add ann"),
		startWebDAV(t, fx.peer.Path("ann"), t.TempDir(), "--read-only"),
	}
	for _, name := range []string{".snapshots/s/dir/erased", "%2Esnapshots%2Fs/dir/erased",
		".//.snapshots/./s/dir/erased", "past/s/dir/erased", "old", "dir/up/erased", ".snapshots", "past/", "dir/up"} {
		fx.request(&owner, 200, "GET ann/"+name)
		for _, s := range guests {
			for _, prefix := range []string{"GET ", "HEAD ", "PROPFIND ", "GET @entry/", "GET @file/", "GET @thumb/",
				"GET @list/", "GET @search/", "GET @zip/"} {
				fx.request(s, 404, prefix+name)
			}
		}
	}

	for _, s := range guests {
		for _, line := range []string{"GET @zip/", "GET @zip/?only=past&only=old&only=.snapshots",
			"GET @search/?find=eras"} {
			fx.request(s, 200, line, "DELETED", "erased")
		}
		fx.request(s, 404, "GET @zip/?only=past/s")
		fx.request(s, 200, "GET @list/", `"past"`, `"old"`)
		fx.request(s, 207, "PROPFIND .", ">past<", ">old<")
	}

	// The snapshots of a removed directory have another name.
	harness.Shell(t, fx.peer.Mount, "mkdir gone; echo DELETED >gone/f")
	takeSnapshot(t, fx.peer, "gone", "s")
	must(t, os.RemoveAll(fx.peer.Path("gone")))
	version, err := fx.peer.Admin.FindInSnapshot(t.Context(), "/gone/f", "s")
	must(t, err)
	top := fx.runServe(t, "link add . --account root")
	for _, prefix := range []string{"GET .", "GET @file", "GET @entry"} {
		fx.request(&owner, 200, prefix+string(version.At))
		fx.request(top, 404, prefix+string(version.At))
	}
	fx.request(top, 404, "PROPFIND ."+string(version.At))
}

// moveToTrash removes a file, and returns its id in the trash.
func (fx davFixture) moveToTrash(t *testing.T, dir, base string) (id string) {
	must(t, os.Remove(fx.peer.Path(dir, base)))
	waitUntil(t, "the file is in the trash", func() bool {
		list, err := fx.peer.Admin.ListTrash(t.Context(), admin.TrashAsk{Path: admin.Path("/" + dir)})
		must(t, err)
		if len(list.Entries) > 0 {
			id = list.Entries[0].ID
		}
		return id != ""
	})
	return id
}

func (fx davFixture) checkAccountRights(t *testing.T) {
	ann := fx.runServe(t, "user add ann ann --account nobody --history")
	root := fx.runServe(t, "user add root ann --history")
	for _, s := range []*davServer{ann, fx.runServe(t, "link add ann")} {
		for _, line := range []string{"GET private.png", "PROPFIND shut", "GET @file/private.png",
			"GET @thumb/private.png", "GET @list/shut", "GET @zip/shut"} {
			fx.request(s, 403, line)
		}
		fx.request(s, 200, "GET @zip/", "ROOTS", "unseen")
		fx.request(s, 200, "GET @search/?find=uns", "unseen")
	}

	fx.moveToTrash(t, "ann/shut", "unseen")
	restoreRequest := "POST @trash/roots/g?id=" + fx.moveToTrash(t, "ann/roots", "g")
	for _, line := range []string{"PUT roots/new", "PUT private.png", "MKCOL roots/new", "DELETE roots/f",
		"MOVE roots/f mine", "COPY private.png mine", "COPY f roots/new", "PROPPATCH roots/f", "LOCK roots/f",
		"LOCK roots", "GET .snapshots/s/private.png", "GET @earlier/private.png?S", "POST @earlier/roots/g?S",
		"POST @links/private.png?U", "POST @links/roots?U&upload", restoreRequest} {
		fx.request(ann, 403, line)
	}

	fx.request(ann, 200, "GET @trash/", "unseen")
	if text := fx.request(root, 200, "GET @trash/"); !strings.Contains(text, "unseen") {
		t.Errorf("root's trash: %s", text)
	}
	fx.request(root, 200, restoreRequest)

	// The account owns this file, but it was outside of the login's directory.
	harness.Shell(t, fx.peer.Mount, "cp -p bob/f bob/g")
	fx.request(ann, 404, "POST @trash/g?as=mine&id="+fx.moveToTrash(t, "bob", "g"))
}

func (fx davFixture) checkVersionRights(t *testing.T) {
	harness.Shell(t, fx.peer.Mount, `for f in ann/doc ann/closed ann/opened bob/doc; do echo EARLIER >$f; done
		chown 65534:65534 ann/doc bob/doc; chmod 600 ann/opened
		for f in ann/doc ann/closed ann/opened bob/doc; do echo now >$f; done
		chmod 600 ann/closed; chmod 644 ann/opened`)
	versionQuery := func(name string) string {
		return "?id=" + url.QueryEscape(listVersions(t, fx.peer, fx.peer.Path(name), 1)[0].ID)
	}

	docRoute := "@save/doc" + versionQuery("ann/doc")
	for _, line := range []string{"user add looker ann --account root --read-only", "link add ann", "link add ann/doc",
		"link add ann --upload"} {
		guest := fx.runServe(t, line)
		for _, request := range []string{"GET @saves/doc", "GET " + docRoute, "POST " + docRoute} {
			fx.request(guest, 403, request, "EARLIER")
		}
	}

	ann := fx.runServe(t, "user add saver ann --account nobody --history")
	for _, method := range []string{"GET", "POST"} {
		fx.request(ann, 403, method+" @save/closed"+versionQuery("ann/closed")+"&as=mine", "EARLIER")
		fx.request(ann, 403, method+" @save/opened"+versionQuery("ann/opened")+"&as=mine", "EARLIER")
		fx.request(ann, 403, method+" @save/out/doc"+versionQuery("bob/doc"), "EARLIER")
		fx.request(ann, 404, method+" @save/doc"+versionQuery("bob/doc"), "EARLIER")
		fx.request(ann, 400, method+" @save/doc?id=nonsense")
		fx.request(ann, 400, method+" @save/doc")
		fx.request(ann, 400, method+" @save/?id="+fx.snapshot)
	}

	fx.request(ann, 400, "POST "+docRoute+"&as=../bob/mine")
	fx.request(ann, 409, "POST "+docRoute+"&as=out")
	if text := fx.request(ann, 200, "GET "+docRoute); text != "EARLIER\n" {
		t.Errorf("the version has %q", text)
	}
	fx.request(ann, 200, "POST "+docRoute)
	harness.Shell(t, fx.peer.Path("ann"), `grep EARLIER doc; test $(stat -c %u doc) = 65534; test ! -e mine`)

	// Versions follow a move within the login's directory, but not one into it.
	harness.Shell(t, fx.peer.Mount, "mv ann/doc ann/dir/doc; mv bob/doc ann/gift")
	fx.request(ann, 200, "GET @save/dir/doc"+versionQuery("ann/dir/doc"))
	fx.request(ann, 404, "GET @save/gift"+versionQuery("ann/gift"))
	fx.request(ann, 200, "GET @saves/gift", `"id"`)
}

func (fx davFixture) checkShareButton(t *testing.T) {
	maker := fx.runServe(t, "user add maker ann --account nobody")
	other := fx.runServe(t, "user add other ann --account nobody")
	createLink := func(target string) (*davServer, string) {
		var link struct{ ID, URL string }
		must(t, json.Unmarshal([]byte(fx.request(maker, 200, "POST @links/"+target)), &link))
		return &davServer{t: t, client: fx.client, url: fx.url + link.URL[1:]}, link.ID
	}

	folder, id := createLink("?U")
	inbox, _ := createLink("dir?U&upload")
	fx.request(folder, 200, "GET f")
	fx.request(folder, 403, "GET private.png")
	fx.request(inbox, 201, "PUT sent")
	mustRead(t, fx.peer.Path("ann/dir/sent"), []byte("new"))

	fx.request(other, 200, "GET @links/", id)
	fx.request(other, 404, "DELETE @links/?id="+id)
	if text := fx.request(maker, 200, "GET @links/"); !strings.Contains(text, id) {
		t.Errorf("the maker's links: %s", text)
	}

	fx.request(maker, 200, "DELETE @links/?id="+id)
	fx.request(folder, 404, "GET f")
	fx.runServe(t, "user remove maker")
	fx.request(inbox, 404, "PUT late")
}
