//go:build !linux

package addr

import "net/netip"

// details are the facts about interfaces that package net lacks. None are known here, so the names decide.
type details struct{}

func readDetails() details                 { return details{} }
func (details) isDefault(string) bool      { return false }
func (details) isBridge(string) bool       { return false }
func (details) isUnstable(netip.Addr) bool { return false }
