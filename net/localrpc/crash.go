package localrpc

import (
	"fmt"
	"net/http"
	"runtime/debug"
)

// crashOnPanic makes a panic in h end the process, like any other panic. net/http would go on, although the request
// may have left locks held.
func crashOnPanic(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			switch v := recover(); v {
			case nil:
			case http.ErrAbortHandler:
				panic(v)
			default:
				report := fmt.Sprintf("%v, in a request for %q\n\n%s", v, r.URL.Path, debug.Stack())
				go func() { panic(report) }() // net/http would recover it in this goroutine
				select {}
			}
		}()
		h.ServeHTTP(w, r)
	})
}
