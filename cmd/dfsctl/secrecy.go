package main

import (
	"fmt"
	"io"
	"strings"

	"dfs/cluster/admin"
)

// printPrivateKeyStates tells on which peers the private key is locked. On the other peers, anybody who has the
// directory identity/ can decrypt the disk.
func printPrivateKeyStates(w io.Writer, status admin.Status) {
	if status.Cluster.DataKey == 0 {
		return
	}
	peersByKeyState := map[string][]string{}
	for _, p := range sortPeers(status.Peers) {
		peersByKeyState[p.PrivateKey] = append(peersByKeyState[p.PrivateKey], p.Name)
	}
	if locked := peersByKeyState[admin.KeyLocked]; len(locked) > 0 {
		fmt.Fprintf(w, "the private key is locked with a passphrase or a key file on %s\n", strings.Join(locked, ", "))
	}
	if plain := peersByKeyState[admin.KeyPlain]; len(plain) > 0 {
		fmt.Fprintf(w, "a thief could read the files on %s, because the key is stored there too "+
			"(dfsd lock protects it)\n", strings.Join(plain, ", "))
	}
}
