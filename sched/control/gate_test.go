package control

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// frameWithLength returns a message of the JSON protocol: a length, and as much of the text as is given.
func frameWithLength(size int, text string) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(size)), text...)
}

// A client that stops in the middle of a message, or sends single bytes slowly, is disconnected in time.
func TestSlowSendersAreDisconnected(t *testing.T) {
	gate := startGate(t, nil)
	for _, tc := range []struct {
		name        string
		first       []byte
		wantTimeout time.Duration
	}{
		{"nothing", nil, gateIdleTimeout},
		{"a part of a length", []byte{0}, partTimeout},
		{"a part of a message", frameWithLength(unauthenticatedMax, "{"), partTimeout},
		{"a part of a TLS hello", []byte{tlsHello, 3, 1, 1, 0}, handshakeTimeout},
	} {
		t.Run(tc.name, func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				serverEnd, clientEnd := net.Pipe()
				go gate.serveConn(t.Context(), serverEnd, func() { t.Error("it was admitted") })
				began := time.Now()
				var sender sync.WaitGroup
				defer sender.Wait()
				sender.Go(func() {
					tick := time.NewTicker(25 * time.Second)
					defer tick.Stop()
					for chunk := tc.first; len(chunk) > 0; chunk = []byte{'x'} {
						if _, err := clientEnd.Write(chunk); err != nil {
							return
						}
						<-tick.C
					}
				})
				io.Copy(io.Discard, clientEnd)
				if took := time.Since(began); took != tc.wantTimeout {
					t.Errorf("disconnected after %v, want %v", took, tc.wantTimeout)
				}
			})
		})
	}
}

// A large message may take as long as a slow line needs. If no more of it arrives, it is given up after a minute.
func TestLargeMessageTimesOutOnlyWithoutProgress(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		const rate = 100 << 10 // bytes a second
		text := `{"data": "` + strings.Repeat("x", 3*partBytes) + `"}`
		serverEnd, clientEnd := net.Pipe()
		reader := &jsonRequestStreamReader{
			conn:       serverEnd,
			in:         bufio.NewReader(serverEnd),
			largeSlots: make(chan struct{}, largeMessagesMax),
		}

		var sender sync.WaitGroup
		defer sender.Wait()
		sender.Go(func() {
			tick := time.NewTicker(time.Second)
			defer tick.Stop()
			for b := frameWithLength(len(text), text); len(b) > 0; <-tick.C {
				n, _ := clientEnd.Write(b[:min(len(b), rate)])
				b = b[n:]
			}
		})
		if request, err := reader.read(true, false); err != nil || len(request.values["data"].(string)) != 3*partBytes {
			t.Error(err)
		}

		sender.Go(func() { clientEnd.Write(frameWithLength(len(text), text[:2*partBytes])) })
		began := time.Now()
		if _, err := reader.read(true, false); fault.KindOf(err) != fault.Other || time.Since(began) != partTimeout {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

// A client that has not shown the token may send short messages only. A client that announces more than a message can
// hold is disconnected at once.
func TestMessageSizeLimitDependsOnAuthentication(t *testing.T) {
	gate := startGate(t, nil)
	messageOfSize := func(token string, size int) map[string]any {
		m := map[string]any{"type": "SET_MEM", "key": "k", "value": 1, "token": token, "more": ""}
		m["more"] = strings.Repeat("x", size-len(must[[]byte](t)(json.Marshal(m))))
		return m
	}
	stranger, client := gate.connect(), gate.connect()

	for _, tc := range []struct {
		name  string
		conn  net.Conn
		token string
		size  int
		want  string
	}{
		{"a stranger", stranger, "", unauthenticatedMax, fault.Permission.String()},
		{"a stranger with more", stranger, "", unauthenticatedMax + 1, fault.TooBig.String()},
		{"a client that shows the token too late", gate.connect(), gate.token, unauthenticatedMax + 1,
			fault.TooBig.String()},
		{"a client that shows the token", client, gate.token, unauthenticatedMax, "MEM_RESPONSE"},
		{"a client that has shown the token", client, "", 10 * unauthenticatedMax, "MEM_RESPONSE"},
	} {
		if got := askForAnswerType(t, tc.conn, messageOfSize(tc.token, tc.size)); got != tc.want {
			t.Errorf("%s: %s, want %s", tc.name, got, tc.want)
		}
	}

	if _, err := client.Write(frameWithLength(frameMax+1, "")); err != nil {
		t.Fatal(err)
	}
	if answer, err := io.ReadAll(client); err != nil || !strings.Contains(string(answer), fault.TooBig.String()) {
		t.Errorf("%q, %v", answer, err)
	}
}
