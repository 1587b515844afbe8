package crypt

import (
	"sync"

	"dfs/net/fault"
)

// KeyRing knows the data keys of the cluster by their generations. It is safe for concurrent use.
type KeyRing struct {
	// AvoidAES reports whether some reader has no instructions for AES. It may be set before the first use.
	AvoidAES func() bool

	loadKeys func() (map[uint32]Key, error)

	mu                 sync.Mutex
	keys               map[uint32]Key
	newestGeneration   uint32
	invalidations      uint64 // number of times that the cluster may have got keys
	loadedInvalidation uint64 // value of invalidations that keys covers
}

// NewKeyRing returns a ring that gets all keys of the cluster from load when it needs them.
func NewKeyRing(load func() (map[uint32]Key, error)) *KeyRing {
	return &KeyRing{loadKeys: load, invalidations: 1}
}

// Invalidate says that the cluster may have a new key.
func (r *KeyRing) Invalidate() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.invalidations++
}

// Current returns the key for new extents, and 0 if the cluster does not encrypt. After an error nothing may be
// written: the cluster may have a key that this peer cannot read.
func (r *KeyRing) Current() (KeyNumber, Key, error) {
	if err := r.refresh(false); err != nil {
		return 0, Key{}, err
	}
	var cipher KeyNumber
	if r.AvoidAES != nil && r.AvoidAES() {
		cipher = chaCha
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.newestGeneration == 0 {
		return 0, Key{}, nil
	}
	return NumberOf(r.newestGeneration) | cipher, r.keys[r.newestGeneration], nil
}

// Key returns the data key of n.
func (r *KeyRing) Key(n KeyNumber) (Key, error) {
	r.mu.Lock()
	k, ok := r.keys[n.Generation()]
	r.mu.Unlock()
	if ok {
		return k, nil
	}

	// The extent may use a key that is newer than the last Invalidate.
	if err := r.refresh(true); err != nil {
		return Key{}, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if k, ok = r.keys[n.Generation()]; !ok {
		return Key{}, fault.New("data key", fault.Refused, "the cluster has no key of generation %d", n.Generation())
	}
	return k, nil
}

// refresh loads the keys if they may be outdated, or in any case. Concurrent calls load them more than once, because
// none may go on before it has the keys.
func (r *KeyRing) refresh(force bool) error {
	r.mu.Lock()
	invalidations := r.invalidations
	upToDate := r.loadedInvalidation == invalidations
	r.mu.Unlock()
	if upToDate && !force {
		return nil
	}

	keys, err := r.loadKeys()
	if err != nil {
		return fault.Wrap("data keys", err)
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.keys == nil {
		r.keys = map[uint32]Key{}
	}
	for g, k := range keys { // a concurrent load may have found more
		r.keys[g] = k
		r.newestGeneration = max(r.newestGeneration, g)
	}
	r.loadedInvalidation = max(r.loadedInvalidation, invalidations)
	return nil
}
