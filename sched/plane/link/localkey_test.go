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

func (d *keyHoldingDaemon) LocalKey() ([32]byte, bool) { return [32]byte{7}, d.encrypts.Load() }

func TestLocalCipherUsesKeyOfDaemon(t *testing.T) {
	for _, tc := range []struct {
		name        string
		daemon      Daemon
		wantEnabled bool
	}{
		{"a daemon without a key", struct{ Daemon }{}, false},
		{"plain", &keyHoldingDaemon{}, false},
		{"encrypts", newEncryptingDaemon(), true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dir := t.TempDir()
			l, err := localrpc.Listen(dir, SocketName)
			if err != nil {
				t.Fatal(err)
			}
			server := &http.Server{Handler: Serve(tc.daemon)}
			ended := make(chan struct{})
			go func() { defer close(ended); server.Serve(l) }()
			defer func() { server.Close(); <-ended }()

			cipher := Dial(dir).Cipher()
			local, err := cipher.Local(t.Context())
			if err != nil || local.Enabled() != tc.wantEnabled {
				t.Fatalf("encrypts: %v, %v", local.Enabled(), err)
			}
			if _, holdsKey := tc.daemon.(Holder); !holdsKey {
				if local != nil {
					t.Error("a key from nowhere")
				}
				return
			}

			sealed := crypt.NewLocalCipher(crypt.Key{7}).Seal(nil, []byte("text"), nil)
			if b, err := local.Open(nil, sealed, nil); err != nil || string(b) != "text" {
				t.Errorf("another key: %v", err)
			}

			server.Close()
			if again, err := cipher.Local(t.Context()); err != nil || again != local {
				t.Errorf("after the end of the daemon: %v", err)
			}
		})
	}
}

func newEncryptingDaemon() *keyHoldingDaemon {
	daemon := &keyHoldingDaemon{}
	daemon.encrypts.Store(true)
	return daemon
}
