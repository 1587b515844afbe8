package link

import (
	"net/http"
	"sync/atomic"
	"testing"

	"dfs/blockstore/crypt"
	"dfs/net/localrpc"
)

// keyHoldingDaemon is a daemon that begins to encrypt.
type keyHoldingDaemon struct {
	Daemon
	encrypts atomic.Bool
}

func (h *keyHoldingDaemon) LocalKey() ([32]byte, bool) { return [32]byte{7}, h.encrypts.Load() }

func TestLocalCipherUsesKeyOfDaemon(t *testing.T) {
	for _, c := range []struct {
		name   string
		daemon Daemon
		on     bool
	}{
		{"a daemon without a key", struct{ Daemon }{}, false},
		{"plain", &keyHoldingDaemon{}, false},
		{"encrypts", newEncryptingDaemon(), true},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			l, err := localrpc.Listen(dir, SocketName)
			if err != nil {
				t.Fatal(err)
			}
			s := &http.Server{Handler: Serve(c.daemon)}
			ended := make(chan struct{})
			go func() { defer close(ended); s.Serve(l) }()
			defer func() { s.Close(); <-ended }()

			cipher := Dial(dir).Cipher()
			local, err := cipher.Local(t.Context())
			if err != nil || local.Enabled() != c.on {
				t.Fatalf("encrypts: %v, %v", local.Enabled(), err)
			}
			if _, has := c.daemon.(Holder); !has {
				if local != nil {
					t.Error("a key from nowhere")
				}
				return
			}

			sealed := crypt.NewLocalCipher(crypt.Key{7}).Seal(nil, []byte("text"), nil)
			if b, err := local.Open(nil, sealed, nil); err != nil || string(b) != "text" {
				t.Errorf("another key: %v", err)
			}

			s.Close()
			if again, err := cipher.Local(t.Context()); err != nil || again != local {
				t.Errorf("after the end of the daemon: %v", err)
			}
		})
	}
}

func newEncryptingDaemon() *keyHoldingDaemon {
	h := &keyHoldingDaemon{}
	h.encrypts.Store(true)
	return h
}
