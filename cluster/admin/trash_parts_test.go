package admin_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/admin/admintest"
	"dfs/net/fault"
	"dfs/net/localrpc"
)

// trashPeer has entries of one byte with the IDs 1 to size, and lists them in pages of ten.
type trashPeer struct {
	admintest.Fake
	admin.TrashHandler // nil: only ListTrashParts is called

	size     int
	brokenID int // an answer fails before the page that begins with it
	heals    bool
	requests atomic.Int32
	ended    chan error
}

func (p *trashPeer) page(ask admin.TrashAsk) admin.TrashList {
	id := p.size
	if before, err := strconv.Atoi(ask.Before); err == nil {
		id = before - 1
	}
	list := admin.TrashList{Total: p.size, Entries: []admin.TrashEntry{}}
	for ; id > 0 && list.Bytes < 10 && (ask.Limit == 0 || len(list.Entries) < ask.Limit); id-- {
		list.Entries = append(list.Entries, admin.TrashEntry{ID: strconv.Itoa(id), Path: "/\xff"})
		list.Bytes++
	}
	list.More = id > 0
	return list
}

func (p *trashPeer) ListTrashParts(
	_ context.Context, ask admin.TrashAsk, send func(admin.TrashList) error,
) (err error) {
	isRetry := p.requests.Add(1) > 1
	if p.ended != nil {
		defer func() { p.ended <- err }()
	}
	for {
		part := p.page(ask)
		if ask.Before == strconv.Itoa(p.brokenID+1) && (!isRetry || !p.heals) {
			return fault.New("trash", fault.Corrupt, "broken")
		}
		if err := send(part); err != nil || !part.More || len(part.Entries) == ask.Limit {
			return err
		}
		ask.Before = part.Entries[len(part.Entries)-1].ID
		ask.Limit = max(0, ask.Limit-len(part.Entries))
	}
}

// serveTrash serves a peer on a control socket, and returns its directory.
func serveTrash(t *testing.T, peer *trashPeer) string {
	data := t.TempDir()
	listener, err := admin.ListenSocket(data)
	if err != nil {
		t.Fatal(err)
	}
	handler, _ := admin.Handlers(peer)
	server := &http.Server{Handler: handler}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return data
}

func TestWholeTrashListHasEachEntryOnce(t *testing.T) {
	for name, c := range map[string]struct {
		peer                     *trashPeer
		limit, entries, requests int
	}{
		"empty":   {peer: &trashPeer{}, requests: 1},
		"all":     {peer: &trashPeer{size: 35}, entries: 35, requests: 1},
		"limit":   {peer: &trashPeer{size: 35}, limit: 12, entries: 12, requests: 1},
		"cut off": {peer: &trashPeer{size: 35, brokenID: 15, heals: true}, entries: 35, requests: 2},
	} {
		t.Run(name, func(t *testing.T) {
			client := admin.NewClient(serveTrash(t, c.peer))

			list, err := client.ListWholeTrash(t.Context(), admin.TrashAsk{Path: "/", Limit: c.limit})

			if err != nil || len(list.Entries) != c.entries || list.Bytes != int64(c.entries) {
				t.Fatalf("%d entries of %d bytes, want %d: %v", len(list.Entries), list.Bytes, c.entries, err)
			}
			if list.Schema != admin.Schema || list.Total != c.peer.size || list.More != (c.entries < c.peer.size) {
				t.Errorf("schema %d, total %d, more %v", list.Schema, list.Total, list.More)
			}
			for i, e := range list.Entries {
				if e.ID != strconv.Itoa(c.peer.size-i) || string(e.Name) != "/\xff" {
					t.Fatalf("entry %d is %+v", i, e)
				}
			}
			if got := int(c.peer.requests.Load()); got != c.requests {
				t.Errorf("%d requests, want %d", got, c.requests)
			}
		})
	}
}

func TestWholeTrashListReportsErrorAfterFirstPart(t *testing.T) {
	client := admin.NewClient(serveTrash(t, &trashPeer{size: 35, brokenID: 15}))

	if list, err := client.ListWholeTrash(t.Context(), admin.TrashAsk{Path: "/"}); !errors.Is(err, fault.Corrupt) {
		t.Errorf("%d entries and the error %v, want the daemon's error", len(list.Entries), err)
	}
}

func TestTrashListEndsIfReaderStallsOrLeaves(t *testing.T) {
	defer func(d time.Duration) { *admin.TrashReaderWaitMax = d }(*admin.TrashReaderWaitMax)
	start := func() (net.Conn, *trashPeer) {
		peer := &trashPeer{size: 1 << 30, ended: make(chan error, 1)}
		conn, err := localrpc.Dial(t.Context(), serveTrash(t, peer), admin.SocketName)
		if err != nil {
			t.Fatal(err)
		}
		const body = `{"trash":{"path":"/"}}`
		fmt.Fprintf(conn, "POST /v1/trash-list-parts HTTP/1.1\r\nHost: h\r\nContent-Length: %d\r\n\r\n%s",
			len(body), body)
		return conn, peer
	}

	*admin.TrashReaderWaitMax = 24 * time.Hour
	conn, peer := start()
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	conn.Close()
	if err := <-peer.ended; err == nil {
		t.Error("the list for a reader that has left ends without an error")
	}

	*admin.TrashReaderWaitMax = 50 * time.Millisecond
	conn, peer = start()
	defer conn.Close()
	if err := <-peer.ended; !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the list for a reader that has stalled ends with %v, want a time-out", err)
	}
}
