// Package filepage is the page on which people browse their files. The dashboard and the WebDAV server both show it.
//
// The server that embeds it authenticates each request, and passes it on with a RequestAccessScope. Every route
// enforces that scope, and acts with the rights of the calling thread, so no other goroutine may open a file. No route
// runs a command. The page uploads, moves and deletes by the routes of the embedding server.
package filepage

import (
	"embed"
	"encoding/json"
	"errors"
	"io/fs"
	"net/http"
	"strings"
	"syscall"

	"dfs/cmd/internal/web/thumbnail"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// Routes is the folder of the page's routes, below RequestAccessScope.Prefix.
const Routes = ".dfs-page/"

// Policy is the Content-Security-Policy of the page. Users' files cannot pass for its scripts, because they are never
// sent with such a type, and browsers are told not to guess.
const Policy = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; " +
	"img-src 'self' data: blob:; media-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// Assets has the scripts and styles, in the directory "page".
//
//go:embed page
var Assets embed.FS

// Handler answers the requests of the page. Its methods may be called concurrently, and with different scopes.
type Handler struct {
	sortLimit   int // the most names of a directory that are sorted at once
	searchLimit int // the most names at which a search looks
	windows     listingWindowCache
	thumbnails  *thumbnail.Generator
	zipSlots    chan struct{} // one token for each archive that is being sent
}

// New returns a handler.
func New() *Handler {
	return &Handler{
		sortLimit:   sortedMax,
		searchLimit: searchNamesMax,
		thumbnails:  thumbnail.NewGenerator(),
		zipSlots:    make(chan struct{}, zipsMax),
	}
}

// pageRequest is one request within its scope.
type pageRequest struct {
	*Handler
	RequestAccessScope
	w    http.ResponseWriter
	r    *http.Request
	name string // clean, and relative to Root

	location driveLocation // the last result of locate
}

// routes has the handlers by method and first element of the path, each with the scopes that may use it.
var routes = map[string]struct {
	handle  func(*pageRequest) error
	allowed func(RequestAccessScope) bool
}{
	"GET entry":    {(*pageRequest).sendEntry, RequestAccessScope.canRead},
	"GET file":     {(*pageRequest).download, RequestAccessScope.canRead},
	"GET thumb":    {(*pageRequest).sendThumbnail, RequestAccessScope.canRead},
	"GET list":     {(*pageRequest).list, RequestAccessScope.canList},
	"GET search":   {(*pageRequest).search, RequestAccessScope.canList},
	"GET zip":      {(*pageRequest).sendZip, RequestAccessScope.canList},
	"GET trash":    {(*pageRequest).listTrash, RequestAccessScope.canChange}, // entries need canRestore
	"GET versions": {(*pageRequest).listVersions, RequestAccessScope.canRestore},
	"GET earlier":  {(*pageRequest).sendFromSnapshot, RequestAccessScope.canRestore},
	"POST trash":   {(*pageRequest).restoreRemoved, RequestAccessScope.canRestore},
	"POST earlier": {(*pageRequest).restoreVersion, RequestAccessScope.canRestore},
	"GET saves":    {(*pageRequest).listSaves, RequestAccessScope.canRestore},
	"GET save":     {(*pageRequest).downloadSave, RequestAccessScope.canRestore},
	"POST save":    {(*pageRequest).restoreSave, RequestAccessScope.canRestore},
	"GET links":    {(*pageRequest).listLinks, RequestAccessScope.canShare},
	"POST links":   {(*pageRequest).addLink, RequestAccessScope.canShare},
	"DELETE links": {(*pageRequest).removeLink, RequestAccessScope.canShare},
}

// Patterns returns the routes as patterns for an http.ServeMux, for a scope with Dashboard.
func Patterns() (patterns []string) {
	for route := range routes {
		patterns = append(patterns, strings.Replace(route, " ", " /", 1)+"/")
	}
	return patterns
}

// Owns reports whether the path of a URL is for Serve.
func Owns(prefix, urlPath string) bool { return strings.HasPrefix(urlPath, prefix+Routes) }

var crossOrigin http.CrossOriginProtection

// Serve answers a request of the page.
func (h *Handler) Serve(w http.ResponseWriter, r *http.Request, s RequestAccessScope) {
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store") // a browser's cache would keep thumbnails on its disk

	routeName, name, hasPath := strings.Cut(strings.TrimPrefix(r.URL.Path, s.routeBase()), "/")
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}

	req := &pageRequest{Handler: h, RequestAccessScope: s, w: w, r: r, name: CleanRelative(name)}
	route, known := routes[method+" "+routeName]
	switch {
	case !hasPath && routeName != "" && method == http.MethodGet:
		ServeAsset(w, r, routeName)
	case !known, strings.ContainsRune(name, 0):
		Refuse(w, r, http.StatusNotFound, "this address does not exist")
	case crossOrigin.Check(r) != nil:
		Refuse(w, r, http.StatusForbidden, "the request comes from another site")
	case !route.allowed(s):
		Refuse(w, r, http.StatusForbidden, "this login or link does not allow that")
	default:
		// A name from the past must not lead to another file of today.
		namesOldVersion := routeName == "earlier" || routeName == "saves" || routeName == "save" ||
			(routeName == "trash" && method == http.MethodPost)
		if s.canList() && !namesOldVersion {
			req.name = MatchSpelling(s.Root, req.name)
		}

		err := s.checkInScope(req.name)
		if err == nil {
			err = route.handle(req)
		}
		if err != nil {
			Refuse(w, r, statusOf(err), req.visibleText(err))
		}
	}
}

// ServeAsset sends a script or a style.
func ServeAsset(w http.ResponseWriter, r *http.Request, name string) {
	if !fs.ValidPath("page/" + name) {
		http.NotFound(w, r)
		return
	}
	http.ServeFileFS(w, r, Assets, "page/"+name)
}

func (pr *pageRequest) query(key string) string { return pr.r.URL.Query().Get(key) }

// sendJSON sends a document. It returns no error, because a client that has gone cannot be told.
func (pr *pageRequest) sendJSON(doc any) error {
	pr.w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(pr.w).Encode(doc)
	return nil
}

// BadRequestError is a request that cannot be right. Its text is for the user.
type BadRequestError string

func (r BadRequestError) Error() string { return string(r) }

// WriteError answers with the cause of err and a fitting status.
func WriteError(w http.ResponseWriter, err error) { http.Error(w, ErrorText(err), statusOf(err)) }

func statusOf(err error) int {
	switch _, refused := errors.AsType[BadRequestError](err); {
	case refused, errors.Is(err, fault.Invalid), oserr.Is(err, syscall.ENAMETOOLONG):
		return http.StatusBadRequest
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, fault.NotExist), oserr.Is(err, syscall.ENOTDIR):
		return http.StatusNotFound
	case errors.Is(err, fs.ErrPermission), errors.Is(err, fault.Permission), oserr.Is(err, syscall.EROFS):
		return http.StatusForbidden
	case errors.Is(err, fs.ErrExist), errors.Is(err, fault.Exist):
		return http.StatusConflict
	}
	return http.StatusInternalServerError
}
