package admin

import (
	"maps"
	"net/http"
	"slices"
)

// Handlers returns the handlers of the control socket and of the public socket.
func Handlers(n Node) (private, public http.Handler) {
	h := (&control{node: n, status: n.Status, stop: func() {}}).handler()
	return withFiles(h, n), publicHandler(h, n)
}

// Verbs returns the names of the verbs.
func Verbs() []string { return slices.Sorted(maps.Keys((&control{}).verbs())) }
