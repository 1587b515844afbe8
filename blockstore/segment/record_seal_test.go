package segment

import (
	"encoding/binary"
	"hash/crc32"
)

// decodeUncheckedHeader decodes a header whose sum may be wrong.
func decodeUncheckedHeader(b []byte) (recordHeader, error) {
	c := append([]byte{}, b[:headerSize]...)
	fixHeaderSum(c)
	return decodeHeader(storeID, c)
}

// fixHeaderSum corrects the header's sum.
func fixHeaderSum(b []byte) {
	binary.LittleEndian.PutUint32(b, magic)
	binary.LittleEndian.PutUint32(b[124:], headSum(storeID, b))
}

// fixMetaSum corrects the sum of the runs and sums.
func fixMetaSum(b []byte, n int) {
	binary.LittleEndian.PutUint32(b[120:], crc32.Checksum(b[headerSize:headerSize+n], castagnoli))
}
