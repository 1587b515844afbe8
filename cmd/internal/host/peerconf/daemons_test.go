package peerconf

import "testing"

func TestBoundSockets(t *testing.T) {
	const listing = `Num       RefCount Protocol Flags    Type St Inode Path
00000000a12cc3b7: 00000002 00000000 00010000 0001 01 1459187 /home/a/my data/control.sock
00000000a59f01a7: 00000003 00000000 00000000 0001 03 1459049 /connected/control.sock
0000000090e02ecc: 00000002 00000000 00010000 0001 01 1459736 @abstract
0000000090e02ecd: 00000002 00000000 00010000 0001 01 1459737
`
	if got := boundSockets(listing); len(got) != 1 || got[0] != "/home/a/my data/control.sock" {
		t.Errorf("%q", got)
	}
}
