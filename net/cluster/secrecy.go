package cluster

// Secrecy tells how well the data on a peer's disk is protected: a set of bits. 0 means that the peer did not report
// it.
type Secrecy uint8

// The bits. Peers send them to each other: append only.
const (
	SecrecyReported Secrecy = 1 << iota
	KeyLocked               // the peer's private key is encrypted, and needs a passphrase or a key file
	PlainLeft               // the disk has users' data that is not encrypted, or the peer has not looked yet
	PlainState              // the state cannot be encrypted while the daemon runs: it must be restarted
)

// Has reports whether s has all bits of b.
func (s Secrecy) Has(b Secrecy) bool { return s&b == b }
