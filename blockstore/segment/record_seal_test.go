package segment

import (
	"encoding/binary"
	"hash/crc32"
)

// peek decodes a header whose sum may be wrong.
func peek(b []byte) (recordHeader, error) {
	c := append([]byte{}, b[:headerSize]...)
	sealHead(c)
	return decodeHeader(storeID, c)
}

// sealHead corrects the header's sum.
func sealHead(b []byte) {
	binary.LittleEndian.PutUint32(b, magic)
	binary.LittleEndian.PutUint32(b[124:], headSum(storeID, b))
}

// sealMeta corrects the sum of the runs and sums.
func sealMeta(b []byte, n int) {
	binary.LittleEndian.PutUint32(b[120:], crc32.Checksum(b[headerSize:headerSize+n], castagnoli))
}
