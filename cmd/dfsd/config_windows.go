package main

// becomeOwner does nothing: new files inherit the access list of the data directory.
func becomeOwner(string) error { return nil }
