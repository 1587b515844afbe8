package kv

import "dfs/net/fault"

// Limits of keys and values.
const (
	MaxKey   = 1024    // bytes in a key
	MaxValue = 1 << 16 // bytes in a value
)

// Check returns fault.Invalid for a key of the wrong length and fault.TooBig for a value that is too long.
func Check(key, value []byte) error {
	if len(key) == 0 || len(key) > MaxKey {
		return fault.New("kv set", fault.Invalid, "key of %d bytes", len(key))
	}
	if len(value) > MaxValue {
		return fault.New("kv set", fault.TooBig, "value of %d bytes", len(value))
	}
	return nil
}
