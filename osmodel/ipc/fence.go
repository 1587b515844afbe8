package ipc

// Fence protects a resource from holders whose lease ended while they slept. It remembers the largest token that it has
// seen, and rejects smaller ones. Tokens grow with every grant.
type Fence struct{ maxToken uint64 }

// Admit accepts an access with a token. The error is ErrFenced if a later token was seen.
func (f *Fence) Admit(token uint64) error {
	if token < f.maxToken {
		return ErrFenced
	}
	f.maxToken = token
	return nil
}
