package link

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"dfs/blockstore/crypt"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/localrpc"
)

// Holder is a Daemon that has the key for data that only this peer reads.
type Holder interface {
	// LocalKey returns identity.Identity.LocalKey, and whether new data must be encrypted.
	LocalKey() (key [32]byte, encrypts bool)
}

// EncryptedFile is an empty file in DATA/tasks. The sidecar creates it once nothing in that directory is plain.
const EncryptedFile = "encrypted"

// localEncryptionKeyReply is the answer to a request for the key.
type localEncryptionKeyReply struct {
	Key      []byte `json:"key"`
	Encrypts bool   `json:"encrypts"`
}

const (
	keyPath         = "/localkey"
	keyFetchTimeout = 5 * time.Second // a daemon that restarts is waited for
	keyRetryDelay   = 100 * time.Millisecond
	keyRecheckAfter = 10 * time.Second // then a daemon that does not encrypt is asked again
)

func serveKey(mux *http.ServeMux, h Holder) {
	mux.HandleFunc("GET "+keyPath, func(w http.ResponseWriter, _ *http.Request) {
		key, encrypts := h.LocalKey()
		json.NewEncoder(w).Encode(localEncryptionKeyReply{key[:], encrypts})
	})
}

// Cipher encrypts the sidecar's data with the key that the daemon has. It is safe for concurrent use.
type Cipher struct {
	remote *Remote

	mu        sync.Mutex
	cipher    *crypt.LocalCipher
	fetchedAt time.Duration // by clock.Boot
}

// Cipher returns the cipher of this daemon. It asks for the key when that is needed.
func (r *Remote) Cipher() *Cipher { return &Cipher{remote: r} }

// Local returns the cipher for records. It is nil if the daemon is no Holder.
func (c *Cipher) Local(ctx context.Context) (*crypt.LocalCipher, error) {
	c.mu.Lock()
	local := c.cipher
	fresh := local.Enabled() || (local != nil && clock.Boot()-c.fetchedAt < keyRecheckAfter)
	c.mu.Unlock()
	if fresh {
		return local, nil
	}

	ctx, cancel := context.WithTimeout(ctx, keyFetchTimeout)
	defer cancel()
	answer, err := c.remote.fetchLocalKey(ctx)

	// Without a cipher there is nothing to fall back on, so wait for a daemon that is restarting.
	for local == nil && errors.Is(err, fault.Unreachable) && ctx.Err() == nil {
		clock.Sleep(ctx, keyRetryDelay)
		answer, err = c.remote.fetchLocalKey(ctx)
	}

	if errors.Is(err, fault.Unreachable) && local != nil {
		return local, nil
	}
	if err != nil || answer.Key == nil {
		return nil, err
	}

	if local == nil {
		local = crypt.NewLocalCipher(crypt.Key(answer.Key))
	}
	if answer.Encrypts {
		local.Enable()
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.cipher = local
	c.fetchedAt = clock.Boot()
	return local, nil
}

// fetchLocalKey asks for the key. A daemon that is no Holder has none.
func (r *Remote) fetchLocalKey(ctx context.Context) (answer localEncryptionKeyReply, err error) {
	resp, err := r.rpc.Send(ctx, "plane", http.MethodGet, keyPath, nil)
	if err != nil {
		return answer, err
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusNotFound:
		return answer, nil
	case http.StatusOK:
		err = json.NewDecoder(io.LimitReader(resp.Body, 1<<10)).Decode(&answer)
		if err != nil || len(answer.Key) != len(crypt.Key{}) {
			return localEncryptionKeyReply{},
				fault.New("local key", fault.Invalid, "the daemon's answer cannot be read")
		}
		return answer, nil
	}
	return answer, localrpc.ReadError("local key", resp)
}
