package thumbnail

import "sync"

const entryOverhead = 200 // bytes of an entry without its picture

// pictureCache keeps the newest pictures. An empty one stands for ErrNone.
type pictureCache struct {
	limit int // bytes

	mu       sync.Mutex
	pictures map[string][]byte
	order    []string // the keys, oldest first
	bytes    int
}

func newPictureCache(limit int) *pictureCache {
	return &pictureCache{limit: limit, pictures: map[string][]byte{}}
}

func (c *pictureCache) get(key string) (picture []byte, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	picture, known = c.pictures[key]
	return picture, known
}

func (c *pictureCache) add(key string, picture []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, known := c.pictures[key]; known {
		return
	}
	c.pictures[key] = append([]byte(nil), picture...)
	c.order = append(c.order, key)
	for c.bytes += len(picture) + entryOverhead; c.bytes > c.limit; c.order = c.order[1:] {
		c.bytes -= len(c.pictures[c.order[0]]) + entryOverhead
		delete(c.pictures, c.order[0])
	}
}
