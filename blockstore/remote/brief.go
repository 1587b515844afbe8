package remote

import "dfs/net/peer"

// briefBlocks is the size of the puts and gets that overtake larger ones: 256 KiB. To save a small file takes a put and
// a sync, and to append to it also a get.
const briefBlocks = 512

var (
	_ peer.ExpressBulkRequest = (*putRequest)(nil)
	_ peer.ExpressBulkRequest = (*getRequest)(nil)
	_ peer.ExpressBulkRequest = (*getBatchRequest)(nil)
	_ peer.ExpressBulkRequest = (*syncRequest)(nil)
)

func (m *putRequest) Brief() bool {
	blocks := 0
	for i := range m.extents {
		blocks += len(m.extents[i].Sums)
	}
	return blocks <= briefBlocks
}

func (m *getRequest) Brief() bool { return m.span.Count <= briefBlocks }

func (m *getBatchRequest) Brief() bool { return m.blocks <= briefBlocks }

func (*syncRequest) Brief() bool { return true }
