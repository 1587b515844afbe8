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

// household is root's server for a whole drive. The account nobody owns the folder ann.
type household struct {
	*davServer
	peer     *harness.Peer
	state    string
	snapshot string // the id of ann's
}

// serve runs a command as nobody would with sudo, and returns a client for the login or link that it has made.
func (h household) serve(t *testing.T, line string) *davServer {
	t.Helper()
	c := exec.Command(harness.Program("dfsctl"), append(strings.Fields("serve "+line), "--json", "--state", h.state)...)
	c.Dir = h.peer.Mount
	c.Env = append(os.Environ(), "SUDO_USER=nobody")
	out, err := c.CombinedOutput()
	var doc struct {
		URLs     [1]string
		Password string
		User     struct{ Name string }
	}
	if err != nil || json.Unmarshal(out, &doc) != nil {
		t.Fatalf("%s: %v: %s", line, err, out)
	}
	return &davServer{t: t, client: h.client, url: doc.URLs[0], user: doc.User.Name, password: doc.Password}
}

func TestWebDAVLoginsAndLinks(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers)
	harness.Together(t)
	h := household{peer: harness.Start(t, 1, harness.Options{}).Peer(1), state: t.TempDir()}
	p := h.peer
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
	v, err := p.Admin.FindInSnapshot(t.Context(), "/ann/f", "s")
	must(t, err)
	must(t, os.Remove(p.Path("ann/dir/erased")))

	h.davServer = startWebDAV(t, p.Mount, h.state)
	h.snapshot = v.Snapshot.ID

	t.Run("guests see no snapshots", h.guestsSeeNoSnapshots)
	t.Run("rights of the account", h.rightsOfTheAccount)
	t.Run("every method by every row", h.everyMethodByEveryRow)
	t.Run("rights to versions", h.rightsToVersions)
	t.Run("share button", h.shareButton)
	t.Run("links end with their objects", h.linksEndWithTheirObjects)
	t.Run("litmus", func(t *testing.T) {
		litmus, s := harness.NeedProgram(t, "litmus", "litmus"), h.serve(t, "user add nobody litmus")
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

// try sends "METHOD NAME [DESTINATION]", in which @ stands for the page's routes. It checks the status, and that the
// answer has none of the secrets.
func (h household) try(s *davServer, want int, line string, secrets ...string) string {
	s.t.Helper()
	words := strings.Fields(strings.NewReplacer("@", ".dfs-page/", "?S", "?snapshot="+h.snapshot,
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

// davAnswers has the status for a login, a read-only login, and links to a folder, to the file f and for uploads.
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

func (h household) everyMethodByEveryRow(t *testing.T) {
	var rows []*davServer
	for _, line := range []string{"user add writer ann --account nobody",
		"user add reader ann --account nobody --read-only", "link add ann", "link add ann/f", "link add ann --upload"} {
		rows = append(rows, h.serve(t, line))
	}

	former := h.serve(t, "user add former ann --account nobody")
	revoked := h.serve(t, "link add ann --upload")
	ended := h.serve(t, "link add ann --for 1s")
	h.try(former, 200, "GET .")
	h.try(revoked, 200, "GET .")
	h.serve(t, "user remove former")
	h.serve(t, "link remove "+revoked.url)
	until(t, "the link has ended", func() bool { status, _, _ := ended.send("GET", "", nil); return status == 410 })

	for line := range strings.Lines(strings.TrimSpace(davAnswers)) {
		statuses, request, _ := strings.Cut(strings.TrimSpace(line), "  ")
		h.try(former, 401, request)
		h.try(revoked, 404, request)
		h.try(ended, 410, request)
		for i, status := range strings.Fields(statuses) {
			want, _ := strconv.Atoi(status)
			h.try(rows[i], want, request, "BOBS", "ROOTS")
		}
	}

	harness.Shell(t, h.peer.Path("ann"), `test "$(ls ../bob)" = f
		test "$(stat -c %u:%g f 'f (2)' dir/new made back/erased moved locked | uniq)" = 65534:65534`)
}

func (h household) guestsSeeNoSnapshots(t *testing.T) {
	owner := *h.davServer
	owner.t = t
	guests := []*davServer{h.serve(t, "user add guest ann --account root --read-only"), h.serve(t, "link add ann")}
	for _, name := range []string{".snapshots/s/dir/erased", "%2Esnapshots%2Fs/dir/erased",
		".//.snapshots/./s/dir/erased", "past/s/dir/erased", "old", "dir/up/erased", ".snapshots", "past/", "dir/up"} {
		h.try(&owner, 200, "GET ann/"+name)
		for _, s := range guests {
			for _, way := range []string{"GET ", "HEAD ", "PROPFIND ", "GET @entry/", "GET @file/", "GET @thumb/",
				"GET @list/", "GET @search/", "GET @zip/"} {
				h.try(s, 404, way+name)
			}
		}
	}
	for _, s := range guests {
		for _, line := range []string{"GET @zip/", "GET @zip/?only=past&only=old&only=.snapshots",
			"GET @search/?find=eras"} {
			h.try(s, 200, line, "DELETED", "erased")
		}
		h.try(s, 404, "GET @zip/?only=past/s")
		h.try(s, 200, "GET @list/", `"past"`, `"old"`)
		h.try(s, 207, "PROPFIND .", ">past<", ">old<")
	}

	// The snapshots of a removed directory have another name.
	harness.Shell(t, h.peer.Mount, "mkdir gone; echo DELETED >gone/f")
	takeSnapshot(t, h.peer, "gone", "s")
	must(t, os.RemoveAll(h.peer.Path("gone")))
	v, err := h.peer.Admin.FindInSnapshot(t.Context(), "/gone/f", "s")
	must(t, err)
	top := h.serve(t, "link add . --account root")
	for _, way := range []string{"GET .", "GET @file", "GET @entry"} {
		h.try(&owner, 200, way+string(v.At))
		h.try(top, 404, way+string(v.At))
	}
	h.try(top, 404, "PROPFIND ."+string(v.At))
}

// trashed removes a file, and returns its id in the trash.
func (h household) trashed(t *testing.T, dir, base string) (id string) {
	must(t, os.Remove(h.peer.Path(dir, base)))
	until(t, "the file is in the trash", func() bool {
		l, err := h.peer.Admin.ListTrash(t.Context(), admin.TrashAsk{Path: admin.Path("/" + dir)})
		must(t, err)
		if len(l.Entries) > 0 {
			id = l.Entries[0].ID
		}
		return id != ""
	})
	return id
}

func (h household) rightsOfTheAccount(t *testing.T) {
	ann, root := h.serve(t, "user add ann ann --account nobody"), h.serve(t, "user add root ann")
	for _, s := range []*davServer{ann, h.serve(t, "link add ann")} {
		for _, line := range []string{"GET private.png", "PROPFIND shut", "GET @file/private.png",
			"GET @thumb/private.png", "GET @list/shut", "GET @zip/shut"} {
			h.try(s, 403, line)
		}
		h.try(s, 200, "GET @zip/", "ROOTS", "unseen")
		h.try(s, 200, "GET @search/?find=uns", "unseen")
	}

	h.trashed(t, "ann/shut", "unseen")
	restore := "POST @trash/roots/g?id=" + h.trashed(t, "ann/roots", "g")
	for _, line := range []string{"PUT roots/new", "PUT private.png", "MKCOL roots/new", "DELETE roots/f",
		"MOVE roots/f mine", "COPY private.png mine", "COPY f roots/new", "PROPPATCH roots/f", "LOCK roots/f",
		"LOCK roots", "GET .snapshots/s/private.png", "GET @earlier/private.png?S", "POST @earlier/roots/g?S",
		"POST @links/private.png?U", "POST @links/roots?U&upload", restore} {
		h.try(ann, 403, line)
	}

	h.try(ann, 200, "GET @trash/", "unseen")
	if text := h.try(root, 200, "GET @trash/"); !strings.Contains(text, "unseen") {
		t.Errorf("root's trash: %s", text)
	}
	h.try(root, 200, restore)

	// The account owns this file, but it was outside of the login's directory.
	harness.Shell(t, h.peer.Mount, "cp -p bob/f bob/g")
	h.try(ann, 404, "POST @trash/g?as=mine&id="+h.trashed(t, "bob", "g"))
}

func (h household) rightsToVersions(t *testing.T) {
	harness.Shell(t, h.peer.Mount, `for f in ann/doc ann/closed ann/opened bob/doc; do echo EARLIER >$f; done
		chown 65534:65534 ann/doc bob/doc; chmod 600 ann/opened
		for f in ann/doc ann/closed ann/opened bob/doc; do echo now >$f; done
		chmod 600 ann/closed; chmod 644 ann/opened`)
	id := func(name string) string {
		return "?id=" + url.QueryEscape(savesOf(t, h.peer, h.peer.Path(name), 1)[0].ID)
	}

	doc := "@save/doc" + id("ann/doc")
	for _, line := range []string{"user add looker ann --account root --read-only", "link add ann", "link add ann/doc",
		"link add ann --upload"} {
		guest := h.serve(t, line)
		for _, request := range []string{"GET @saves/doc", "GET " + doc, "POST " + doc} {
			h.try(guest, 403, request, "EARLIER")
		}
	}

	ann := h.serve(t, "user add saver ann --account nobody")
	for _, method := range []string{"GET", "POST"} {
		h.try(ann, 403, method+" @save/closed"+id("ann/closed")+"&as=mine", "EARLIER")
		h.try(ann, 403, method+" @save/opened"+id("ann/opened")+"&as=mine", "EARLIER")
		h.try(ann, 403, method+" @save/out/doc"+id("bob/doc"), "EARLIER")
		h.try(ann, 404, method+" @save/doc"+id("bob/doc"), "EARLIER")
		h.try(ann, 400, method+" @save/doc?id=nonsense")
		h.try(ann, 400, method+" @save/doc")
		h.try(ann, 400, method+" @save/?id="+h.snapshot)
	}

	h.try(ann, 400, "POST "+doc+"&as=../bob/mine")
	h.try(ann, 409, "POST "+doc+"&as=out")
	if text := h.try(ann, 200, "GET "+doc); text != "EARLIER\n" {
		t.Errorf("the version has %q", text)
	}
	h.try(ann, 200, "POST "+doc)
	harness.Shell(t, h.peer.Path("ann"), `grep EARLIER doc; test $(stat -c %u doc) = 65534; test ! -e mine`)

	// Versions follow a move within the login's directory, but not one into it.
	harness.Shell(t, h.peer.Mount, "mv ann/doc ann/dir/doc; mv bob/doc ann/gift")
	h.try(ann, 200, "GET @save/dir/doc"+id("ann/dir/doc"))
	h.try(ann, 404, "GET @save/gift"+id("ann/gift"))
	h.try(ann, 200, "GET @saves/gift", `"id"`)
}

func (h household) shareButton(t *testing.T) {
	maker := h.serve(t, "user add maker ann --account nobody")
	other := h.serve(t, "user add other ann --account nobody")
	share := func(what string) (*davServer, string) {
		var link struct{ ID, URL string }
		must(t, json.Unmarshal([]byte(h.try(maker, 200, "POST @links/"+what)), &link))
		return &davServer{t: t, client: h.client, url: h.url + link.URL[1:]}, link.ID
	}

	folder, id := share("?U")
	inbox, _ := share("dir?U&upload")
	h.try(folder, 200, "GET f")
	h.try(folder, 403, "GET private.png")
	h.try(inbox, 201, "PUT sent")
	mustRead(t, h.peer.Path("ann/dir/sent"), []byte("new"))

	h.try(other, 200, "GET @links/", id)
	h.try(other, 404, "DELETE @links/?id="+id)
	if text := h.try(maker, 200, "GET @links/"); !strings.Contains(text, id) {
		t.Errorf("the maker's links: %s", text)
	}

	h.try(maker, 200, "DELETE @links/?id="+id)
	h.try(folder, 404, "GET f")
	h.serve(t, "user remove maker")
	h.try(inbox, 404, "PUT late")
}
