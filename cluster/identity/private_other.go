//go:build !unix

package identity

// checkPrivate does nothing: inherited access lists protect the files in a user's profile.
func checkPrivate(string) error { return nil }
