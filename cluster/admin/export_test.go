package admin

import "net/http"

// Handlers returns the handlers of the control socket and of the public socket.
func Handlers(n ManagedPeer) (private, public http.Handler) {
	c := &controlServer{node: n, status: (&Server{node: n}).status, stop: func() {}}
	return c.privateHandler(), c.publicHandler()
}

// NewClientWithDialer returns a client that connects with a function.
var NewClientWithDialer = newClient

// TrashReaderWaitMax lets a test shorten that time.
var TrashReaderWaitMax = &trashReaderWaitMax

// Verbs returns the names of the verbs.
func Verbs() (names []string) {
	for _, v := range routes {
		names = append(names, v.name)
	}
	return names
}
